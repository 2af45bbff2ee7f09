import { Address } from "../settings/address.js";
import type { Incoming } from "./exchange.js";
/** The servers of a group. */
export interface Hint {
    group: string;
    /** Those that may get an API key. */
    addresses: Address[];
}
export interface Members extends Hint {
    version: string;
    /** The server runs with `--dev`. */
    isDev: boolean;
}
/** The owner of the zone, if an answer of `from` was forwarded. */
export declare function ownerIn({ headers }: Incoming, from: Address): Hint | undefined;
/** The members of the group of `from`, if they are not those that the request has named. */
export declare function membersIn({ headers }: Incoming, from: Address): Members | undefined;
