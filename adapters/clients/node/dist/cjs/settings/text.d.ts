/** The text without the spaces, byte order mark and quotes around it, unless nothing is left. */
export declare function bare(text: string | undefined): string | undefined;
/** Text for a message. An API key may have been pasted in the wrong place. */
export declare function withoutKeys(text: string): string;
/** Reads a file, whose path may begin with `~/` for the home directory. An error has the system's `code`. */
export declare function readText(path: string): string;
export declare function decode(bytes: Buffer, source: string): string;
