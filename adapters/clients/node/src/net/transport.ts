// "Send a request" of docs/internals/retries.md.
import { type WaitOptions, throwIfAborted, within } from "../abort.js";
import { Cleanups } from "../cleanups.js";
import { TenureError, Unavailable, refusal } from "../errors.js";
import { checkIsolation } from "../isolation.js";
import type { Log } from "../log.js";
import type { Settings } from "../settings/settings.js";
import { DAY_MS, now, span } from "../time.js";
import { Directory } from "./directory.js";
import { Failures } from "./failures.js";
import type { Answer, Attempt, Failure, Final, Outcome } from "./outcome.js";
import { TIMEOUT, WAITING, failureOf, isFinal, outcomeOf } from "./outcome.js";
import { Overdue } from "./overdue.js";
import { checkLockName, isInDefaultZone, withNamesInQuery } from "./paths.js";
import type { Request } from "./request.js";
import { ASK_AGAIN_MS, Schedule, TIMEOUT_MS } from "./schedule.js";
import type { Server } from "./server.js";
import { Turns } from "./turns.js";

/** After so long without an answer, a client that holds a lease asks for the members. */
const MEMBERS_MS = 60_000;
/** The outcome of an attempt that the client has left for a server that it has just found. */
const LEFT: Failure = { ...TIMEOUT };
const NO_TURN = "the request ran out of time behind earlier ones: check the servers, or allow more time";

/** What the attempts of one request share. */
interface Progress {
    schedule: Schedule;
    options: WaitOptions;
    overdue: Overdue;
    turns: Turns;
    /** A claim that was told to ask again has its connection, and needs none. */
    needsTurn: boolean;
    /** The present attempt has the form for older servers. */
    isOldForm: boolean;
}

/** Sends a request to one server after another, until one knows its outcome. */
export class Transport {
    readonly cleanups: Cleanups;
    readonly patience: number;
    readonly log: Log;
    readonly #settings: Settings;
    readonly #directory: Directory;
    readonly #closer = new AbortController();
    /** Those of all requests except renewals. */
    readonly #turns: Turns;
    #zone: string | undefined;
    /** The `Lock-Index` of the last answer, by which the servers refuse a late copy. */
    readonly #indexes = { zone: "0", raw: "0" }; // raw requests may concern a group with another log
    /** How long the last answered attempt took. */
    #latency = 0;
    #nextKeyWarning = -Infinity;
    /** The leases that need current members, and the timer that asks for those. */
    #dependants = 0;
    #membersTimer: NodeJS.Timeout | undefined;

    constructor(settings: Settings) {
        this.cleanups = new Cleanups(settings.log);
        this.patience = settings.patience;
        this.log = settings.log;
        this.#settings = settings;
        this.#zone = settings.zone;
        this.#directory = new Directory(settings);
        this.#turns = Turns.named(JSON.stringify([settings.urls, settings.zone]));
    }

