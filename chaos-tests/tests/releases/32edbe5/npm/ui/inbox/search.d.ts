import { type ReactNode } from "react";
import type { Styled } from "../types.js";
export declare function Search({ room, ...styled }: Styled & {
    room?: string | undefined;
}): ReactNode;
export declare function SearchField({ query, onChange }: {
    query: string;
    onChange: (query: string) => void;
}): import("react").JSX.Element;
export declare function Hits({ query, room }: {
    query: string;
    room?: string | undefined;
}): import("react").JSX.Element | null;
//# sourceMappingURL=search.d.ts.map