import { execFile } from "node:child_process";
import { once } from "node:events";
import { type IncomingHttpHeaders, type IncomingMessage, type ServerResponse, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { promisify } from "node:util";

export interface Seen {
    method: string;
    url: string;
    headers: IncomingHttpHeaders;
    body: Record<string, unknown>;
    response: ServerResponse;
}

export type Reply = [status: number, body: object];

export const PEM = "-----BEGIN CERTIFICATE-----\nMII\n-----END CERTIFICATE-----";
export const GRANT: Reply = [200, { lock: "a", token: "t", fence: 7, ttl_ms: 30_000, holder: "h", already: false }];

export function problem(status: number, code: string): Reply {
    return [status, { status, code, detail: code }];
}

/** A server that answers as `reply` says, and stays silent if that returns nothing. */
export async function mock(
    t: TestContext,
    reply: (request: Seen, count: number) => Reply | void | Promise<Reply | void>,
) {
    const seen: Seen[] = [];
    const serve = async (request: IncomingMessage, response: ServerResponse) => {
        const body = JSON.parse((await text(request).catch(() => "")) || "{}") as Seen["body"];
        const one = { method: request.method ?? "", url: request.url ?? "", headers: request.headers, body, response };
        const [status, answer] = (await reply(one, seen.push(one))) ?? [];
        if (!status) return;
        response.writeHead(status, { "content-type": status < 400 ? "application/json" : "application/problem+json" });
        response.end(JSON.stringify(answer));
    };
    const server = createServer((request, response) => void serve(request, response));
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => {
        server.close();
        server.closeAllConnections();
    });
    return { urls: `127.0.0.1:${(server.address() as AddressInfo).port}`, seen, server };
}

/** Returns a function that suspends the machine: only its wall clock advances. */
export function suspender(t: TestContext): (ms: number) => void {
    const wall = Date.now;
    let slept = 0;
    t.mock.method(Date, "now", () => wall() + slept);
    return (ms) => (slept += ms);
}

/** A logger that keeps its messages. */
export function recorder() {
    const [warnings, details] = [[] as string[], [] as string[]];
    return {
        warnings,
        details,
        warn: (text: string) => warnings.push(text),
        debug: (text: string) => details.push(text),
    };
}

/** Runs a module that has the package as `tenure`, and returns what it prints. */
export async function runProgram(text: string, ...flags: string[]): Promise<string> {
    const program = `import * as tenure from "${import.meta.resolve("tenure")}";\n${text}`;
    const words = [...flags, "--input-type=module", "-e", program];
    const options = { timeout: 30_000, cwd: new URL(".", import.meta.url) };
    return (await promisify(execFile)(process.execPath, words, options)).stdout;
}
