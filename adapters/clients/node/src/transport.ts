import { randomUUID } from "node:crypto";
import { TenureError, Unavailable, hasCode, refusal } from "./errors.js";
import { type Incoming, Server, Untrusted } from "./exchange.js";
import type { ProblemBody } from "./openapi.js";
import type { Settings } from "./settings.js";
import { now } from "./time.js";

/** After so much silence the client also asks the next server. It doubles each time. */
const SILENCE_MS = { first: 1000, most: 10_000 };
/** The pause after all servers have failed. It doubles, too. */
const PAUSE_MS = { first: 50, most: 500 };
const OPEN_ATTEMPTS = 3;
/** The servers remember an `Idempotency-Key` for a minute, and a request takes effect within 10 s. */
const KEY_MS = 49_000;
const NO_SERVER = "no server listens (set `urls` or TENURE_URLS, or run `tenure serve --dev`)";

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
export function lockPath(name: string): string {
    if (typeof name !== "string" || name === "")
        throw new TypeError("the name of a lock must be a string, and not empty");
    return `/locks/${encodeURIComponent(name.replace(/^\.\.?$/, '"$&"'))}`;
}

type Outcome = Answer<unknown> | Error;

interface Attempt {
    server: Server;
    closer: AbortController;
    outcome: Promise<Outcome>;
}

/**
 * Repeats a request at one server after another, until one knows its outcome. A silent attempt stays
 * open meanwhile: so a slow network costs no renewal, and a waiting claim always has a connection.
 */
export class Transport {
    readonly #settings: Settings;
    readonly #servers: Server[];
    #preferred = 0;
    /** The `Lock-Index` of the last answer, by which the servers refuse a late copy. */
    #index = "0";

    constructor(settings: Settings) {
        this.#settings = settings;
        this.#servers = settings.urls.map((url) => new Server(url, settings.ca));
    }

    get patience(): number {
        return this.#settings.patience;
    }

    async send<Body>(request: Request): Promise<Answer<Body>> {
        const needsKey = request.key === undefined && !["GET", "PATCH"].includes(request.method);
        const patience = Math.min(request.patience ?? this.patience, needsKey ? KEY_MS : Infinity);
        const open: Attempt[] = [];
        try {
            return (await this.#repeat(
                { ...request, ...(needsKey && { key: randomUUID() }) },
                patience,
                open,
            )) as Answer<Body>;
        } finally {
            for (const attempt of open) attempt.closer.abort();
        }
    }

    async #repeat(request: Request, patience: number, open: Attempt[]): Promise<Answer<unknown>> {
        const count = this.#servers.length;
        let first = this.#preferred;
        const last = now() + (request.wait ?? 0) + patience;
        const failures = new Map<Server, Error>();
        let end = last;
        let silence = request.silence ?? SILENCE_MS.first;
        let rest = PAUSE_MS.first;
        let index = this.#index;
        for (let turn = 0; ; turn += 1) {
            request.signal?.throwIfAborted();
            if (open.length === OPEN_ATTEMPTS) open.shift()?.closer.abort();
            open.push(this.#attempt(this.#servers[(first + turn) % count] as Server, request, index));
            let next = Math.min(now() + silence, last);
            let isSilent = true;
            for (let ended; (ended = await firstOf(open, next - now(), request)); isSilent = false) {
                const { server, outcome } = ended;
                if (!(outcome instanceof Error) || isFinal(outcome)) {
                    this.#preferred = this.#servers.indexOf(server);
                    if (outcome instanceof Error) throw outcome;
                    emitWarnings(outcome.body);
                    return outcome;
                }
                failures.set(server, outcome);
                end = Math.min(end, now() + patience);
                if (this.#servers.every((each) => isLasting(failures.get(each))))
                    throw this.#unavailable(failures);
                if (hasCode(outcome, "late") && this.#index !== index) {
                    // The same server accepts the index of its answer, so it has the next turn.
                    first = (this.#servers.indexOf(server) + count - ((turn + 1) % count)) % count;
                    next = now();
                    continue;
                }
                const asked = outcome instanceof TenureError ? (outcome.problem?.retry_after_ms ?? 0) : 0;
                const isRoundOver = (turn + 1) % count === 0;
                if (isRoundOver) rest = Math.min(rest * 2, PAUSE_MS.most);
                next = Math.min(next, now() + (isRoundOver ? Math.max(asked, rest * (0.25 + Math.random() / 2)) : 0));
            }
            if (isSilent) {
                end = last; // the request may be waiting there
                silence = request.silence ?? Math.min(silence * 2, SILENCE_MS.most);
            }
            index = this.#index; // before the clock: one from after a long pause would let a copy pass
            if (now() >= end) throw this.#unavailable(failures);
        }
    }

    #attempt(server: Server, request: Request, index: string): Attempt {
        const { zone } = this.#settings;
        const apiKey = this.#settings.apiKey();
        const body = JSON.stringify(typeof request.body === "function" ? request.body() : request.body);
        const headers = {
            ...(apiKey && { authorization: `Bearer ${apiKey}` }),
            ...(request.token && { "lock-token": request.token }),
            ...(request.key && { "idempotency-key": request.key }),
            ...(needsDeadline(request) && { "sent-after": index }),
            ...(request.body && { "content-type": "application/json" }),
        };
        const { method, background = false } = request;
        const path = (zone === undefined ? "/v1" : `/v1/zones/${encodeURIComponent(zone)}`) + request.path;
        const closer = new AbortController();
        const sent = now();
        const outcome = server.exchange({ method, path, headers, body, signal: closer.signal, background }).then(
            (incoming) => {
                this.#index = String(incoming.headers["lock-index"] ?? this.#index);
                return read(incoming, sent, request.takesTicket ?? false);
            },
            (error: Error) => error,
        );
        return { server, closer, outcome };
    }

    #unavailable(failures: Map<Server, NodeJS.ErrnoException>): Unavailable {
        const each = this.#servers.map((server) => {
            const failure = failures.get(server);
            // The error for a host with several addresses has only a code.
            return `${server.origin}: ${failure?.message.trim() || failure?.code || "no answer"}`;
        });
        const hasNone = this.#servers.every((server) => failures.get(server)?.code === "ECONNREFUSED");
        return new Unavailable(`${hasNone ? NO_SERVER : "no server served the request"}: ${each.join("; ")}`);
    }
}

