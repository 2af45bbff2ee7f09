import type { Settings } from "../settings/settings.js";
import type { Incoming } from "./exchange.js";
import { Learned } from "./learned.js";
import { Host, type Server } from "./server.js";
/** What matters about a request for the choice of its server. */
export interface Routed {
    /** The program wrote it. It may concern another zone, so the zone's owner does not get it. */
    isRaw?: boolean;
}
/** The cluster's members, in a form for JSON. */
export interface SavedMembers {
    group: string;
    addresses: {
        href: string;
        needsProof: boolean;
    }[];
}
/** The directory of each client. The GitHub Action passes the members from one process to the next. */
export declare const directories: WeakMap<object, Directory>;
/** The servers that a client knows, and which of them gets the next attempt. */
export declare class Directory {
    #private;
    readonly hosts: readonly Host[];
    readonly members: Learned;
    /** The servers run with `--dev`, by their list of members. */
    isDev: boolean;
    savedMembers: SavedMembers | undefined;
    constructor(settings: Settings);
    get configured(): Server[];
    /** Every server, beginning with the one for the next request. A learned one needs a check before it gets the key. */
    get all(): Server[];
    get hasSeveral(): boolean;
    /** The configured server at which a request begins. */
    get preferred(): Server;
    /** Resolves all configured names ahead of a failure, in which the resolver may not answer. */
    resolveNames(): void;
    /** Resolves when the configured names have the results that were asked for. */
    namesSettled(): Promise<void>;
    /** Returns the next server. Later requests avoid the failed one too, since this one may have no time left. */
    moveOnFrom(failed: Server): Server;
    /** The server that gets an attempt before the next configured one, if any. */
    learned(request: Routed): Server | undefined;
    /** Calls `listener` when `learned` gets a server, or this one's name a new address. Returns a function that ends this. */
    onFound({ name }: Server, request: Routed, listener: () => void): () => void;
    /** A new object with the header that asks for the members, if they have changed. */
    headersFor({ place }: Server): Record<string, string>;
    /** Takes note of the servers that an answer names. */
    onAnswer({ place }: Server, incoming: Incoming, { isRaw }: Routed): void;
    learnMembers(saved: SavedMembers): void;
    /** `isApi`: the request was for a path under /v1, whose answer tells whether the server runs with `--dev`. */
    onServed(server: Server, isApi: boolean): void;
    onFailure(server: Server): void;
    disconnect(): void;
}
