"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.tests = exports.BLOCKED = void 0;
exports.newestTestServer = newestTestServer;
exports.testServerFor = testServerFor;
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
/** With this prefix, `TENURE_CLIENT_FILE` names no file. That stops clients that know no isolation. */
exports.BLOCKED = "/blocked-in-isolated-tests/";
const inherited = process.env["TENURE_TEST_SERVERS"]?.match(/\S+/g);
/** What `tenure/testing` has started, also in a parent. It is global, since a test runner may load this module again. */
exports.tests = (globalThis[Symbol.for("tenure.tests")] ??= {
    urls: new Set(inherited),
    isIsolated: Boolean(inherited),
});
function newestTestServer() {
    return [...exports.tests.urls].findLast((url) => url.includes("://"));
}
/** The test server that an isolated client uses instead of its own servers. */
function testServerFor({ ignoresIsolation, urls }) {
    if (!exports.tests.isIsolated || ignoresIsolation || urls.every((url) => exports.tests.urls.has(url.origin)))
        return undefined;
    return newestTestServer();
}
/** Warns or throws if a test is about to use another server than a test server. */
function checkIsolation({ hasAddressOption, ignoresIsolation, urls, log }) {
    if (ignoresIsolation || (!exports.tests.isIsolated && (hasAddressOption || exports.tests.urls.size === 0)))
        return;
    const other = urls.find((url) => !exports.tests.urls.has(url.origin));
    if (!other)
        return;
    const detail = `a test's client is configured for ${other.origin}, not for a test server: use server.client(), or make ` +
        "the client before startServer() and use it after isolate(). If this is intended, set ignoreIsolation";
    if (!exports.tests.isIsolated)
        return log.warnOnce(detail);
    throw new errors_js_1.TenureError("forbidden", detail, { problem: { ...REFUSAL, detail } });
}
