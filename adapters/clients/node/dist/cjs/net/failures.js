"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Failures = void 0;
const errors_js_1 = require("../errors.js");
const NO_SERVER = "no server listens (set `endpoints` or TENURE_ENDPOINTS, or run `tenure serve --dev`)";
const IGNORED_PROXY = "HTTPS_PROXY is set, but ignored: to use it, set TENURE_PROXY=env";
/** The last failure of one request at each configured server. Only these decide how the request fails. */
class Failures {
    #hosts;
    #last = new Map();
    constructor(hosts) {
        this.#hosts = hosts;
    }
    get isEmpty() {
        return this.#last.size === 0;
    }
    get isComplete() {
        return this.#servers.every((server) => this.#last.has(server));
    }
    /** A server's refusal of the API key. */
    get problem() {
        return [...this.#last.values()].find((each) => each.problem)?.problem;
    }
    /** Whether every host would fail again. A name may have an IP address at which nothing listens, such as ::1. */
    get areFinal() {
        return this.#hosts.every(({ servers }) => {
            const kinds = servers.map((server) => this.#last.get(server)?.kind);
            return kinds.includes("rejected") && kinds.every((kind) => kind === "rejected" || kind === "not-listening");
        });
    }
    /** An attempt that the end of the patience cuts short says less about the server than the one before it. */
    add(server, failure, isCutShort) {
        const saysLess = failure.kind === "timeout" && isCutShort && this.#last.has(server);
        if (server.place.role === "configured" && !saysLess)
            this.#last.set(server, failure);
    }
    error() {
        const servers = this.#servers;
        const each = servers.map((server) => `${server.label}: ${this.#last.get(server)?.message ?? "not tried"}`);
        const mayNeedProxy = this.#hosts[0].settings.ignoresHttpsProxy && !servers.some((server) => server.hasAnswered);
        if (mayNeedProxy)
            each.push(IGNORED_PROXY);
        const hasNone = servers.every((server) => this.#last.get(server)?.kind === "not-listening");
        return new errors_js_1.Unavailable(`${hasNone ? NO_SERVER : "no server served the request"}: ${each.join("; ")}`);
    }
    get #servers() {
        return this.#hosts.flatMap((host) => host.servers);
    }
}
exports.Failures = Failures;
