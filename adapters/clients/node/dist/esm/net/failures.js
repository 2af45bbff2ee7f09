import { Unavailable } from "../errors.js";
const NO_SERVER = "no server listens (set `endpoints` or TENURE_ENDPOINTS, or run `tenure serve --dev`)";
const IGNORED_PROXY = "HTTPS_PROXY is set, but ignored: to use it, set TENURE_PROXY=env";
export class Failures {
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
    get problem() {
        return [...this.#last.values()].find((each) => each.problem)?.problem;
    }
    get areFinal() {
        return this.#hosts.every(({ servers }) => {
            const kinds = servers.map((server) => this.#last.get(server)?.kind);
            return kinds.includes("rejected") && kinds.every((kind) => kind === "rejected" || kind === "not-listening");
        });
    }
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
        return new Unavailable(`${hasNone ? NO_SERVER : "no server served the request"}: ${each.join("; ")}`);
    }
    get #servers() {
        return this.#hosts.flatMap((host) => host.servers);
    }
}
