import { throwIfAborted, within } from "../abort.js";
import { Cleanups } from "../cleanups.js";
import { TenureError, refusal } from "../errors.js";
import { now } from "../time.js";
import { Directory } from "./directory.js";
import { Failures } from "./failures.js";
import { TIMEOUT, failureOf, isFinal, outcomeOf } from "./outcome.js";
import { Overdue } from "./overdue.js";
import { Schedule, TIMEOUT_MS } from "./schedule.js";
import { checkInterval, waitAt } from "./wait.js";
const MEMBERS_MS = 60_000;
const SHARED_MS_MIN = 1500;
const LEFT = { ...TIMEOUT };
export class Transport {
    cleanups;
    #settings;
    #directory;
    #closer = new AbortController();
    #checks = new Map();
    #indexes = { zone: "0", raw: "0" };
    #latency = 0;
    #dependants = 0;
    #membersTimer;
    constructor(settings) {
        this.cleanups = new Cleanups(settings.log);
        this.#settings = settings;
        this.#directory = new Directory(settings);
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
    disconnect() {
        this.#directory.disconnect();
    }
    followMembers() {
        if (!this.#settings.discovery)
            return () => { };
        const request = {
            method: "GET",
            path: "/v1/me",
            isRaw: true,
            ignoresIndex: true,
            background: true,
            patience: TIMEOUT_MS.most,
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
            overdue: new Overdue(),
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
        const failures = new Failures(directory.hosts);
        let configured = directory.preferred;
        let learned = directory.learned(request);
        let hasLeft = false;
        for (;;) {
            const server = learned ?? configured;
            throwIfAborted(options);
            const index = this.#indexOf(request);
            if (schedule.left <= 0)
                throw failures.error();
            const apiKey = this.#settings.apiKey();
            const isCutShort = schedule.left < schedule.timeout;
            const mayLeave = !learned && !failures.isEmpty && !hasLeft;
            const outcome = await this.#try(server, request, index, progress, mayLeave).catch((reason) => {
                this.#onCancelled(server, request);
                throw reason;
            });
            if (isFinal(outcome))
                return outcome;
            if (outcome.mistake)
                throw outcome.mistake;
            if (outcome.problem && this.#settings.apiKey() !== apiKey)
                continue;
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
                    learned = undefined;
                    schedule.startPatience();
                    continue;
                }
                if (this.#isRejected(request, failures))
                    await within(Math.min(schedule.timeout, schedule.left), [directory.namesSettled()], options);
                if (this.#isRejected(request, failures)) {
                    if (failures.problem)
                        return { kind: "refusal", problem: failures.problem };
                    throw failures.error();
                }
            }
            configured = directory.moveOnFrom(server);
            const pause = outcome === LEFT ? 0 : schedule.onFailure(outcome, directory.configured.length);
            const answer = pause > 0 ? await within(pause, overdue.answers, options) : undefined;
            if (answer)
                return answer;
            if (!directory.configured.includes(configured))
                configured = directory.preferred;
            learned = directory.learned(request);
        }
    }
    #onFailure(server, { method, path }, { kind, message }) {
        this.log.write("debug", `${method} ${path} failed at ${server.label}: ${message}`);
        if (kind !== "busy" && kind !== "late")
            server.onFailure();
        this.#directory.onFailure(server);
    }
    #onCancelled(server, request) {
        if (!request.signal?.aborted || server.onCancelled() < TIMEOUT_MS.first)
            return;
        this.#onFailure(server, request, TIMEOUT);
        this.#directory.moveOnFrom(server);
    }
    #isRejected(request, failures) {
        if (failures.problem && (failures.isComplete || !this.#settings.apiKey()))
            return true;
        return failures.areFinal && !this.#persists(request);
    }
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
        return new Schedule({
            timeout: this.#firstTimeout(this.#timeForServers(request), timeout),
            patience,
            deadline: Math.min(now() + wait + silence + patience, key?.expires ?? Infinity, deadline),
        });
    }
    #timeForServers({ patience = this.patience, deadline = Infinity }) {
        return Math.min(patience, Math.max(deadline - now(), SHARED_MS_MIN));
    }
    #firstTimeout(patience, wanted = Infinity) {
        const share = this.#directory.hasSeveral ? patience / 3 : Infinity;
        return Math.min(Math.max(Math.min(wanted, share, TIMEOUT_MS.first), 2 * this.#latency), TIMEOUT_MS.most);
    }
    async #try(server, request, index, progress, mayLeave) {
        const { schedule, options, overdue } = progress;
        if (request.wait) {
            const send = (isNew) => this.#attempt(server, request, this.#indexOf(request), isNew);
            const patience = this.#timeForServers(request);
            return waitAt({ send, check: () => this.#check(server, patience), patience }, schedule, options);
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
            outcome = (await within(timeout, [attempt.outcome, ...overdue.answers, found], options)) ?? TIMEOUT;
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
        const isRelease = method === "DELETE" && token !== undefined;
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
        const outcome = exchange.answer.then((incoming) => {
            if (!request.wait && !request.silence)
                this.#latency = now() - sent;
            if (!request.ignoresIndex)
                this.#keepIndex(incoming, request.isRaw);
            this.#directory.onAnswer(server, incoming, request);
            const outcome = outcomeOf(incoming, sent, request);
            if (isFinal(outcome))
                this.#onServed(server, path);
            else if (key && outcome.isNotApplied)
                key.uncertain -= 1;
            return outcome;
        }, failureOf);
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
        if (now() - server.healthyAt < checkInterval(patience))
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
        }, failureOf);
        const result = (await within(this.#firstTimeout(patience), [status], { background: true })) ?? TIMEOUT;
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
}
