// Reads text as people type and save it.
import { readFileSync } from "node:fs";
import { homedir } from "node:os";

/** The text without the spaces, byte order mark and quotes around it, unless nothing is left. */
export function bare(text: string | undefined): string | undefined {
    return text?.trim().replace(/^(["'])(.*)\1$/s, "$2") || undefined;
}

/** Text for a message. An API key may have been pasted in the wrong place. */
export function withoutKeys(text: string): string {
    return text.replace(/tnr_\w+/g, "tnr_…");
}

/** Reads a file, whose path may begin with `~/` for the home directory. An error has the system's `code`. */
export function readText(path: string): string {
    let bytes;
    try {
        bytes = readFileSync(path.startsWith("~/") ? homedir() + path.slice(1) : path);
    } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        const message = `cannot read ${withoutKeys(path)} (${code}): check its path and permissions`;
        throw Object.assign(new TypeError(message), { code });
    }
    return decode(bytes, path);
}

export function decode(bytes: Buffer, source: string): string {
    if (["fffe", "feff"].includes(bytes.toString("hex", 0, 2)))
        throw new TypeError(`${source} is UTF-16: save it as UTF-8`);
    return bytes.toString().replace(/^\uFEFF/, "");
}
