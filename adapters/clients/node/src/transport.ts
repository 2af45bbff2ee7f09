// "Send a request" of docs/RETRIES.md.
import { randomUUID } from "node:crypto";
import { type WaitOptions, throwIfAborted, within } from "./abort.js";
import { TenureError, Unavailable, refusal } from "./errors.js";
import type { Log } from "./log.js";
import type { Accepted, Answer, Attempt, Failure, Final, Outcome } from "./outcome.js";
import { TIMEOUT, failureOf, isFinal, outcomeOf } from "./outcome.js";
import { Overdue } from "./overdue.js";
import { Owner } from "./owner.js";
import { Schedule, TIMEOUT_MS } from "./schedule.js";
import { type Exchange, type Outgoing, Server } from "./server.js";
import type { Settings } from "./settings.js";
import { now } from "./time.js";
import { checkInterval, waitAt } from "./wait.js";

/** The servers remember an `Idempotency-Key` for a minute, and a request takes effect within 10 s. */
const KEY_MS = 49_000;
const NO_SERVER = "no server listens (set `urls` or TENURE_URLS, or run `tenure serve --dev`)";

/** An `Idempotency-Key`, and the time after which no attempt may have it. */
export interface Key {
    value: string;
    expires: number;
}

export function newKey(lifetime = KEY_MS): Key {
    return { value: randomUUID(), expires: now() + lifetime };
}

export interface Request extends Accepted {
    method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
    /** The path within the zone, such as `locks/a`, or with a leading `/` that at the server. */
    path: string;
    /** The fields, or a function that makes them for each attempt. */
    body?: object | (() => object);
    headers?: Record<string, string>;
    token?: string;
    /** Every change needs one, except a renewal. */
    key?: Key;
    /** The first timeout, if it is below the usual one. */
    timeout?: number;
    /** An attempt that has timed out stays open until the next has timed out too. */
    isRenewal?: boolean;
    /** For a claim: how long it may wait. Checks of the server then replace the timeout. */
    wait?: number;
    /** For other requests: how long a healthy server may be silent. It is added to the timeout. */
    silence?: number;
    /** Default: the client's patience. */
    patience?: number;
    signal?: AbortSignal;
    /** The request gives something back, so it also works after `close()`. */
    isCleanup?: boolean;
    /** The request keeps no process alive, and belongs to no trace. */
    background?: boolean;
    /** The program wrote it. It may concern another zone, or the group that the client names. */
    isRaw?: boolean;
}

/** What the attempts of one request share. */
interface Progress {
    schedule: Schedule;
    options: WaitOptions;
    overdue: Overdue;
    /** Set if the attempt ends when the owner is found, and called then. */
    onLeft: (() => void) | undefined;
}

/** Sends a request to one server after another, until one knows its outcome. */
export class Transport {
    readonly #settings: Settings;
    readonly #servers: Server[];
    readonly #owner: Owner;
    readonly #closer = new AbortController();
    /** The checks that are under way. All waiting claims share them. */
    readonly #checks = new Map<Server, Promise<Failure | undefined>>();
    /** The server that answered last, unless it has failed since. */
    #preferred: Server;
    /** The `Lock-Index` of the last answer, by which the servers refuse a late copy. */
    readonly #indexes = { zone: "0", raw: "0" }; // raw requests may concern a group with another log
    /** How long the last answered attempt took. */
    #latency = 0;

    constructor(settings: Settings) {
        this.#settings = settings;
        this.#servers = settings.urls.map((url) => new Server(url, settings.ca));
        this.#preferred = this.#servers[0]!;
        this.#owner = new Owner(settings, this.closed);
    }

    get patience(): number {
        return this.#settings.patience;
    }

    get log(): Log {
        return this.#settings.log;
    }

    /** Aborts when the client is closed. */
    get closed(): AbortSignal {
        return this.#closer.signal;
    }

    /** Cancels all requests except cleanups, and refuses new ones. */
    close(): void {
        this.#closer.abort(new TenureError("closed", "the client is closed: make a new one"));
    }

