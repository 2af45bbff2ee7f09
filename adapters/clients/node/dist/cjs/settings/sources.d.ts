import type { Log } from "../log.js";
import { type Address } from "./address.js";
import { type TomlValue } from "./toml.js";
export declare const MACHINE_FILE = "/etc/tenure/client.toml";
export declare const UNTRUSTED_FILE = "on Windows, any user may have created /etc/tenure/client.toml: name a file that you trust in TENURE_CLIENT_FILE";
/** The settings that one source has. */
export interface Source {
    /** Its path, if it is a file. */
    file?: string;
    urls?: string | readonly string[];
    endpoints?: string | readonly string[];
    apiKey?: string;
    zone?: string;
    discovery?: boolean;
    proxy?: string;
}
export declare function hasAddresses({ urls, endpoints }: Source): boolean;
/** Whether the source names this server. */
export declare function lists(source: Source, address: Address): boolean;
/** The sources that count, the most important first. */
export declare function sourcesOf(given: Source, env: NodeJS.ProcessEnv, log: Log): Source[];
/** The user's value of `TENURE_CLIENT_FILE`. */
export declare function clientFile(env: NodeJS.ProcessEnv): string | undefined;
export declare function switchOf(name: string, value: TomlValue | undefined): boolean | undefined;
