import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type IncomingHttpHeaders, type IncomingMessage, type ServerResponse, createServer } from "node:http";
import { type ServerOptions, createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { promisify } from "node:util";

/** The variables that hide the developer's login and the machine's file. */
export const NO_FILES = { XDG_CONFIG_HOME: "/dev/null", TENURE_CLIENT_FILE: "/dev/null" };
Object.assign(process.env, NO_FILES);

/** Replaces all variables until the test ends. */
export function variablesOf(t: TestContext): (variables: NodeJS.ProcessEnv) => void {
    const { env } = process;
    t.after(() => void (process.env = env));
    return (variables) => (process.env = { ...NO_FILES, ...variables });
}

export function folderOf(t: TestContext): string {
    const folder = mkdtempSync(join(tmpdir(), "tenure-"));
    t.after(() => rmSync(folder, { recursive: true }));
    return folder;
}

export interface Seen {
    method: string;
    /** The path with its names in it, as a server reads it. `target` is what the client has sent. */
    url: string;
    target: string;
    headers: IncomingHttpHeaders;
    body: Record<string, unknown>;
    response: ServerResponse;
}

export type Reply = [status: number, body: object];

export const PEM = "-----BEGIN CERTIFICATE-----\nMII\n-----END CERTIFICATE-----";
export const GRANT: Reply = [200, { lock: "a", token: "t", fence: 7, ttl_ms: 30_000, holder: "h", already: false }];

export const WAITING: Reply = [202, { ticket: "1", position: 1, kept: true }];

export function problem(status: number, code: string, outcome?: string): Reply {
    return [status, { status, code, detail: code, outcome }];
}

/** A server that answers as `reply` says, and stays silent if that returns nothing. */
export async function mock(
    t: TestContext,
    reply: (request: Seen, count: number) => Reply | void | Promise<Reply | void>,
    { ip = "127.0.0.1", port = 0, tls }: { ip?: string; port?: number; tls?: ServerOptions } = {},
) {
    const seen: Seen[] = [];
    const serve = async (request: IncomingMessage, response: ServerResponse) => {
        const body = JSON.parse((await text(request).catch(() => "")) || "{}") as Seen["body"];
        const { method = "", url: target = "", headers } = request;
        const [path, ...names] = target.split(/[?&]name=/);
        const url = path!.replace(/(?<=\/)-(?=[/:]|$)/g, (dash) => names.shift() ?? dash);
        const one = { method, url, target, headers, body, response };
        const [status, answer] = (await reply(one, seen.push(one))) ?? [];
        if (!status) return;
        response.writeHead(status, { "content-type": status < 400 ? "application/json" : "application/problem+json" });
        response.end(JSON.stringify(answer));
    };
    const listener = (request: IncomingMessage, response: ServerResponse) => void serve(request, response);
    const server = tls ? createTlsServer(tls, listener) : createServer(listener);
    await once(server.listen(port, ip), "listening");
    t.after(() => {
        server.close();
        server.closeAllConnections();
    });
    const address = server.address() as AddressInfo;
    return { urls: `${ip}:${address.port}`, port: address.port, seen, server };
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
