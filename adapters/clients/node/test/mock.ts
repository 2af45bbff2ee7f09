import { once } from "node:events";
import { type IncomingHttpHeaders, type ServerResponse, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";

export interface Seen {
    method: string;
    headers: IncomingHttpHeaders;
    body: Record<string, unknown>;
    response: ServerResponse;
}

export type Reply = [status: number, body: object];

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
    const server = createServer(async (request, response) => {
        const body = JSON.parse((await text(request).catch(() => "")) || "{}");
        const one = { method: request.method ?? "", headers: request.headers, body, response };
        const [status, answer] = (await reply(one, seen.push(one))) ?? [];
        if (!status) return;
        response.writeHead(status, { "content-type": status < 400 ? "application/json" : "application/problem+json" });
        response.end(JSON.stringify(answer));
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close().closeAllConnections());
    return { urls: `127.0.0.1:${(server.address() as AddressInfo).port}`, seen };
}
