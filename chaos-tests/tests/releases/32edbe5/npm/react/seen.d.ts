import type { Seen } from "@roomkeeper/client";
export declare function useSeen(name: string): Seen;
//# sourceMappingURL=seen.d.ts.map