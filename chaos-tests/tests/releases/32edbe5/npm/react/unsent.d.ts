import type { Outbox, OutboxSnapshot } from "@roomkeeper/client";
export interface Unsent extends OutboxSnapshot {
    readonly retry: Outbox["retry"];
    readonly discard: Outbox["discard"];
}
export declare function useUnsent(): Unsent;
//# sourceMappingURL=unsent.d.ts.map