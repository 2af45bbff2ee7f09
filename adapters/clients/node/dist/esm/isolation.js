import { TenureError } from "./errors.js";
const REFUSAL = {
    type: "about:blank",
    title: "Forbidden",
    status: 403,
    code: "forbidden",
    retryable: false,
    outcome: "not_applied",
};
export const tests = (globalThis[Symbol.for("tenure.tests")] ??= {
    urls: new Set(),
    isIsolated: false,
});
export function checkIsolation({ hasAddressOption, urls, log }) {
    if (hasAddressOption || (tests.urls.size === 0 && !tests.isIsolated))
        return;
    const other = urls.find((url) => !tests.urls.has(url.origin));
    if (!other)
        return;
    const advice = "use server.client(), pass `urls`, or set TENURE_URLS to server.url before the client is made";
    const detail = `a test's client is configured for ${other.origin}, not for a test server: ${advice}`;
    if (!tests.isIsolated)
        return log.warnOnce(`${detail}. isolate() of tenure/testing makes this an error`);
    throw new TenureError("forbidden", detail, { problem: { ...REFUSAL, detail } });
}
