"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Transport = void 0;
// "Send a request" of docs/RETRIES.md.
const abort_js_1 = require("../abort.js");
const cleanups_js_1 = require("../cleanups.js");
const errors_js_1 = require("../errors.js");
const time_js_1 = require("../time.js");
const directory_js_1 = require("./directory.js");
const failures_js_1 = require("./failures.js");
const outcome_js_1 = require("./outcome.js");
const overdue_js_1 = require("./overdue.js");
const schedule_js_1 = require("./schedule.js");
const wait_js_1 = require("./wait.js");
/** After so long without an answer, a client that holds a lease or waits asks for the members. */
const MEMBERS_MS = 60_000;
/** A share of a nearer deadline would be too short for a new connection. */
const SHARED_MS_MIN = 1500;
/** The outcome of an attempt that the client has left for a server that it has just found. */
const LEFT = { ...outcome_js_1.TIMEOUT };
/** Sends a request to one server after another, until one knows its outcome. */
class Transport {
    cleanups;
    #settings;
    #directory;
    #closer = new AbortController();
    /** The checks that are under way. All waiting claims share them. */
    #checks = new Map();
    /** The `Lock-Index` of the last answer, by which the servers refuse a late copy. */
    #indexes = { zone: "0", raw: "0" }; // raw requests may concern a group with another log
    /** How long the last answered attempt took. */
    #latency = 0;
    /** The leases and waiting claims that need current members, and the timer that asks for those. */
    #dependants = 0;
    #membersTimer;
    constructor(settings) {
        this.cleanups = new cleanups_js_1.Cleanups(settings.log);
        this.#settings = settings;
        this.#directory = new directory_js_1.Directory(settings);
    }
    get patience() {
        return this.#settings.patience;
    }
    get log() {
        return this.#settings.log;
    }
    /** Aborts when the client is closed. */
    get closed() {
        return this.#closer.signal;
    }
    /** Cancels all requests except cleanups, and refuses new ones. */
    close() {
        this.#closer.abort(new errors_js_1.TenureError("closed", "the client is closed: make a new one"));
    }
    /** Ends the checks of learned servers, and closes idle connections. */
    disconnect() {
        this.#directory.disconnect();
    }
    /** Keeps the list of members current, until the returned function is called. */
    followMembers() {
        if (!this.#settings.discovery)
            return () => { };
        const request = {
            method: "GET",
            path: "/v1/me",
            isRaw: true,
            ignoresIndex: true,
            background: true,
            patience: schedule_js_1.TIMEOUT_MS.most,
        };
        if (this.#dependants++ === 0)
            this.#membersTimer = setInterval(() => void this.send(request).catch(() => { }), MEMBERS_MS).unref();
        return () => {
            if (--this.#dependants > 0)
                return;
            clearInterval(this.#membersTimer);
            this.#membersTimer = undefined;
        };
    }
    async send(request) {
        this.#directory.resolveNames();
        const progress = {
            schedule: this.#schedule(request),
            options: this.#waitOptions(request),
            overdue: new overdue_js_1.Overdue(),
        };
        const stopFollowing = request.wait || request.silence ? this.followMembers() : undefined;
        try {
            return this.#finish(await this.#repeat(this.#traced(request), progress));
        }
        finally {
            progress.overdue.close();
            stopFollowing?.();
        }
    }
    async #repeat(request, progress) {
        const { schedule, options, overdue } = progress;
        const directory = this.#directory;
        const failures = new failures_js_1.Failures(directory.hosts);
        let configured = directory.preferred;
        let learned = directory.learned(request);
        let hasLeft = false;
        for (;;) {
            const server = learned ?? configured;
            (0, abort_js_1.throwIfAborted)(options);
            const index = this.#indexOf(request); // before the clock: one from after a long pause would let a late copy pass
            if (schedule.left <= 0)
                throw failures.error();
            const apiKey = this.#settings.apiKey();
            const isCutShort = schedule.left < schedule.timeout;
            // After a failure, a request goes to a learned server or a new address as soon as that is found. It does
            // so only once, since one that fails requests would leave a slow server no time to answer.
            const mayLeave = !learned && !failures.isEmpty && !hasLeft;
            const outcome = await this.#try(server, request, index, progress, mayLeave).catch((reason) => {
                this.#onCancelled(server, request);
                throw reason;
            });
            if ((0, outcome_js_1.isFinal)(outcome))
                return outcome;
            if (outcome.mistake)
                throw outcome.mistake;
            if (outcome.problem && this.#settings.apiKey() !== apiKey)
                continue; // its file has been replaced
            if (outcome === LEFT) {
                hasLeft = true;
            }
            else {
                failures.add(server, outcome, isCutShort);
                if (outcome.kind === "late" && this.#indexOf(request) !== index)
                    continue;
                this.#onFailure(server, request, outcome);
                if (request.isSingle)
                    throw failures.error();
                if (learned) {
                    learned = undefined; // the configured servers get at least every second attempt
                    schedule.startPatience();
                    continue;
                }
                // A name may have moved, and left its address to a stranger.
                if (this.#isRejected(request, failures))
                    await (0, abort_js_1.within)(Math.min(schedule.timeout, schedule.left), [directory.namesSettled()], options);
                if (this.#isRejected(request, failures)) {
                    if (failures.problem)
                        return { kind: "refusal", problem: failures.problem };
                    throw failures.error();
                }
            }
            configured = directory.moveOnFrom(server);
            const pause = outcome === LEFT ? 0 : schedule.onFailure(outcome, directory.configured.length);
            const answer = pause > 0 ? await (0, abort_js_1.within)(pause, overdue.answers, options) : undefined;
            if (answer)
                return answer;
            if (!directory.configured.includes(configured))
                configured = directory.preferred; // its name has moved
            learned = directory.learned(request);
        }
    }
    #onFailure(server, { method, path }, { kind, message }) {
        this.log.write("debug", `${method} ${path} failed at ${server.label}: ${message}`);
        if (kind !== "busy" && kind !== "late")
            server.onFailure(); // new connections would add to its load
        this.#directory.onFailure(server);
    }
    /** Calls that are all cancelled before their timeout would never leave a silent server. */
    #onCancelled(server, request) {
        if (!request.signal?.aborted || server.onCancelled() < schedule_js_1.TIMEOUT_MS.first)
            return;
        this.#onFailure(server, request, outcome_js_1.TIMEOUT);
        this.#directory.moveOnFrom(server);
    }
    /** Whether further attempts would fail in the same way. */
    #isRejected(request, failures) {
        if (failures.problem && (failures.isComplete || !this.#settings.apiKey()))
            return true;
        return failures.areFinal && !this.#persists(request);
    }
    /** The configured addresses may have passed to another cluster, while the members still serve. */
    #persists({ isPersistent, isRenewal }) {
        const { members } = this.#directory;
        return isPersistent || (members.isKnown && (isRenewal || members.hasServed));
    }
    #indexOf({ isRaw }) {
        return this.#indexes[isRaw ? "raw" : "zone"];
    }
    #traced(request) {
        try {
            const traceparent = request.background && !request.key ? undefined : this.#settings.traceparent();
            return traceparent ? { ...request, headers: { traceparent, ...request.headers } } : request;
        }
        catch (error) {
            this.log.warnOnce(`a request has no trace context, because traceparent failed: ${String(error)}`);
            return request;
        }
    }
    #waitOptions({ signal, isCleanup, background }) {
        return { signals: [...(signal ? [signal] : []), ...(isCleanup ? [] : [this.closed])], background };
    }
    #schedule(request) {
        const { patience = this.patience, timeout, wait = 0, silence = 0, key, deadline = Infinity } = request;
        return new schedule_js_1.Schedule({
            timeout: this.#firstTimeout(this.#timeForServers(request), timeout),
            patience,
            deadline: Math.min((0, time_js_1.now)() + wait + silence + patience, key?.expires ?? Infinity, deadline),
        });
    }
    /** The time that the attempts at several servers must share. */
    #timeForServers({ patience = this.patience, deadline = Infinity }) {
        return Math.min(patience, Math.max(deadline - (0, time_js_1.now)(), SHARED_MS_MIN));
    }
    #firstTimeout(patience, wanted = Infinity) {
        // A silent server must leave time for the next.
        const share = this.#directory.hasSeveral ? patience / 3 : Infinity;
        return Math.min(Math.max(Math.min(wanted, share, schedule_js_1.TIMEOUT_MS.first), 2 * this.#latency), schedule_js_1.TIMEOUT_MS.most);
    }
    /** Makes one attempt. Its connection is free or closed afterwards, unless it is overdue. */
    async #try(server, request, index, progress, mayLeave) {
        const { schedule, options, overdue } = progress;
        if (request.wait) {
            const send = (isNew) => this.#attempt(server, request, this.#indexOf(request), isNew);
            const patience = this.#timeForServers(request);
            return (0, wait_js_1.waitAt)({ send, check: () => this.#check(server, patience), patience }, schedule, options);
        }
        const attempt = this.#attempt(server, request, index, false);
        const timeout = Math.min(schedule.timeout + (request.silence ?? 0), schedule.left);
        let outcome;
        let stopListening;
        const found = new Promise((resolve) => {
            if (mayLeave)
                stopListening = this.#directory.onFound(server, request, () => resolve(LEFT));
        });
        try {
            outcome = (await (0, abort_js_1.within)(timeout, [attempt.outcome, ...overdue.answers, found], options)) ?? outcome_js_1.TIMEOUT;
            return outcome;
        }
        finally {
            stopListening?.();
            if (outcome?.kind === "timeout" && request.isRenewal)
                overdue.keep(attempt);
            else
                attempt.close();
        }
    }
    #attempt(server, request, index, needsNewConnection) {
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
        const sent = (0, time_js_1.now)();
        const onWrite = key && (() => (key.uncertain += 1));
        const exchange = server.send({ method, path, headers, body, background, needsNewConnection, onWrite });
        const outcome = exchange.answer.then((incoming) => {
            if (!request.wait && !request.silence)
                this.#latency = (0, time_js_1.now)() - sent;
            if (!request.ignoresIndex)
                this.#keepIndex(incoming, request.isRaw);
            this.#directory.onAnswer(server, incoming, request);
            const outcome = (0, outcome_js_1.outcomeOf)(incoming, sent, request);
            if ((0, outcome_js_1.isFinal)(outcome))
                this.#onServed(server, path);
            else if (key && outcome.isNotApplied)
                key.uncertain -= 1;
            return outcome;
        }, outcome_js_1.failureOf);
        return { outcome, written: exchange.written, close: () => exchange.close() };
    }
    #onServed(server, path) {
        const isApi = path.startsWith("/v1/");
        this.#directory.onServed(server, isApi);
        if (isApi && server.place.role !== "owner")
            this.#membersTimer?.refresh();
    }
    #keepIndex({ headers }, isRaw = false) {
        const log = isRaw ? "raw" : "zone";
        this.#indexes[log] = String(headers["lock-index"] ?? this.#indexes[log]);
    }
    async #check(server, patience) {
        if ((0, time_js_1.now)() - server.healthyAt < (0, wait_js_1.checkInterval)(patience))
            return undefined;
        const check = this.#checks.get(server) ?? this.#askIfReady(server, patience).finally(() => this.#checks.delete(server));
        this.#checks.set(server, check);
        return check;
    }
    async #askIfReady(server, patience) {
        const exchange = server.send({ method: "GET", path: "/readyz", background: true });
        const status = exchange.answer.then((incoming) => {
            this.#keepIndex(incoming);
            return incoming.status;
        }, outcome_js_1.failureOf);
        const result = (await (0, abort_js_1.within)(this.#firstTimeout(patience), [status], { background: true })) ?? outcome_js_1.TIMEOUT;
        exchange.close();
        if (typeof result !== "number")
            return result;
        return result < 500 ? undefined : { kind: "failed", message: `it is not ready (status ${result})` };
    }
    /** Logs the warnings of an answer, and returns it or throws its error. */
    #finish(outcome) {
        const body = outcome.kind === "success" ? outcome.answer.body : outcome.problem;
        const { lock, warnings } = (body ?? {});
        for (const warning of warnings ?? [])
            this.log.warnOnce(warning, lock);
        if (outcome.kind === "refusal")
            throw (0, errors_js_1.refusal)(outcome.problem);
        return outcome.answer;
    }
}
exports.Transport = Transport;
