import { type Address } from "./address.js";
export declare class ForwardProxy {
    #private;
    /** It has no credentials. */
    readonly url: URL;
    /** Differs with the address and the credentials. */
    readonly id: string;
    /** An error names `source`, and quotes nothing. */
    constructor(text: string, source: string);
    /** Those of a CONNECT request. */
    headers(): Record<string, string>;
}
export type ProxyChoice = (address: Address) => ForwardProxy | undefined;
/** Reads a URL, `env` or `none`. An address without TLS gets no proxy, since that would see the API key. */
export declare function proxyChoiceOf(text: string, source: string, env: NodeJS.ProcessEnv | null): ProxyChoice;
/** Whether `env` is worth a try. */
export declare function couldUseHttpsProxy(address: Address, env: NodeJS.ProcessEnv | null): boolean;
