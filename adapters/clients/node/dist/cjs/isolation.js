"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.tests = void 0;
exports.checkIsolation = checkIsolation;
const errors_js_1 = require("./errors.js");
/** With a server's form of a refusal, the client does not try to withdraw the claim. */
const REFUSAL = {
    type: "about:blank",
    title: "Forbidden",
    status: 403,
    code: "forbidden",
    retryable: false,
    outcome: "not_applied",
};
/** What `tenure/testing` has started. It is global, since a test runner may load this module again. */
exports.tests = (globalThis[Symbol.for("tenure.tests")] ??= {
    urls: new Set(),
    isIsolated: false,
});
/** Warns or throws if a test is about to use the cluster that variables or files name. */
function checkIsolation({ hasAddressOption, urls, log }) {
    if (hasAddressOption || (exports.tests.urls.size === 0 && !exports.tests.isIsolated))
        return;
    const other = urls.find((url) => !exports.tests.urls.has(url.origin));
    if (!other)
        return;
    const advice = "use server.client(), pass `urls`, or set TENURE_URLS to server.url before the client is made";
    const detail = `a test's client is configured for ${other.origin}, not for a test server: ${advice}`;
    if (!exports.tests.isIsolated)
        return log.warnOnce(`${detail}. isolate() of tenure/testing makes this an error`);
    throw new errors_js_1.TenureError("forbidden", detail, { problem: { ...REFUSAL, detail } });
}
