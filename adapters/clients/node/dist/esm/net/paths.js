import { TenureError } from "../errors.js";
const NAME = /(?<=^(?:locks|queues|limits)\/|^limits\/[^/]+\/overrides\/)[^/:]+/g;
export function withNamesInQuery(path) {
    const names = path.match(NAME);
    return names ? `${path.replace(NAME, "-")}?name=${names.join("&name=")}` : path;
}
export function isInDefaultZone(path) {
    return /^\/v1\/(locks|tickets|bookings|events|history|sessions|limits|queues|claims)([/:?]|$)/.test(path);
}
export function checkLockName(path, { lock }) {
    const name = decodeURIComponent(path.match(NAME)?.[0] ?? "");
    if (lock === undefined || lock.split(/[/.]/).length >= name.split(/[/.]/).length)
        return;
    const advice = "upgrade the servers to version 0.4, or let the proxy pass paths unchanged";
    throw new TenureError("unsupported", `a proxy has changed the name ${name} to ${lock}: ${advice}`);
}
