"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.bare = bare;
exports.withoutKeys = withoutKeys;
exports.readText = readText;
exports.decode = decode;
// Reads text as people type and save it.
const node_fs_1 = require("node:fs");
const node_os_1 = require("node:os");
/** The text without the spaces, byte order mark and quotes around it, unless nothing is left. */
function bare(text) {
    return text?.trim().replace(/^(["'])(.*)\1$/s, "$2") || undefined;
}
/** Text for a message. An API key may have been pasted in the wrong place. */
function withoutKeys(text) {
    return text.replace(/tnr_\w+/g, "tnr_…");
}
/** Reads a file, whose path may begin with `~/` for the home directory. An error has the system's `code`. */
function readText(path) {
    let bytes;
    try {
        bytes = (0, node_fs_1.readFileSync)(path.startsWith("~/") ? (0, node_os_1.homedir)() + path.slice(1) : path);
    }
    catch (error) {
        const { code } = error;
        const message = `cannot read ${withoutKeys(path)} (${code}): check its path and permissions`;
        throw Object.assign(new TypeError(message), { code });
    }
    return decode(bytes, path);
}
function decode(bytes, source) {
    if (["fffe", "feff"].includes(bytes.toString("hex", 0, 2)))
        throw new TypeError(`${source} is UTF-16: save it as UTF-8`);
    return bytes.toString().replace(/^\uFEFF/, "");
}
