import type { Action } from "./types.js";
export declare const MEMBER_ACTIONS: readonly Action[];
export declare const ALL_ACTIONS: readonly Action[];
export interface KeyOptions {
    kid?: string;
    secret?: boolean;
    issuer?: string;
    audience?: string;
}
export interface TokenOptions {
    ttlSeconds?: number;
    role?: "viewer" | "operator" | "admin";
    id?: string;
}
export declare class SigningKey {
    constructor(key: string, { kid, secret, issuer, audience }?: KeyOptions);
    static fromFile(path: string | URL, options?: KeyOptions): SigningKey;
    sign(user: string, scopes?: Record<string, readonly Action[]>, { ttlSeconds, role, id }?: TokenOptions): string;
}
//# sourceMappingURL=tokens.d.ts.map