import { readFileSync } from "node:fs";
import { homedir } from "node:os";
export function bare(text) {
    return text?.trim().replace(/^(["'])(.*)\1$/s, "$2") || undefined;
}
export function withoutKeys(text) {
    return text.replace(/tnr_\w+/g, "tnr_…");
}
export function readText(path) {
    let bytes;
    try {
        bytes = readFileSync(path.startsWith("~/") ? homedir() + path.slice(1) : path);
    }
    catch (error) {
        const { code } = error;
        const message = `cannot read ${withoutKeys(path)} (${code}): check its path and permissions`;
        throw Object.assign(new TypeError(message), { code });
    }
    return decode(bytes, path);
}
export function decode(bytes, source) {
    if (["fffe", "feff"].includes(bytes.toString("hex", 0, 2)))
        throw new TypeError(`${source} is UTF-16: save it as UTF-8`);
    return bytes.toString().replace(/^\uFEFF/, "");
}
