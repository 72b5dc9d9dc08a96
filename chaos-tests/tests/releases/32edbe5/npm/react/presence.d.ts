import type { PresenceSnapshot, Signal } from "@roomkeeper/client";
export declare function usePresence(name: string): PresenceSnapshot;
export declare function useEnter(name: string): void;
export declare function useSignals(name: string, listener: (signal: Signal) => void): void;
//# sourceMappingURL=presence.d.ts.map