import { bare, decode, readText } from "./text.js";
const PEM = "-----BEGIN CERTIFICATE-----";
export function caOf(ca) {
    if (ca === undefined)
        return () => undefined;
    const isFile = typeof ca === "string" && !ca.includes(PEM);
    return replaceable(() => {
        const text = isFile ? readText(ca) : decode(Buffer.from(ca), "ca");
        if (!text.includes(PEM))
            throw new TypeError("ca holds no PEM certificate: a server has it at /ca.crt");
        if (text.match(/-----BEGIN/g)?.length !== text.match(/-----END [\w ]+-----/g)?.length)
            throw new TypeError("ca is truncated: copy it again");
        return text.trim();
    });
}
export function apiKeyOf(given, file) {
    if (!given)
        return () => undefined;
    return replaceable(() => {
        const key = given.startsWith("@") ? bare(readText(given.slice(1))) : given;
        if (key === undefined || !/^tnr_\w+$/.test(key))
            throw new TypeError(`the API key${file ? ` of ${file}` : ""} is not one of Tenure's, which look like tnr_…`);
        return key;
    });
}
export function authorityIn(apiKey) {
    return /^tnr_[^_]*_([\da-f]{32})$/i.exec(apiKey ?? "")?.[1]?.toLowerCase();
}
export function isKeyForTls(apiKey) {
    return apiKey?.startsWith("tnr_715c1a55") ?? false;
}
function replaceable(read) {
    let value = read();
    return () => {
        try {
            value = read();
        }
        catch {
        }
        return value;
    };
}
