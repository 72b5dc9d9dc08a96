import { type ReactNode } from "react";
import type { ChatOptions } from "./types.js";
type ProviderProps = ChatOptions & {
    children?: ReactNode;
};
export declare function ChatProvider(props: ProviderProps): ReactNode;
export {};
//# sourceMappingURL=provider.d.ts.map