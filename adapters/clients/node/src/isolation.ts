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

/** What `tenure/testing` has started. It is global, since a test runner may load this module again. */
export const tests = ((globalThis as Record<symbol, unknown>)[Symbol.for("tenure.tests")] ??= {
    urls: new Set(),
    isIsolated: false,
}) as { urls: Set<string>; isIsolated: boolean };

/** Warns or throws if a test is about to use the cluster that variables or files name. */
export function checkIsolation({ hasAddressOption, urls, log }: Settings): void {
    if (hasAddressOption || (tests.urls.size === 0 && !tests.isIsolated)) return;
    const other = urls.find((url) => !tests.urls.has(url.origin));
    if (!other) return;
    const advice = "use server.client(), pass `urls`, or set TENURE_URLS to server.url before the client is made";
    const detail = `a test's client is configured for ${other.origin}, not for a test server: ${advice}`;
    if (!tests.isIsolated) return log.warnOnce(`${detail}. isolate() of tenure/testing makes this an error`);
    throw new TenureError("forbidden", detail, { problem: { ...REFUSAL, detail } });
}
