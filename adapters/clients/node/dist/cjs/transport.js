"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Transport = void 0;
exports.newKey = newKey;
// "Send a request" of docs/RETRIES.md.
const node_crypto_1 = require("node:crypto");
const abort_js_1 = require("./abort.js");
const errors_js_1 = require("./errors.js");
const outcome_js_1 = require("./outcome.js");
const overdue_js_1 = require("./overdue.js");
const owner_js_1 = require("./owner.js");
const schedule_js_1 = require("./schedule.js");
const server_js_1 = require("./server.js");
const time_js_1 = require("./time.js");
const wait_js_1 = require("./wait.js");
/** The servers remember an `Idempotency-Key` for a minute, and a request takes effect within 10 s. */
const KEY_MS = 49_000;
const NO_SERVER = "no server listens (set `urls` or TENURE_URLS, or run `tenure serve --dev`)";
function newKey(lifetime = KEY_MS) {
    return { value: (0, node_crypto_1.randomUUID)(), expires: (0, time_js_1.now)() + lifetime };
}
/** Sends a request to one server after another, until one knows its outcome. */
class Transport {
    #settings;
    #servers;
    #owner;
    #closer = new AbortController();
    /** The checks that are under way. All waiting claims share them. */
    #checks = new Map();
    /** The server that answered last, unless it has failed since. */
    #preferred;
    /** The `Lock-Index` of the last answer, by which the servers refuse a late copy. */
    #indexes = { zone: "0", raw: "0" }; // raw requests may concern a group with another log
    /** How long the last answered attempt took. */
    #latency = 0;
    constructor(settings) {
        this.#settings = settings;
        this.#servers = settings.urls.map((url) => new server_js_1.Server(url, settings.ca));
        this.#preferred = this.#servers[0];
        this.#owner = new owner_js_1.Owner(settings, this.closed);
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
    closeIdleConnections() {
        for (const server of this.#servers)
            server.closeIdleConnections();
        this.#owner.closeIdleConnections();
    }
    async send(request) {
        const overdue = new overdue_js_1.Overdue();
        try {
            return this.#finish(await this.#repeat(this.#traced(request), overdue));
        }
        finally {
            overdue.close();
        }
    }
    async #repeat(request, overdue) {
        const options = this.#waitOptions(request);
        const schedule = this.#schedule(request);
        const failures = new Map();
        const learnedServer = () => (request.isRaw ? undefined : this.#owner.server);
        let [configured, learned] = [this.#preferred, learnedServer()];
        let hasLeftForOwner = false;
        for (;;) {
            const server = learned ?? configured;
            (0, abort_js_1.throwIfAborted)(options);
            const index = this.#indexOf(request); // before the clock: one from after a long pause would let a late copy pass
            if (schedule.left <= 0)
                throw this.#unavailable(failures);
            const isCutShort = schedule.left < schedule.timeout;
            // After a failure, a renewal goes to the owner as soon as that is found. It does so only once,
            // since an owner that fails requests would leave a slow server no time to answer.
            const mayLeave = request.isRenewal && !learned && failures.size > 0 && !hasLeftForOwner;
            const onLeft = mayLeave ? () => (hasLeftForOwner = true) : undefined;
            const outcome = await this.#try(server, request, index, { schedule, options, overdue, onLeft });
            if ((0, outcome_js_1.isFinal)(outcome))
                return outcome;
            // An attempt that the end of the patience cuts short says less about the server than the one before it.
            const saysLess = outcome.kind === "timeout" && isCutShort && failures.has(server);
            // Only the configured servers decide how a request fails.
            if (!learned && !saysLess)
                failures.set(server, outcome);
            if (outcome.kind === "late" && this.#indexOf(request) !== index)
                continue;
            this.log.write("debug", `${request.method} ${request.path} failed at ${server.origin}: ${outcome.message}`);
            // A proxy that has lost one connection may have lost all.
            if (outcome.kind === "timeout")
                server.closeIdleConnections();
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
            const answer = pause > 0 ? await (0, abort_js_1.within)(pause, overdue.answers, options) : undefined;
            if (answer)
                return answer;
            [configured, learned] = [this.#moveOnFrom(server), learnedServer()];
        }
    }
    /** Returns the next server. Later requests avoid the failed one too, since this one may have no time left. */
    #moveOnFrom(failed) {
        const next = this.#servers[this.#servers.indexOf(failed) + 1] ?? this.#servers[0];
        if (this.#preferred === failed)
            this.#preferred = next;
        return next;
    }
    #indexOf({ isRaw }) {
        return this.#indexes[isRaw ? "raw" : "zone"];
    }
    #traced(request) {
        try {
            const traceparent = request.background ? undefined : this.#settings.traceparent();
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
    #schedule({ patience = this.patience, timeout, wait = 0, silence = 0, key }) {
        const deadline = Math.min((0, time_js_1.now)() + wait + silence + patience, key?.expires ?? Infinity);
        return new schedule_js_1.Schedule({
            timeout: this.#firstTimeout(patience, timeout),
            patience,
            deadline,
            servers: this.#servers.length,
        });
    }
    #firstTimeout(patience, wanted = Infinity) {
        // A silent server must leave time for the next.
        const share = this.#servers.length > 1 || this.#owner.isKnown ? patience / 3 : Infinity;
        return Math.min(Math.max(Math.min(wanted, share, schedule_js_1.TIMEOUT_MS.first), 2 * this.#latency), schedule_js_1.TIMEOUT_MS.most);
    }
    /** Makes one attempt. Its connection is free or closed afterwards, unless it is overdue. */
    async #try(server, request, index, progress) {
        const { schedule, options, overdue, onLeft } = progress;
        if (request.wait) {
            const send = (isNew) => this.#attempt(server, request, this.#indexOf(request), isNew);
            return (0, wait_js_1.waitAt)({ send, check: () => this.#check(server), patience: this.patience }, schedule, options);
        }
        const attempt = this.#attempt(server, request, index, false);
        const timeout = Math.min(schedule.timeout + (request.silence ?? 0), schedule.left);
        let outcome;
        let stopListening;
        const found = new Promise((resolve) => {
            if (onLeft)
                stopListening = this.#owner.onFound(() => resolve(void onLeft()));
        });
        try {
            outcome = (await (0, abort_js_1.within)(timeout, [attempt.outcome, ...overdue.answers, found], options)) ?? outcome_js_1.TIMEOUT;
            return outcome;
        }
        finally {
            stopListening?.();
            if (outcome === outcome_js_1.TIMEOUT && request.isRenewal)
                overdue.keep(attempt);
            else
                attempt.close();
        }
    }
    #attempt(server, request, index, needsNewConnection) {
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
        const sent = (0, time_js_1.now)();
        const outgoing = { method, path: base + path, headers, body, background, needsNewConnection };
        const exchange = this.#exchange(server, outgoing, request.isRaw ? "raw" : "zone");
        const outcome = exchange.answer.then((incoming) => {
            if (!request.wait && !request.silence)
                this.#latency = (0, time_js_1.now)() - sent;
            const outcome = (0, outcome_js_1.outcomeOf)(incoming, sent, request);
            if (!request.isRaw)
                this.#owner.followHint(server, incoming);
            if (!(0, outcome_js_1.isFinal)(outcome))
                return outcome;
            if (this.#servers.includes(server))
                this.#preferred = server;
            this.#owner.onServed(server);
            return outcome;
        }, outcome_js_1.failureOf);
        return { outcome, written: exchange.written, close: () => exchange.close() };
    }
    /** Sends the API key with a request, and keeps the index of its answer. */
    #exchange(server, outgoing, log = "zone") {
        const apiKey = this.#settings.apiKey();
        const headers = { ...(apiKey && { authorization: `Bearer ${apiKey}` }), ...outgoing.headers };
        const exchange = server.send({ ...outgoing, headers });
        const answer = exchange.answer.then((incoming) => {
            this.#indexes[log] = String(incoming.headers["lock-index"] ?? this.#indexes[log]);
            return incoming;
        });
        return { ...exchange, answer };
    }
    async #check(server) {
        if ((0, time_js_1.now)() - server.healthyAt < (0, wait_js_1.checkInterval)(this.patience))
            return undefined;
        const check = this.#checks.get(server) ?? this.#askIfReady(server).finally(() => this.#checks.delete(server));
        this.#checks.set(server, check);
        return check;
    }
    async #askIfReady(server) {
        const exchange = this.#exchange(server, { method: "GET", path: "/readyz", headers: {}, background: true });
        const status = exchange.answer.then(({ status }) => status, outcome_js_1.failureOf);
        const result = (await (0, abort_js_1.within)(this.#firstTimeout(this.patience), [status], { background: true })) ?? outcome_js_1.TIMEOUT;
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
    #unavailable(failures) {
        const each = this.#servers.map((server) => `${server.origin}: ${failures.get(server)?.message ?? "not tried"}`);
        const hasNone = this.#servers.every((server) => failures.get(server)?.kind === "not-listening");
        return new errors_js_1.Unavailable(`${hasNone ? NO_SERVER : "no server served the request"}: ${each.join("; ")}`);
    }
}
exports.Transport = Transport;
