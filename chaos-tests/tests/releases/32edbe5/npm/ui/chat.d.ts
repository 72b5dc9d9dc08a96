import { type ReactNode } from "react";
import type { ChatProps } from "./types.js";
export declare function Chat({ className, style, children, ...options }: ChatProps): ReactNode;
//# sourceMappingURL=chat.d.ts.map