import { TenureError } from "./errors.js";
const REFUSAL = {
    type: "about:blank",
    title: "Forbidden",
    status: 403,
    code: "forbidden",
    retryable: false,
    outcome: "not_applied",
};
export const BLOCKED = "/blocked-in-isolated-tests/";
const inherited = process.env["TENURE_TEST_SERVERS"]?.match(/\S+/g);
export const tests = (globalThis[Symbol.for("tenure.tests")] ??= {
    urls: new Set(inherited),
    isIsolated: Boolean(inherited),
});
export function newestTestServer() {
    return [...tests.urls].findLast((url) => url.includes("://"));
}
export function testServerFor({ ignoresIsolation, urls }) {
    if (!tests.isIsolated || ignoresIsolation || urls.every((url) => tests.urls.has(url.origin)))
        return undefined;
    return newestTestServer();
}
export function checkIsolation({ hasAddressOption, ignoresIsolation, urls, log }) {
    if (ignoresIsolation || (!tests.isIsolated && (hasAddressOption || tests.urls.size === 0)))
        return;
    const other = urls.find((url) => !tests.urls.has(url.origin));
    if (!other)
        return;
    const detail = `a test's client is configured for ${other.origin}, not for a test server: use server.client(), or make ` +
        "the client before startServer() and use it after isolate(). If this is intended, set ignoreIsolation";
    if (!tests.isIsolated)
        return log.warnOnce(detail);
    throw new TenureError("forbidden", detail, { problem: { ...REFUSAL, detail } });
}
