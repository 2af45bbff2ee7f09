"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.withNamesInQuery = withNamesInQuery;
exports.isInDefaultZone = isInDefaultZone;
exports.checkLockName = checkLockName;
// Where a request has its names: in the query, or for older servers in the path, which a proxy may change.
const errors_js_1 = require("../errors.js");
const NAME = /(?<=^(?:locks|queues|limits)\/|^limits\/[^/]+\/overrides\/)[^/:]+/g;
/** Turns `locks/a%2Fb:verify` into `locks/-:verify?name=a%2Fb`. */
function withNamesInQuery(path) {
    const names = path.match(NAME);
    return names ? `${path.replace(NAME, "-")}?name=${names.join("&name=")}` : path;
}
/** Whether the path is absolute, and of a route that each zone has, but names no zone. */
function isInDefaultZone(path) {
    return /^\/v1\/(locks|tickets|bookings|events|history|sessions|limits|queues|claims)([/:?]|$)/.test(path);
}
/** Throws if the answer is about another lock than the path. A proxy can only have removed `/` or `.`. */
function checkLockName(path, { lock }) {
    const name = decodeURIComponent(path.match(NAME)?.[0] ?? "");
    if (lock === undefined || lock.split(/[/.]/).length >= name.split(/[/.]/).length)
        return;
    const advice = "upgrade the servers to version 0.4, or let the proxy pass paths unchanged";
    throw new errors_js_1.TenureError("unsupported", `a proxy has changed the name ${name} to ${lock}: ${advice}`);
}
