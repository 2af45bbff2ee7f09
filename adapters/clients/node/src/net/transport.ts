// "Send a request" of docs/RETRIES.md.
import { type WaitOptions, throwIfAborted, within } from "../abort.js";
import { Cleanups } from "../cleanups.js";
import { TenureError, refusal } from "../errors.js";
import type { Log } from "../log.js";
import type { Settings } from "../settings/settings.js";
import { now } from "../time.js";
import { Directory } from "./directory.js";
import type { Incoming } from "./exchange.js";
import { Failures } from "./failures.js";
import type { Answer, Attempt, Failure, Final, Outcome } from "./outcome.js";
import { TIMEOUT, failureOf, isFinal, outcomeOf } from "./outcome.js";
import { Overdue } from "./overdue.js";
import type { Request } from "./request.js";
import { Schedule, TIMEOUT_MS } from "./schedule.js";
import type { Server } from "./server.js";
import { checkInterval, waitAt } from "./wait.js";

/** After so long without an answer, a client that holds a lease or waits asks for the members. */
const MEMBERS_MS = 60_000;
/** A share of a nearer deadline would be too short for a new connection. */
const SHARED_MS_MIN = 1500;
/** The outcome of an attempt that the client has left for a server that it has just found. */
const LEFT: Failure = { ...TIMEOUT };

/** What the attempts of one request share. */
interface Progress {
    schedule: Schedule;
    options: WaitOptions;
    overdue: Overdue;
}

/** Sends a request to one server after another, until one knows its outcome. */
export class Transport {
    readonly cleanups: Cleanups;
    readonly #settings: Settings;
    readonly #directory: Directory;
    readonly #closer = new AbortController();
    /** The checks that are under way. All waiting claims share them. */
    readonly #checks = new Map<Server, Promise<Failure | undefined>>();
    /** The `Lock-Index` of the last answer, by which the servers refuse a late copy. */
    readonly #indexes = { zone: "0", raw: "0" }; // raw requests may concern a group with another log
    /** How long the last answered attempt took. */
    #latency = 0;
    /** The leases and waiting claims that need current members, and the timer that asks for those. */
    #dependants = 0;
    #membersTimer: NodeJS.Timeout | undefined;

