import { defineConfig } from "vite";

// virtua's "use client" means nothing in a page without server components.
export default defineConfig({ build: { rolldownOptions: { checks: { moduleLevelDirective: false } } } });