/** Passes on the server's warnings about a request. Node.js prints them to standard error. */
function emitWarnings(body: unknown): void {
    const { lock, warnings = [] } = (body ?? {}) as { lock?: string; warnings?: string[] };
    for (const warning of warnings) process.emitWarning(lock ? `${lock}: ${warning}` : warning, "TenureWarning");
}

/** Whether a late copy could do harm. A release cannot, since its fence has ended. */
function needsDeadline({ method, key, token }: Request): boolean {
    return key !== undefined && !(method === "DELETE" && token);
}

/** Removes and returns the first attempt that ends within `ms`. */
async function firstOf(open: Attempt[], ms: number, { signal, background }: Request) {
    signal?.throwIfAborted();
    let stop = () => {};
    const over = new Promise<undefined>((resolve) => (stop = () => resolve(undefined)));
    const timer = setTimeout(stop, Math.max(ms, 0));
    if (background) timer.unref();
    signal?.addEventListener("abort", stop);
    const ended = await Promise.race([...open.map((attempt) => attempt.outcome.then(() => attempt)), over]);
    clearTimeout(timer);
    signal?.removeEventListener("abort", stop);
    signal?.throwIfAborted();
    if (!ended) return undefined;
    open.splice(open.indexOf(ended), 1);
    return { server: ended.server, outcome: await ended.outcome };
}

function read({ status, headers, text }: Incoming, sent: number, takesTicket: boolean): Outcome {
    const type = headers["content-type"] ?? "";
    if (status === 202 && !takesTicket) return new Error("no majority has ended the wait");
    try {
        if (type.startsWith("application/problem+json")) return refusal(JSON.parse(text) as ProblemBody);
        if (type.startsWith("application/json") && status < 300)
            return { body: JSON.parse(text), sent, index: String(headers["lock-index"]) };
    } catch {
        // It is not from a server of Tenure, like an answer of another type.
    }
    const Failure = [401, 403, 413].includes(status) ? RefusedByProxy : Error;
    return new Failure(`status ${status}, and not an answer of Tenure`);
}

/** A proxy would refuse the same credentials or the same size again. */
class RefusedByProxy extends Error {}

/** Whether another attempt at the same server would fail in the same way. */
function isLasting(error: Error | undefined): boolean {
    return error instanceof Untrusted || error instanceof RefusedByProxy;
}

/** Whether another attempt would get the same answer. A key keeps its `quota` for a minute. */
function isFinal(error: Error): boolean {
    const problem = error instanceof TenureError ? error.problem : undefined;
    if (problem === undefined || problem.code === "late") return false;
    return problem.code === "quota" || (problem.status !== 429 && problem.status < 500);
}