    constructor(settings: Settings) {
        this.cleanups = new Cleanups(settings.log);
        this.#settings = settings;
        this.#directory = new Directory(settings);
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

    /** Ends the checks of learned servers, and closes idle connections. */
    disconnect(): void {
        this.#directory.disconnect();
    }

    /** Keeps the list of members current, until the returned function is called. */
    followMembers(): () => void {
        if (!this.#settings.discovery) return () => {};
        const request = {
            method: "GET",
            path: "/v1/me",
            isRaw: true,
            ignoresIndex: true,
            background: true,
            patience: TIMEOUT_MS.most,
        } as const;
        if (this.#dependants++ === 0)
            this.#membersTimer = setInterval(() => void this.send(request).catch(() => {}), MEMBERS_MS).unref();
        return () => {
            if (--this.#dependants > 0) return;
            clearInterval(this.#membersTimer);
            this.#membersTimer = undefined;
        };
    }

    async send<Body>(request: Request): Promise<Answer<Body>> {
        this.#directory.resolveNames();
        const progress = {
            schedule: this.#schedule(request),
            options: this.#waitOptions(request),
            overdue: new Overdue(),
        };
        const stopFollowing = request.wait || request.silence ? this.followMembers() : undefined;
        try {
            return this.#finish(await this.#repeat(this.#traced(request), progress)) as Answer<Body>;
        } finally {
            progress.overdue.close();
            stopFollowing?.();
        }
    }

    async #repeat(request: Request, progress: Progress): Promise<Final> {
        const { schedule, options, overdue } = progress;
        const directory = this.#directory;
        const failures = new Failures(directory.hosts);
        let configured = directory.preferred;
        let learned = directory.learned(request);
        let hasLeft = false;
        for (;;) {
            const server = learned ?? configured;
            throwIfAborted(options);
            const index = this.#indexOf(request); // before the clock: one from after a long pause would let a late copy pass
            if (schedule.left <= 0) throw failures.error();

            const apiKey = this.#settings.apiKey();
            const isCutShort = schedule.left < schedule.timeout;
            // After a failure, a request goes to a learned server or a new address as soon as that is found. It does
            // so only once, since one that fails requests would leave a slow server no time to answer.
            const mayLeave: boolean = !learned && !failures.isEmpty && !hasLeft;
            const outcome = await this.#try(server, request, index, progress, mayLeave).catch((reason: unknown) => {
                this.#onCancelled(server, request);
                throw reason;
            });
            if (isFinal(outcome)) return outcome;
            if (outcome.mistake) throw outcome.mistake;
            if (outcome.problem && this.#settings.apiKey() !== apiKey) continue; // its file has been replaced
            if (outcome === LEFT) {
                hasLeft = true;
            } else {
                failures.add(server, outcome, isCutShort);
                if (outcome.kind === "late" && this.#indexOf(request) !== index) continue;
                this.#onFailure(server, request, outcome);
                if (request.isSingle) throw failures.error();
                if (learned) {
                    learned = undefined; // the configured servers get at least every second attempt
                    schedule.startPatience();
                    continue;
                }
                // A name may have moved, and left its address to a stranger.
                if (this.#isRejected(request, failures))
                    await within(Math.min(schedule.timeout, schedule.left), [directory.namesSettled()], options);
                if (this.#isRejected(request, failures)) {
                    if (failures.problem) return { kind: "refusal", problem: failures.problem };
                    throw failures.error();
                }
            }
            configured = directory.moveOnFrom(server);
            const pause = outcome === LEFT ? 0 : schedule.onFailure(outcome, directory.configured.length);
            const answer = pause > 0 ? await within(pause, overdue.answers, options) : undefined;
            if (answer) return answer;
            if (!directory.configured.includes(configured)) configured = directory.preferred; // its name has moved
            learned = directory.learned(request);
        }
    }

    #onFailure(server: Server, { method, path }: Request, { kind, message }: Failure): void {
        this.log.write("debug", `${method} ${path} failed at ${server.label}: ${message}`);
        if (kind !== "busy" && kind !== "late") server.onFailure(); // new connections would add to its load
        this.#directory.onFailure(server);
    }

    /** Calls that are all cancelled before their timeout would never leave a silent server. */
    #onCancelled(server: Server, request: Request): void {
        if (!request.signal?.aborted || server.onCancelled() < TIMEOUT_MS.first) return;
        this.#onFailure(server, request, TIMEOUT);
        this.#directory.moveOnFrom(server);
    }

    /** Whether further attempts would fail in the same way. */
    #isRejected(request: Request, failures: Failures): boolean {
        if (failures.problem && (failures.isComplete || !this.#settings.apiKey())) return true;
        return failures.areFinal && !this.#persists(request);
    }

    /** The configured addresses may have passed to another cluster, while the members still serve. */
    #persists({ isPersistent, isRenewal }: Request): boolean {
        const { members } = this.#directory;
        return isPersistent || (members.isKnown && (isRenewal || members.hasServed));
    }

    #indexOf({ isRaw }: Request): string {
        return this.#indexes[isRaw ? "raw" : "zone"];
    }

    #traced(request: Request): Request {
        try {
            const traceparent = request.background && !request.key ? undefined : this.#settings.traceparent();
            return traceparent ? { ...request, headers: { traceparent, ...request.headers } } : request;
        } catch (error) {
            this.log.warnOnce(`a request has no trace context, because traceparent failed: ${String(error)}`);
            return request;
        }
    }

    #waitOptions({ signal, isCleanup, background }: Request): WaitOptions {
        return { signals: [...(signal ? [signal] : []), ...(isCleanup ? [] : [this.closed])], background };
    }

