// Where a request has its names: in the query, or for older servers in the path, which a proxy may change.
import { TenureError } from "../errors.js";

const NAME = /(?<=^(?:locks|queues|limits)\/|^limits\/[^/]+\/overrides\/)[^/:]+/g;

/** Turns `locks/a%2Fb:verify` into `locks/-:verify?name=a%2Fb`. */
export function withNamesInQuery(path: string): string {
    const names = path.match(NAME);
    return names ? `${path.replace(NAME, "-")}?name=${names.join("&name=")}` : path;
}

/** Whether the path is absolute, and of a route that each zone has, but names no zone. */
export function isInDefaultZone(path: string): boolean {
    return /^\/v1\/(locks|tickets|bookings|events|history|sessions|limits|queues|claims)([/:?]|$)/.test(path);
}

/** Throws if the answer is about another lock than the path. A proxy can only have removed `/` or `.`. */
export function checkLockName(path: string, { lock }: { lock?: string }): void {
    const name = decodeURIComponent(path.match(NAME)?.[0] ?? "");
    if (lock === undefined || lock.split(/[/.]/).length >= name.split(/[/.]/).length) return;
    const advice = "upgrade the servers to version 0.4, or let the proxy pass paths unchanged";
    throw new TenureError("unsupported", `a proxy has changed the name ${name} to ${lock}: ${advice}`);
}
