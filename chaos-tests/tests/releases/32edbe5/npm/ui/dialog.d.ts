import { type ReactNode } from "react";
export declare function Dialog({ title, onClose, children }: {
    title: string;
    onClose: () => void;
    children: ReactNode;
}): ReactNode;
//# sourceMappingURL=dialog.d.ts.map