    #schedule(request: Request): Schedule {
        const { patience = this.patience, timeout, wait = 0, silence = 0, key, deadline = Infinity } = request;
        return new Schedule({
            timeout: this.#firstTimeout(this.#timeForServers(request), timeout),
            patience,
            deadline: Math.min(now() + wait + silence + patience, key?.expires ?? Infinity, deadline),
        });
    }

    /** The time that the attempts at several servers must share. */
    #timeForServers({ patience = this.patience, deadline = Infinity }: Request): number {
        return Math.min(patience, Math.max(deadline - now(), SHARED_MS_MIN));
    }

    #firstTimeout(patience: number, wanted = Infinity): number {
        // A silent server must leave time for the next.
        const share = this.#directory.hasSeveral ? patience / 3 : Infinity;
        return Math.min(Math.max(Math.min(wanted, share, TIMEOUT_MS.first), 2 * this.#latency), TIMEOUT_MS.most);
    }

    /** Makes one attempt. Its connection is free or closed afterwards, unless it is overdue. */
    async #try(server: Server, request: Request, index: string, progress: Progress, mayLeave: boolean) {
        const { schedule, options, overdue } = progress;
        if (request.wait) {
            const send = (isNew: boolean) => this.#attempt(server, request, this.#indexOf(request), isNew);
            const patience = this.#timeForServers(request);
            return waitAt({ send, check: () => this.#check(server, patience), patience }, schedule, options);
        }
        const attempt = this.#attempt(server, request, index, false);
        const timeout = Math.min(schedule.timeout + (request.silence ?? 0), schedule.left);
        let outcome: Outcome | undefined;
        let stopListening: (() => void) | undefined;
        const found = new Promise<Failure>((resolve) => {
            if (mayLeave) stopListening = this.#directory.onFound(server, request, () => resolve(LEFT));
        });
        try {
            outcome = (await within(timeout, [attempt.outcome, ...overdue.answers, found], options)) ?? TIMEOUT;
            return outcome;
        } finally {
            stopListening?.();
            if (outcome?.kind === "timeout" && request.isRenewal) overdue.keep(attempt);
            else attempt.close();
        }
    }

    #attempt(server: Server, request: Request, index: string, needsNewConnection: boolean): Attempt {
        const { method, token, key, background } = request;
        const { zone } = this.#settings;
        const base = zone === undefined ? "/v1/" : `/v1/zones/${encodeURIComponent(zone)}/`;
        const path = request.path.startsWith("/") ? request.path : base + request.path;
        const body = request.body && JSON.stringify(typeof request.body === "function" ? request.body() : request.body);
        const isRelease = method === "DELETE" && token !== undefined; // whose late copy is harmless
        const headers = {
            ...this.#directory.headersFor(server),
            ...(token && { "lock-token": token }),
            ...(key && { "idempotency-key": key.value }),
            ...(key && !isRelease && { "sent-after": index }),
            ...(body && { "content-type": "application/json" }),
            ...request.headers,
        };
        const sent = now();
        const onWrite = key && (() => (key.uncertain += 1));
        const exchange = server.send({ method, path, headers, body, background, needsNewConnection, onWrite });
        const outcome = exchange.answer.then((incoming): Outcome => {
            if (!request.wait && !request.silence) this.#latency = now() - sent;
            if (!request.ignoresIndex) this.#keepIndex(incoming, request.isRaw);
            this.#directory.onAnswer(server, incoming, request);
            const outcome = outcomeOf(incoming, sent, request);
            if (isFinal(outcome)) this.#onServed(server, path);
            else if (key && outcome.isNotApplied) key.uncertain -= 1;
            return outcome;
        }, failureOf);
        return { outcome, written: exchange.written, close: () => exchange.close() };
    }

    #onServed(server: Server, path: string): void {
        const isApi = path.startsWith("/v1/");
        this.#directory.onServed(server, isApi);
        if (isApi && server.place.role !== "owner") this.#membersTimer?.refresh();
    }

    #keepIndex({ headers }: Incoming, isRaw = false): void {
        const log = isRaw ? "raw" : "zone";
        this.#indexes[log] = String(headers["lock-index"] ?? this.#indexes[log]);
    }

    async #check(server: Server, patience: number): Promise<Failure | undefined> {
        if (now() - server.healthyAt < checkInterval(patience)) return undefined;
        const check =
            this.#checks.get(server) ?? this.#askIfReady(server, patience).finally(() => this.#checks.delete(server));
        this.#checks.set(server, check);
        return check;
    }

    async #askIfReady(server: Server, patience: number): Promise<Failure | undefined> {
        const exchange = server.send({ method: "GET", path: "/readyz", background: true });
        const status = exchange.answer.then((incoming) => {
            this.#keepIndex(incoming);
            return incoming.status;
        }, failureOf);
        const result = (await within(this.#firstTimeout(patience), [status], { background: true })) ?? TIMEOUT;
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
}
