import type { Settings } from "./settings.js";
export interface Request {
    method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
    /** The address within the zone, such as `/locks/a`. */
    path: string;
    /** The fields, or a function that makes them for each attempt. */
    body?: object | (() => object);
    token?: string;
    /** The `Idempotency-Key`. By default a change gets a new one; a renewal needs none. */
    key?: string;
    /** A fixed time after which the client also asks the next server. */
    silence?: number;
    /** How long the request may wait at the servers. Meanwhile silence uses up no patience. */
    wait?: number;
    /** Whether 202 is an answer. Otherwise the request is repeated. */
    takesTicket?: boolean;
    /** Default: the client's patience. */
    patience?: number;
    signal?: AbortSignal;
    /** The request keeps no process alive. */
    background?: boolean;
}
export interface Answer<Body> {
    body: Body;
    /** When the client sent the attempt that was answered. */
    sent: number;
    /** The position of the answer in the log. */
    index: string;
}
/** The address of a lock within its zone. The names `.` and `..` need quotes there. */
export declare function lockPath(name: string): string;
/**
 * Repeats a request at one server after another, until one knows its outcome. A silent attempt stays
 * open meanwhile: so a slow network costs no renewal, and a waiting claim always has a connection.
 */
export declare class Transport {
    #private;
    constructor(settings: Settings);
    get patience(): number;
    send<Body>(request: Request): Promise<Answer<Body>>;
}
