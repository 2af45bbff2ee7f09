import { Unavailable } from "../errors.js";
import type { ProblemBody } from "../openapi.js";
import type { Failure } from "./outcome.js";
import type { Host, Server } from "./server.js";
/** The last failure of one request at each configured server. Only these decide how the request fails. */
export declare class Failures {
    #private;
    constructor(hosts: readonly Host[]);
    get isEmpty(): boolean;
    get isComplete(): boolean;
    /** A server's refusal of the API key. */
    get problem(): ProblemBody | undefined;
    /** Whether every host would fail again. A name may have an IP address at which nothing listens, such as ::1. */
    get areFinal(): boolean;
    /** An attempt that the end of the patience cuts short says less about the server than the one before it. */
    add(server: Server, failure: Failure, isCutShort: boolean): void;
    error(): Unavailable;
}
