import { type Duration } from "./time.js";
export interface ClientOptions {
    /**
     * The servers' HTTP addresses, as a list or with commas. Default: `TENURE_URLS`, else the HTTP
     * ports of `TENURE_ENDPOINTS`, else those of `tenure serve --dev`.
     */
    urls?: string | readonly string[];
    /** The user's API key, or `@FILE`. Default: `TENURE_API_KEY`. */
    apiKey?: string;
    /** The cluster's certificate authority: a file, or its PEM text. Default: `TENURE_CA`. */
    ca?: string | Uint8Array;
    /** Default: `TENURE_ZONE`, else `default`. */
    zone?: string;
    /** The holder's name, for people. Default: the host and the process. */
    holder?: string;
    /** How long the client tries a request while no server answers. Default: 30 s. */
    patience?: Duration;
}
/** The options of a client, checked and completed. */
export interface Settings {
    urls: URL[];
    apiKey: () => string | undefined;
    ca: string | undefined;
    zone: string | undefined;
    holder: string;
    patience: number;
}
export declare function settingsOf(options: ClientOptions, env: Record<string, string | undefined>): Settings;
