import { type ReactNode } from "react";
import type { Person } from "./types.js";
export declare function Portrait({ seed, name, avatar }: Person & {
    seed: string;
}): import("react").JSX.Element;
export declare function Avatar({ user }: {
    user: string;
}): ReactNode;
//# sourceMappingURL=avatar.d.ts.map