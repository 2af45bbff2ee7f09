import { TenureError } from "./errors.js";
import type { Settings } from "./settings/settings.js";

/** With a server's form of a refusal, the client does not try to withdraw the claim. */
const REFUSAL = {
    type: "about:blank",
    title: "Forbidden",
    status: 403,
    code: "forbidden",
    retryable: false,
    outcome: "not_applied",
} as const;

/** With this prefix, `TENURE_CLIENT_FILE` names no file. That stops clients that know no isolation. */
export const BLOCKED = "/blocked-in-isolated-tests/";

const inherited = process.env["TENURE_TEST_SERVERS"]?.match(/\S+/g);

/** What `tenure/testing` has started, also in a parent. It is global, since a test runner may load this module again. */
export const tests = ((globalThis as Record<symbol, unknown>)[Symbol.for("tenure.tests")] ??= {
    urls: new Set(inherited),
    isIsolated: Boolean(inherited),
}) as { urls: Set<string>; isIsolated: boolean };

export function newestTestServer(): string | undefined {
    return [...tests.urls].findLast((url) => url.includes("://"));
}

/** The test server that an isolated client uses instead of its own servers. */
export function testServerFor({ ignoresIsolation, urls }: Settings): string | undefined {
    if (!tests.isIsolated || ignoresIsolation || urls.every((url) => tests.urls.has(url.origin))) return undefined;
    return newestTestServer();
}

/** Warns or throws if a test is about to use another server than a test server. */
export function checkIsolation({ hasAddressOption, ignoresIsolation, urls, log }: Settings): void {
    if (ignoresIsolation || (!tests.isIsolated && (hasAddressOption || tests.urls.size === 0))) return;
    const other = urls.find((url) => !tests.urls.has(url.origin));
    if (!other) return;
    const detail =
        `a test's client is configured for ${other.origin}, not for a test server: use server.client(), or make ` +
        "the client before startServer() and use it after isolate(). If this is intended, set ignoreIsolation";
    if (!tests.isIsolated) return log.warnOnce(detail);
    throw new TenureError("forbidden", detail, { problem: { ...REFUSAL, detail } });
}
