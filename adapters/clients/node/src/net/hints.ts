// The headers in which an answer names further servers. A malformed one is ignored.
import { Address } from "../settings/address.js";
import type { Incoming } from "./exchange.js";

const MOST = { owners: 9, members: 64, address: 260 };
const ADDRESS = /^(\[[\da-f:.]{2,45}\]|([\w-]{1,63}\.)*[\w-]{1,63}\.?):0*[1-9]\d*$/i;
/** Text that the client can send back in a header. */
const ID = /^[ -~]{1,256}$/;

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
export function ownerIn({ headers }: Incoming, from: Address): Hint | undefined {
    const { "tenure-owner": text, "tenure-group": group } = headers;
    const words = typeof text === "string" ? text.split(",").map((word) => word.trim()) : undefined;
    return words && words.length <= MOST.owners ? hintOf(group, words, from) : undefined;
}

/** The members of the group of `from`, if they are not those that the request has named. */
export function membersIn({ headers }: Incoming, from: Address): Members | undefined {
    const text = headers["tenure-members"];
    if (typeof text !== "string") return undefined;
    try {
        const { version, group, addresses, dev } = JSON.parse(text) as Record<string, unknown>;
        if (!isId(version) || !Array.isArray(addresses) || addresses.length > MOST.members) return undefined;
        const hint = hintOf(group, addresses, from);
        return hint && { ...hint, version, isDev: dev === true };
    } catch {
        return undefined;
    }
}

function isId(text: unknown): text is string {
    return typeof text === "string" && ID.test(text);
}

function hintOf(group: unknown, words: unknown[], { protocol, needsProof }: Address): Hint | undefined {
    const isValid = (word: unknown): word is string =>
        typeof word === "string" &&
        word.length <= MOST.address &&
        ADDRESS.test(word) &&
        URL.canParse(`${protocol}//${word}`);
    if (!isId(group) || !words.every(isValid)) return undefined;
    const addresses = words.map((word) => Object.assign(new Address(`${protocol}//${word}`), { needsProof }));
    return { group, addresses: addresses.filter((address) => protocol === "https:" || address.isLoopback) };
}
