import { randomUUID } from "node:crypto";
import { throwIfAborted, within } from "./abort.js";
import { TenureError, Unavailable, refusal } from "./errors.js";
import { TIMEOUT, failureOf, isFinal, outcomeOf } from "./outcome.js";
import { Overdue } from "./overdue.js";
import { Owner } from "./owner.js";
import { Schedule, TIMEOUT_MS } from "./schedule.js";
import { Server } from "./server.js";
import { now } from "./time.js";
import { checkInterval, waitAt } from "./wait.js";
const KEY_MS = 49_000;
const NO_SERVER = "no server listens (set `urls` or TENURE_URLS, or run `tenure serve --dev`)";
export function newKey(lifetime = KEY_MS) {
    return { value: randomUUID(), expires: now() + lifetime };
}
export class Transport {
    #settings;
    #servers;
    #owner;
    #closer = new AbortController();
    #checks = new Map();
    #preferred;
    #indexes = { zone: "0", raw: "0" };
    #latency = 0;
    constructor(settings) {
        this.#settings = settings;
        this.#servers = settings.urls.map((url) => new Server(url, settings.ca));
        this.#preferred = this.#servers[0];
        this.#owner = new Owner(settings, this.closed);
    }
    get patience() {
        return this.#settings.patience;
    }
    get log() {
        return this.#settings.log;
    }
    get closed() {
        return this.#closer.signal;
    }
    close() {
        this.#closer.abort(new TenureError("closed", "the client is closed: make a new one"));
    }
    closeIdleConnections() {
        for (const server of this.#servers)
            server.closeIdleConnections();
        this.#owner.closeIdleConnections();
    }
    async send(request) {
        const overdue = new Overdue();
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
            throwIfAborted(options);
            const index = this.#indexOf(request);
            if (schedule.left <= 0)
                throw this.#unavailable(failures);
            const isCutShort = schedule.left < schedule.timeout;
            const mayLeave = request.isRenewal && !learned && failures.size > 0 && !hasLeftForOwner;
            const onLeft = mayLeave ? () => (hasLeftForOwner = true) : undefined;
            const outcome = await this.#try(server, request, index, { schedule, options, overdue, onLeft });
            if (isFinal(outcome))
                return outcome;
            const saysLess = outcome.kind === "timeout" && isCutShort && failures.has(server);
            if (!learned && !saysLess)
                failures.set(server, outcome);
            if (outcome.kind === "late" && this.#indexOf(request) !== index)
                continue;
            this.log.write("debug", `${request.method} ${request.path} failed at ${server.origin}: ${outcome.message}`);
            if (outcome.kind === "timeout")
                server.closeIdleConnections();
            this.#owner.onFailure(server);
            if (learned) {
                learned = undefined;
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
            if (answer)
                return answer;
            [configured, learned] = [this.#moveOnFrom(server), learnedServer()];
        }
    }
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
        const deadline = Math.min(now() + wait + silence + patience, key?.expires ?? Infinity);
        return new Schedule({
            timeout: this.#firstTimeout(patience, timeout),
            patience,
            deadline,
            servers: this.#servers.length,
        });
    }
    #firstTimeout(patience, wanted = Infinity) {
        const share = this.#servers.length > 1 || this.#owner.isKnown ? patience / 3 : Infinity;
        return Math.min(Math.max(Math.min(wanted, share, TIMEOUT_MS.first), 2 * this.#latency), TIMEOUT_MS.most);
    }
    async #try(server, request, index, progress) {
        const { schedule, options, overdue, onLeft } = progress;
        if (request.wait) {
            const send = (isNew) => this.#attempt(server, request, this.#indexOf(request), isNew);
            return waitAt({ send, check: () => this.#check(server), patience: this.patience }, schedule, options);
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
            outcome = (await within(timeout, [attempt.outcome, ...overdue.answers, found], options)) ?? TIMEOUT;
            return outcome;
        }
        finally {
            stopListening?.();
            if (outcome === TIMEOUT && request.isRenewal)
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
        const isRelease = method === "DELETE" && token !== undefined;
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
        const outcome = exchange.answer.then((incoming) => {
            if (!request.wait && !request.silence)
                this.#latency = now() - sent;
            const outcome = outcomeOf(incoming, sent, request);
            if (!request.isRaw)
                this.#owner.followHint(server, incoming);
            if (!isFinal(outcome))
                return outcome;
            if (this.#servers.includes(server))
                this.#preferred = server;
            this.#owner.onServed(server);
            return outcome;
        }, failureOf);
        return { outcome, written: exchange.written, close: () => exchange.close() };
    }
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
        if (now() - server.healthyAt < checkInterval(this.patience))
            return undefined;
        const check = this.#checks.get(server) ?? this.#askIfReady(server).finally(() => this.#checks.delete(server));
        this.#checks.set(server, check);
        return check;
    }
    async #askIfReady(server) {
        const exchange = this.#exchange(server, { method: "GET", path: "/readyz", headers: {}, background: true });
        const status = exchange.answer.then(({ status }) => status, failureOf);
        const result = (await within(this.#firstTimeout(this.patience), [status], { background: true })) ?? TIMEOUT;
        exchange.close();
        if (typeof result !== "number")
            return result;
        return result < 500 ? undefined : { kind: "failed", message: `it is not ready (status ${result})` };
    }
    #finish(outcome) {
        const body = outcome.kind === "success" ? outcome.answer.body : outcome.problem;
        const { lock, warnings } = (body ?? {});
        for (const warning of warnings ?? [])
            this.log.warnOnce(warning, lock);
        if (outcome.kind === "refusal")
            throw refusal(outcome.problem);
        return outcome.answer;
    }
    #unavailable(failures) {
        const each = this.#servers.map((server) => `${server.origin}: ${failures.get(server)?.message ?? "not tried"}`);
        const hasNone = this.#servers.every((server) => failures.get(server)?.kind === "not-listening");
        return new Unavailable(`${hasNone ? NO_SERVER : "no server served the request"}: ${each.join("; ")}`);
    }
}
