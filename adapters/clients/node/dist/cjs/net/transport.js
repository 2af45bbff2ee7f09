"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Transport = void 0;
// "Send a request" of docs/internals/retries.md.
const abort_js_1 = require("../abort.js");
const cleanups_js_1 = require("../cleanups.js");
const errors_js_1 = require("../errors.js");
const isolation_js_1 = require("../isolation.js");
const time_js_1 = require("../time.js");
const directory_js_1 = require("./directory.js");
const failures_js_1 = require("./failures.js");
const outcome_js_1 = require("./outcome.js");
const overdue_js_1 = require("./overdue.js");
const paths_js_1 = require("./paths.js");
const schedule_js_1 = require("./schedule.js");
const turns_js_1 = require("./turns.js");
/** After so long without an answer, a client that holds a lease asks for the members. */
const MEMBERS_MS = 60_000;
/** The outcome of an attempt that the client has left for a server that it has just found. */
const LEFT = { ...outcome_js_1.TIMEOUT };
const NO_TURN = "the request ran out of time behind earlier ones: check the servers, or allow more time";
/** Sends a request to one server after another, until one knows its outcome. */
class Transport {
    cleanups;
    patience;
    log;
    #settings;
    #directory;
    #closer = new AbortController();
    /** Those of all requests except renewals. */
    #turns;
    #zone;
    /** The `Lock-Index` of the last answer, by which the servers refuse a late copy. */
    #indexes = { zone: "0", raw: "0" }; // raw requests may concern a group with another log
    /** How long the last answered attempt took. */
    #latency = 0;
    #nextKeyWarning = -Infinity;
    /** The leases that need current members, and the timer that asks for those. */
    #dependants = 0;
    #membersTimer;
    constructor(settings) {
        this.cleanups = new cleanups_js_1.Cleanups(settings.log);
        this.patience = settings.patience;
        this.log = settings.log;
        this.#settings = settings;
        this.#zone = settings.zone;
        this.#directory = new directory_js_1.Directory(settings);
        this.#turns = turns_js_1.Turns.named(JSON.stringify([settings.urls, settings.zone]));
    }
    get directory() {
        return this.#directory;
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
        (0, isolation_js_1.checkIsolation)(this.#settings);
        this.#directory.resolveNames();
        this.#warnOfOtherZone(request);
        const { patience = this.patience, signal, isCleanup, background } = request;
        const schedule = new schedule_js_1.Schedule(request, patience, this.#latency, this.#directory.hasSeveral);
        const options = { signals: [...(signal ? [signal] : []), ...(isCleanup ? [] : [this.closed])], background };
        const turns = request.method === "PATCH" ? this.#turns.ofRenewals(request.timeout) : this.#turns;
        const progress = { schedule, options, turns, needsTurn: true, overdue: new overdue_js_1.Overdue(), isOldForm: false };
        try {
            return this.#finish(await this.#repeat(this.#traced(request), progress));
        }
        finally {
            turns.leave(schedule);
            progress.overdue.close();
        }
    }
    /** The path at a server. A target without a leading `/` is within the zone. */
    pathOf(target) {
        if (target.startsWith("/"))
            return target;
        return this.#zone === undefined ? `/v1/${target}` : `/v1/zones/${encodeURIComponent(this.#zone)}/${target}`;
    }
    #warnOfOtherZone({ path }) {
        if ((this.#zone ?? "default") === "default" || !(0, paths_js_1.isInDefaultZone)(path))
            return;
        const advice = "leave out /v1/ to use the client's zone, or begin with /v1/zones/default/";
        this.log.warnOnce(`a request with an absolute path goes to the zone default, not ${this.#zone}: ${advice}`);
    }
    async #repeat(request, progress) {
        const { schedule, options, overdue, turns } = progress;
        const directory = this.#directory;
        let failures = new failures_js_1.Failures(directory.hosts);
        let configured = directory.preferred;
        let learned = directory.learned(request);
        let hasLeft = false;
        for (let isRetry = false;; isRetry = true) {
            if (progress.needsTurn && !turns.tryTake(schedule)) {
                await turns.queue(schedule, isRetry || request.isCleanup === true, options);
                if (!isRetry && schedule.left <= 0)
                    throw new errors_js_1.Unavailable(NO_TURN);
                if (!isRetry && request.silence)
                    schedule.onFirstTurn();
                if (!isRetry)
                    [configured, learned] = [directory.preferred, directory.learned(request)];
            }
            const server = learned ?? configured;
            (0, abort_js_1.throwIfAborted)(options);
            const index = this.#indexOf(request); // before the clock: one from after a long pause would let a late copy pass
            if (schedule.left <= 0)
                throw failures.error();
            const apiKey = this.#settings.apiKey();
            const zone = this.#zone;
            const sent = (0, time_js_1.now)();
            const isCutShort = schedule.left < schedule.timeout;
            // After a failure, a request goes to a learned server or a new address as soon as that is found. It does
            // so only once, since one that fails requests would leave a slow server no time to answer.
            const mayLeave = !learned && !failures.isEmpty && !hasLeft;
            const outcome = await this.#try(server, request, index, progress, mayLeave).catch((reason) => {
                if (!schedule.pace.suggested)
                    this.#onCancelled(server, request); // else its silence is expected
                throw reason;
            });
            if (progress.isOldForm && outcome.kind === "success")
                (0, paths_js_1.checkLockName)(request.path, outcome.answer.body);
            progress.isOldForm = outcome.kind === "old";
            if (progress.isOldForm || (zone && this.#leavesZone(request, outcome)))
                continue;
            if ((0, outcome_js_1.isFinal)(outcome))
                return outcome;
            if (outcome.kind === "waiting") {
                schedule.onWaiting(sent, outcome);
                failures = new failures_js_1.Failures(directory.hosts);
                hasLeft = false;
                continue;
            }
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
    /** Changes to the zone `default` if the outcome proves that the zone of a file is about another cluster. */
    #leavesZone({ path }, outcome) {
        const { devZoneWarning } = this.#settings;
        const isUnknown = outcome.kind === "refusal" && outcome.problem.code === "unknown-zone";
        if (!isUnknown || !devZoneWarning || !this.#directory.isDev || path.startsWith("/"))
            return false;
        this.#zone = undefined;
        this.log.warnOnce(devZoneWarning);
        return true;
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
    #isRejected({ isPersistent, isRenewal }, failures) {
        if (failures.problem && (failures.isComplete || !this.#settings.apiKey()))
            return true;
        // The configured addresses may have passed to another cluster, while the members still serve.
        const { members } = this.#directory;
        return failures.areFinal && !isPersistent && !(members.isKnown && (isRenewal || members.hasServed));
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
    /** Makes one attempt, and ends its turn. Its connection is free or closed afterwards, unless it is overdue. */
    async #try(server, request, index, progress, mayLeave) {
        const { schedule, options, overdue, turns, isOldForm } = progress;
        const attempt = this.#attempt(server, request, index, progress);
        const timeout = schedule.timeOfAttempt(request, isOldForm);
        // An older server's refusal of the next attempt shows that it runs.
        const ifSilent = isOldForm && schedule.outlastsOldAttempt ? outcome_js_1.WAITING : outcome_js_1.TIMEOUT;
        let outcome;
        let stopListening;
        const found = new Promise((resolve) => {
            if (mayLeave)
                stopListening = this.#directory.onFound(server, request, () => resolve(LEFT));
        });
        try {
            outcome = (await (0, abort_js_1.within)(timeout, [attempt.outcome, ...overdue.answers, found], options)) ?? ifSilent;
            if ((0, outcome_js_1.isFinal)(outcome) || outcome.kind === "waiting" || outcome.kind === "old")
                turns.onServed();
            progress.needsTurn = outcome.kind !== "waiting" || isOldForm;
            if (progress.needsTurn)
                schedule.pace.onFailure(outcome);
            return outcome;
        }
        finally {
            stopListening?.();
            if (outcome?.kind === "timeout" && request.isRenewal)
                overdue.keep(attempt, server);
            else
                attempt.close();
            turns.leave(schedule);
        }
    }
    #attempt(server, request, index, progress) {
        const { schedule, turns, needsTurn, isOldForm } = progress;
        const isLong = !needsTurn || request.silence || (request.wait && isOldForm);
        const keepsTurn = !isLong && !turns.tryTakeSpareFile(schedule);
        const askAgain = Math.min(schedule.askAgain, keepsTurn ? schedule_js_1.ASK_AGAIN_MS.least : Infinity);
        const { method, token, key, background, isRaw, acceptsTicket, acceptsBytes } = request;
        const isNewForm = !isRaw && !isOldForm;
        const asksAgain = isNewForm && askAgain > 0;
        const path = this.pathOf(isNewForm ? (0, paths_js_1.withNamesInQuery)(request.path) : request.path);
        const fields = typeof request.body === "function" ? request.body() : request.body;
        const body = request.body && JSON.stringify(asksAgain ? { ...fields, ask_again: (0, time_js_1.span)(askAgain) } : fields);
        const isRelease = method === "DELETE" && token !== undefined; // whose late copy is harmless
        const headers = this.#directory.headersFor(server);
        if (token)
            headers["lock-token"] = token;
        if (key)
            headers["idempotency-key"] = key.value;
        if (key && !isRelease)
            headers["sent-after"] = index;
        if (body)
            headers["content-type"] = "application/json";
        Object.assign(headers, request.headers);
        const sent = (0, time_js_1.now)();
        const onWrite = () => {
            if (key)
                key.uncertain += 1;
            if (!keepsTurn)
                turns.passOn(schedule);
        };
        const isReserved = turns !== this.#turns && this.#turns.isCrowded;
        const exchange = server.send({ method, path, headers, body, background, isReserved, onWrite });
        const outcome = exchange.answer.then((incoming) => {
            if (!request.wait && !request.silence)
                this.#latency = (0, time_js_1.now)() - sent;
            const answered = incoming.headers["lock-index"];
            if (answered && !request.ignoresIndex)
                this.#indexes[isRaw ? "raw" : "zone"] = String(answered);
            this.#warnOfKeyExpiry(String(incoming.headers["tenure-key-expires-in"]));
            this.#directory.onAnswer(server, incoming, request);
            const outcome = (0, outcome_js_1.outcomeOf)(incoming, sent, { acceptsTicket, acceptsBytes, isNewForm, asksAgain });
            if ((0, outcome_js_1.isFinal)(outcome) || outcome.kind === "waiting")
                this.#onServed(server, path);
            else if (key && outcome.isNotApplied)
                key.uncertain -= 1;
            return outcome;
        }, outcome_js_1.failureOf);
        return { outcome, close: () => exchange.close() };
    }
    #warnOfKeyExpiry(seconds) {
        if (!/^\d{1,9}$/.test(seconds) || (0, time_js_1.now)() < this.#nextKeyWarning)
            return;
        this.#nextKeyWarning = (0, time_js_1.now)() + time_js_1.DAY_MS;
        const at = new Date(Date.now() + 1000 * Number(seconds)).toISOString().replace(/\.\d+/, "");
        this.log.write("warn", `the API key expires at ${at}: ask an admin for a new or extended key`);
    }
    #onServed(server, path) {
        const isApi = path.startsWith("/v1/");
        this.#directory.onServed(server, isApi);
        if (isApi && server.place.role !== "owner")
            this.#membersTimer?.refresh();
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