    closeIdleConnections(): void {
        for (const server of this.#servers) server.closeIdleConnections();
        this.#owner.closeIdleConnections();
    }

    async send<Body>(request: Request): Promise<Answer<Body>> {
        const overdue = new Overdue();
        try {
            return this.#finish(await this.#repeat(this.#traced(request), overdue)) as Answer<Body>;
        } finally {
            overdue.close();
        }
    }

    async #repeat(request: Request, overdue: Overdue): Promise<Final> {
        const options = this.#waitOptions(request);
        const schedule = this.#schedule(request);
        const failures = new Map<Server, Failure>();
        const learnedServer = () => (request.isRaw ? undefined : this.#owner.server);
        let [configured, learned] = [this.#preferred, learnedServer()];
        let hasLeftForOwner = false;
        for (;;) {
            const server = learned ?? configured;
            throwIfAborted(options);
            const index = this.#indexOf(request); // before the clock: one from after a long pause would let a late copy pass
            if (schedule.left <= 0) throw this.#unavailable(failures);

            const isCutShort = schedule.left < schedule.timeout;
            // After a failure, a renewal goes to the owner as soon as that is found. It does so only once,
            // since an owner that fails requests would leave a slow server no time to answer.
            const mayLeave = request.isRenewal && !learned && failures.size > 0 && !hasLeftForOwner;
            const onLeft = mayLeave ? () => (hasLeftForOwner = true) : undefined;
            const outcome = await this.#try(server, request, index, { schedule, options, overdue, onLeft });
            if (isFinal(outcome)) return outcome;
            // An attempt that the end of the patience cuts short says less about the server than the one before it.
            const saysLess = outcome.kind === "timeout" && isCutShort && failures.has(server);
            // Only the configured servers decide how a request fails.
            if (!learned && !saysLess) failures.set(server, outcome);
            if (outcome.kind === "late" && this.#indexOf(request) !== index) continue;

            this.log.write("debug", `${request.method} ${request.path} failed at ${server.origin}: ${outcome.message}`);
            // A proxy that has lost one connection may have lost all.
            if (outcome.kind === "timeout") server.closeIdleConnections();
            this.#owner.onFailure(server);
            if (learned) {
                learned = undefined; // the configured servers get at least every second attempt
                schedule.startPatience();
                continue;
            }
            const problem = [...failures.values()].find((each) => each.problem)?.problem;
            if (problem && (failures.size === this.#servers.length || !this.#settings.apiKey()))
                return { kind: "refusal", problem };
            if (this.#servers.every((each) => failures.get(each)?.kind === "rejected"))
                throw this.#unavailable(failures);
            const pause = schedule.onFailure(outcome);
            const answer = pause > 0 ? await within(pause, overdue.answers, options) : undefined;
            if (answer) return answer;
            [configured, learned] = [this.#moveOnFrom(server), learnedServer()];
        }
    }

    /** Returns the next server. Later requests avoid the failed one too, since this one may have no time left. */
    #moveOnFrom(failed: Server): Server {
        const next = this.#servers[this.#servers.indexOf(failed) + 1] ?? this.#servers[0]!;
        if (this.#preferred === failed) this.#preferred = next;
        return next;
    }

    #indexOf({ isRaw }: Request): string {
        return this.#indexes[isRaw ? "raw" : "zone"];
    }

    #traced(request: Request): Request {
        try {
            const traceparent = request.background ? undefined : this.#settings.traceparent();
            return traceparent ? { ...request, headers: { traceparent, ...request.headers } } : request;
        } catch (error) {
            this.log.warnOnce(`a request has no trace context, because traceparent failed: ${String(error)}`);
            return request;
        }
    }

    #waitOptions({ signal, isCleanup, background }: Request): WaitOptions {
        return { signals: [...(signal ? [signal] : []), ...(isCleanup ? [] : [this.closed])], background };
    }

    #schedule({ patience = this.patience, timeout, wait = 0, silence = 0, key }: Request): Schedule {
        const deadline = Math.min(now() + wait + silence + patience, key?.expires ?? Infinity);
        return new Schedule({
            timeout: this.#firstTimeout(patience, timeout),
            patience,
            deadline,
            servers: this.#servers.length,
        });
    }

    #firstTimeout(patience: number, wanted = Infinity): number {
        // A silent server must leave time for the next.
        const share = this.#servers.length > 1 || this.#owner.isKnown ? patience / 3 : Infinity;
        return Math.min(Math.max(Math.min(wanted, share, TIMEOUT_MS.first), 2 * this.#latency), TIMEOUT_MS.most);
    }

    /** Makes one attempt. Its connection is free or closed afterwards, unless it is overdue. */
    async #try(server: Server, request: Request, index: string, progress: Progress) {
        const { schedule, options, overdue, onLeft } = progress;
        if (request.wait) {
            const send = (isNew: boolean) => this.#attempt(server, request, this.#indexOf(request), isNew);
            return waitAt({ send, check: () => this.#check(server), patience: this.patience }, schedule, options);
        }
        const attempt = this.#attempt(server, request, index, false);
        const timeout = Math.min(schedule.timeout + (request.silence ?? 0), schedule.left);
        let outcome: Outcome | undefined;
        let stopListening: (() => void) | undefined;
        const found = new Promise<undefined>((resolve) => {
            if (onLeft) stopListening = this.#owner.onFound(() => resolve(void onLeft()));
        });
        try {
            outcome = (await within(timeout, [attempt.outcome, ...overdue.answers, found], options)) ?? TIMEOUT;
            return outcome;
        } finally {
            stopListening?.();
            if (outcome === TIMEOUT && request.isRenewal) overdue.keep(attempt);
            else attempt.close();
        }
    }

    #attempt(server: Server, request: Request, index: string, needsNewConnection: boolean): Attempt {
        const { method, path, token, key, background } = request;
        const { zone } = this.#settings;
        const base = path.startsWith("/") ? "" : zone === undefined ? "/v1/" : `/v1/zones/${encodeURIComponent(zone)}/`;
        const body = request.body && JSON.stringify(typeof request.body === "function" ? request.body() : request.body);
        const isRelease = method === "DELETE" && token !== undefined; // whose late copy is harmless
        const headers = {
            ...(server.group && { "tenure-group": server.group }),
            ...(token && { "lock-token": token }),
            ...(key && { "idempotency-key": key.value }),
            ...(key && !isRelease && { "sent-after": index }),
            ...(body && { "content-type": "application/json" }),
            ...request.headers,
        };
        const sent = now();
        const outgoing = { method, path: base + path, headers, body, background, needsNewConnection };
        const exchange = this.#exchange(server, outgoing, request.isRaw ? "raw" : "zone");
        const outcome = exchange.answer.then((incoming): Outcome => {
            if (!request.wait && !request.silence) this.#latency = now() - sent;
            const outcome = outcomeOf(incoming, sent, request);
            if (!request.isRaw) this.#owner.followHint(server, incoming);
            if (!isFinal(outcome)) return outcome;
            if (this.#servers.includes(server)) this.#preferred = server;
            this.#owner.onServed(server);
            return outcome;
        }, failureOf);
        return { outcome, written: exchange.written, close: () => exchange.close() };
    }

    /** Sends the API key with a request, and keeps the index of its answer. */
    #exchange(server: Server, outgoing: Outgoing, log: "zone" | "raw" = "zone"): Exchange {
        const apiKey = this.#settings.apiKey();
        const headers = { ...(apiKey && { authorization: `Bearer ${apiKey}` }), ...outgoing.headers };
        const exchange = server.send({ ...outgoing, headers });
        const answer = exchange.answer.then((incoming) => {
            this.#indexes[log] = String(incoming.headers["lock-index"] ?? this.#indexes[log]);
            return incoming;
        });
        return { ...exchange, answer };
    }

    async #check(server: Server): Promise<Failure | undefined> {
        if (now() - server.healthyAt < checkInterval(this.patience)) return undefined;
        const check = this.#checks.get(server) ?? this.#askIfReady(server).finally(() => this.#checks.delete(server));
        this.#checks.set(server, check);
        return check;
    }

    async #askIfReady(server: Server): Promise<Failure | undefined> {
        const exchange = this.#exchange(server, { method: "GET", path: "/readyz", headers: {}, background: true });
        const status = exchange.answer.then(({ status }) => status, failureOf);
        const result = (await within(this.#firstTimeout(this.patience), [status], { background: true })) ?? TIMEOUT;
        exchange.close();
        if (typeof result !== "number") return result;
        return result < 500 ? undefined : { kind: "failed", message: `it is not ready (status ${result})` };
    }

    /** Logs the warnings of an answer, and returns it or throws its error. */
    #finish(outcome: Final): Answer<unknown> {
        const body = outcome.kind === "success" ? outcome.answer.body : outcome.problem;
        const { lock, warnings } = (body ?? {}) as { lock?: string; warnings?: string[] };
        for (const warning of warnings ?? []) this.log.warnOnce(warning, lock);
        if (outcome.kind === "refusal") throw refusal(outcome.problem);
        return outcome.answer;
    }

    #unavailable(failures: Map<Server, Failure>): Unavailable {
        const each = this.#servers.map((server) => `${server.origin}: ${failures.get(server)?.message ?? "not tried"}`);
        const hasNone = this.#servers.every((server) => failures.get(server)?.kind === "not-listening");
        return new Unavailable(`${hasNone ? NO_SERVER : "no server served the request"}: ${each.join("; ")}`);
    }
}
