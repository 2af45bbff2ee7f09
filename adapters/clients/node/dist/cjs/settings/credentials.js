"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.caOf = caOf;
exports.apiKeyOf = apiKeyOf;
exports.authorityIn = authorityIn;
exports.isKeyForTls = isKeyForTls;
// The API key and the certificate authority.
const text_js_1 = require("./text.js");
const PEM = "-----BEGIN CERTIFICATE-----";
function caOf(ca) {
    if (ca === undefined)
        return () => undefined;
    const isFile = typeof ca === "string" && !ca.includes(PEM);
    return replaceable(() => {
        const text = isFile ? (0, text_js_1.readText)(ca) : (0, text_js_1.decode)(Buffer.from(ca), "ca");
        if (!text.includes(PEM))
            throw new TypeError("ca holds no PEM certificate: a server has it at /ca.crt");
        if (text.match(/-----BEGIN/g)?.length !== text.match(/-----END [\w ]+-----/g)?.length)
            throw new TypeError("ca is truncated: copy it again");
        return text.trim();
    });
}
/** `given` is a key or `@FILE`. `file` is the client.toml that has it, if any. */
function apiKeyOf(given, file) {
    if (!given)
        return () => undefined;
    return replaceable(() => {
        const key = given.startsWith("@") ? (0, text_js_1.bare)((0, text_js_1.readText)(given.slice(1))) : given;
        // A server would ignore other text, and on loopback allow everything.
        if (key === undefined || !/^tnr_\w+$/.test(key))
            throw new TypeError(`the API key${file ? ` of ${file}` : ""} is not one of Tenure's, which look like tnr_…`);
        return key;
    });
}
/** The ID of the certificate authority that a key `tnr_SECRET_AUTHORITY` names. */
function authorityIn(apiKey) {
    return /^tnr_[^_]*_([\da-f]{32})$/i.exec(apiKey ?? "")?.[1]?.toLowerCase();
}
/** Whether a server with TLS has issued the key. */
function isKeyForTls(apiKey) {
    return apiKey?.startsWith("tnr_715c1a55") ?? false;
}
function replaceable(read) {
    let value = read();
    return () => {
        try {
            value = read();
        }
        catch {
            // The file is being replaced: the last value serves meanwhile.
        }
        return value;
    };
}
