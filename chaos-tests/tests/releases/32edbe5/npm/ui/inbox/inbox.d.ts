import { type ReactNode } from "react";
import type { Styled } from "../types.js";
export declare function Inbox(styled: Styled): ReactNode;
export declare function InboxList(): import("react").JSX.Element;
//# sourceMappingURL=inbox.d.ts.map