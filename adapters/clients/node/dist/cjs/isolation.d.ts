import type { Settings } from "./settings/settings.js";
/** With this prefix, `TENURE_CLIENT_FILE` names no file. That stops clients that know no isolation. */
export declare const BLOCKED = "/blocked-in-isolated-tests/";
/** What `tenure/testing` has started, also in a parent. It is global, since a test runner may load this module again. */
export declare const tests: {
    urls: Set<string>;
    isIsolated: boolean;
};
export declare function newestTestServer(): string | undefined;
/** The test server that an isolated client uses instead of its own servers. */
export declare function testServerFor({ ignoresIsolation, urls }: Settings): string | undefined;
/** Warns or throws if a test is about to use another server than a test server. */
export declare function checkIsolation({ hasAddressOption, ignoresIsolation, urls, log }: Settings): void;
