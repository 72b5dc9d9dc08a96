import { defineConfig } from "vite";

export default defineConfig({
  build: {
    // The page needs all of its code for the first screen.
    chunkSizeWarningLimit: 900,
    // "use client" means nothing in a page without server components.
    rolldownOptions: { checks: { moduleLevelDirective: false } },
  },
});
