import type { Settings } from "./settings/settings.js";
/** What `tenure/testing` has started. It is global, since a test runner may load this module again. */
export declare const tests: {
    urls: Set<string>;
    isIsolated: boolean;
};
/** Warns or throws if a test is about to use the cluster that variables or files name. */
export declare function checkIsolation({ hasAddressOption, urls, log }: Settings): void;
