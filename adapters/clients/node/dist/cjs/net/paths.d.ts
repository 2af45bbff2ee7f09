/** Turns `locks/a%2Fb:verify` into `locks/-:verify?name=a%2Fb`. */
export declare function withNamesInQuery(path: string): string;
/** Whether the path is absolute, and of a route that each zone has, but names no zone. */
export declare function isInDefaultZone(path: string): boolean;
/** Throws if the answer is about another lock than the path. A proxy can only have removed `/` or `.`. */
export declare function checkLockName(path: string, { lock }: {
    lock?: string;
}): void;