    get directory(): Directory {
        return this.#directory;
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
        checkIsolation(this.#settings);
        this.#directory.resolveNames();
        this.#warnOfOtherZone(request);
        const { patience = this.patience, signal, isCleanup, background } = request;
        const schedule = new Schedule(request, patience, this.#latency, this.#directory.hasSeveral);
        const options = { signals: [...(signal ? [signal] : []), ...(isCleanup ? [] : [this.closed])], background };
        const turns = request.method === "PATCH" ? this.#turns.ofRenewals(request.timeout) : this.#turns;
        const progress = { schedule, options, turns, needsTurn: true, overdue: new Overdue(), isOldForm: false };
        try {
            return this.#finish(await this.#repeat(this.#traced(request), progress)) as Answer<Body>;
        } finally {
            turns.leave(schedule);
            progress.overdue.close();
        }
    }

    /** The path at a server. A target without a leading `/` is within the zone. */
    pathOf(target: string): string {
        if (target.startsWith("/")) return target;
        return this.#zone === undefined ? `/v1/${target}` : `/v1/zones/${encodeURIComponent(this.#zone)}/${target}`;
    }

    #warnOfOtherZone({ path }: Request): void {
        if ((this.#zone ?? "default") === "default" || !isInDefaultZone(path)) return;
        const advice = "leave out /v1/ to use the client's zone, or begin with /v1/zones/default/";
        this.log.warnOnce(`a request with an absolute path goes to the zone default, not ${this.#zone}: ${advice}`);
    }

    async #repeat(request: Request, progress: Progress): Promise<Final> {
        const { schedule, options, overdue, turns } = progress;
        const directory = this.#directory;
        let failures = new Failures(directory.hosts);
        let configured = directory.preferred;
        let learned = directory.learned(request);
        let hasLeft = false;
        for (let isRetry = false; ; isRetry = true) {
            if (progress.needsTurn && !turns.tryTake(schedule)) {
                await turns.queue(schedule, isRetry || request.isCleanup === true, options);
                if (!isRetry && schedule.left <= 0) throw new Unavailable(NO_TURN);
                if (!isRetry && request.silence) schedule.onFirstTurn();
                if (!isRetry) [configured, learned] = [directory.preferred, directory.learned(request)];
            }
            const server = learned ?? configured;
            throwIfAborted(options);
            const index = this.#indexOf(request); // before the clock: one from after a long pause would let a late copy pass
            if (schedule.left <= 0) throw failures.error();

            const apiKey = this.#settings.apiKey();
            const zone = this.#zone;
            const sent = now();
            const isCutShort = schedule.left < schedule.timeout;
            // After a failure, a request goes to a learned server or a new address as soon as that is found. It does
            // so only once, since one that fails requests would leave a slow server no time to answer.
            const mayLeave: boolean = !learned && !failures.isEmpty && !hasLeft;
            const outcome = await this.#try(server, request, index, progress, mayLeave).catch((reason: unknown) => {
                if (!schedule.pace.suggested) this.#onCancelled(server, request); // else its silence is expected
                throw reason;
            });
            if (progress.isOldForm && outcome.kind === "success") checkLockName(request.path, outcome.answer.body!);
            progress.isOldForm = outcome.kind === "old";
            if (progress.isOldForm || (zone && this.#leavesZone(request, outcome))) continue;
            if (isFinal(outcome)) return outcome;
            if (outcome.kind === "waiting") {
                schedule.onWaiting(sent, outcome);
                failures = new Failures(directory.hosts);
                hasLeft = false;
                continue;
            }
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

    /** Changes to the zone `default` if the outcome proves that the zone of a file is about another cluster. */
    #leavesZone({ path }: Request, outcome: Outcome): boolean {
        const { devZoneWarning } = this.#settings;
        const isUnknown = outcome.kind === "refusal" && outcome.problem.code === "unknown-zone";
        if (!isUnknown || !devZoneWarning || !this.#directory.isDev || path.startsWith("/")) return false;
        this.#zone = undefined;
        this.log.warnOnce(devZoneWarning);
        return true;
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
    #isRejected({ isPersistent, isRenewal }: Request, failures: Failures): boolean {
        if (failures.problem && (failures.isComplete || !this.#settings.apiKey())) return true;
        // The configured addresses may have passed to another cluster, while the members still serve.
        const { members } = this.#directory;
        return failures.areFinal && !isPersistent && !(members.isKnown && (isRenewal || members.hasServed));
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

    /** Makes one attempt, and ends its turn. Its connection is free or closed afterwards, unless it is overdue. */
    async #try(server: Server, request: Request, index: string, progress: Progress, mayLeave: boolean) {
        const { schedule, options, overdue, turns, isOldForm } = progress;
        const attempt = this.#attempt(server, request, index, progress);
        const timeout = schedule.timeOfAttempt(request, isOldForm);
        // An older server's refusal of the next attempt shows that it runs.
        const ifSilent = isOldForm && schedule.outlastsOldAttempt ? WAITING : TIMEOUT;
        let outcome: Outcome | undefined;
        let stopListening: (() => void) | undefined;
        const found = new Promise<Failure>((resolve) => {
            if (mayLeave) stopListening = this.#directory.onFound(server, request, () => resolve(LEFT));
        });
        try {
            outcome = (await within(timeout, [attempt.outcome, ...overdue.answers, found], options)) ?? ifSilent;
            if (isFinal(outcome) || outcome.kind === "waiting" || outcome.kind === "old") turns.onServed();
            progress.needsTurn = outcome.kind !== "waiting" || isOldForm;
            if (progress.needsTurn) schedule.pace.onFailure(outcome);
            return outcome;
        } finally {
            stopListening?.();
            if (outcome?.kind === "timeout" && request.isRenewal) overdue.keep(attempt, server);
            else attempt.close();
            turns.leave(schedule);
        }
    }

    #attempt(server: Server, request: Request, index: string, progress: Progress): Attempt {
        const { schedule, turns, needsTurn, isOldForm } = progress;
        const isLong = !needsTurn || request.silence || (request.wait && isOldForm);
        const keepsTurn = !isLong && !turns.tryTakeSpareFile(schedule);
        const askAgain = Math.min(schedule.askAgain, keepsTurn ? ASK_AGAIN_MS.least : Infinity);
        const { method, token, key, background, isRaw, acceptsTicket, acceptsBytes } = request;
        const isNewForm = !isRaw && !isOldForm;
        const asksAgain = isNewForm && askAgain > 0;
        const path = this.pathOf(isNewForm ? withNamesInQuery(request.path) : request.path);
        const fields = typeof request.body === "function" ? (request.body() as object) : request.body;
        const body = request.body && JSON.stringify(asksAgain ? { ...fields, ask_again: span(askAgain) } : fields);
        const isRelease = method === "DELETE" && token !== undefined; // whose late copy is harmless
        const headers = this.#directory.headersFor(server);
        if (token) headers["lock-token"] = token;
        if (key) headers["idempotency-key"] = key.value;
        if (key && !isRelease) headers["sent-after"] = index;
        if (body) headers["content-type"] = "application/json";
        Object.assign(headers, request.headers);
        const sent = now();
        const onWrite = () => {
            if (key) key.uncertain += 1;
            if (!keepsTurn) turns.passOn(schedule);
        };
        const isReserved = turns !== this.#turns && this.#turns.isCrowded;
        const exchange = server.send({ method, path, headers, body, background, isReserved, onWrite });
        const outcome = exchange.answer.then((incoming): Outcome => {
            if (!request.wait && !request.silence) this.#latency = now() - sent;
            const answered = incoming.headers["lock-index"];
            if (answered && !request.ignoresIndex) this.#indexes[isRaw ? "raw" : "zone"] = String(answered);
            this.#warnOfKeyExpiry(String(incoming.headers["tenure-key-expires-in"]));
            this.#directory.onAnswer(server, incoming, request);
            const outcome = outcomeOf(incoming, sent, { acceptsTicket, acceptsBytes, isNewForm, asksAgain });
            if (isFinal(outcome) || outcome.kind === "waiting") this.#onServed(server, path);
            else if (key && outcome.isNotApplied) key.uncertain -= 1;
            return outcome;
        }, failureOf);
        return { outcome, close: () => exchange.close() };
    }

    #warnOfKeyExpiry(seconds: string): void {
        if (!/^\d{1,9}$/.test(seconds) || now() < this.#nextKeyWarning) return;
        this.#nextKeyWarning = now() + DAY_MS;
        const at = new Date(Date.now() + 1000 * Number(seconds)).toISOString().replace(/\.\d+/, "");
        this.log.write("warn", `the API key expires at ${at}: ask an admin for a new or extended key`);
    }

    #onServed(server: Server, path: string): void {
        const isApi = path.startsWith("/v1/");
        this.#directory.onServed(server, isApi);
        if (isApi && server.place.role !== "owner") this.#membersTimer?.refresh();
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
