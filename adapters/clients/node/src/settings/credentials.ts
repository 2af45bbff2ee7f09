// The API key and the certificate authority.
import { bare, decode, readText } from "./text.js";

const PEM = "-----BEGIN CERTIFICATE-----";

/** Reads a setting for each request, so that an operator can replace its file while locks are held. */
export type Replaceable = () => string | undefined;

export function caOf(ca: string | Uint8Array | undefined): Replaceable {
    if (ca === undefined) return () => undefined;
    const isFile = typeof ca === "string" && !ca.includes(PEM);
    return replaceable(() => {
        const text = isFile ? readText(ca) : decode(Buffer.from(ca), "ca");
        if (!text.includes(PEM)) throw new TypeError("ca holds no PEM certificate: a server has it at /ca.crt");
        if (text.match(/-----BEGIN/g)?.length !== text.match(/-----END [\w ]+-----/g)?.length)
            throw new TypeError("ca is truncated: copy it again");
        return text.trim();
    });
}

/** `given` is a key or `@FILE`. `file` is the client.toml that has it, if any. */
export function apiKeyOf(given: string | undefined, file?: string): Replaceable {
    if (!given) return () => undefined;
    return replaceable(() => {
        const key = given.startsWith("@") ? bare(readText(given.slice(1))) : given;
        // A server would ignore other text, and on loopback allow everything.
        if (key === undefined || !/^tnr_\w+$/.test(key))
            throw new TypeError(
                `the API key${file ? ` of ${file}` : ""} is not one of Tenure's, which look like tnr_…`,
            );
        return key;
    });
}

/** The ID of the certificate authority that a key `tnr_SECRET_AUTHORITY` names. */
export function authorityIn(apiKey: string | undefined): string | undefined {
    return /^tnr_[^_]*_([\da-f]{32})$/i.exec(apiKey ?? "")?.[1]?.toLowerCase();
}

/** Whether a server with TLS has issued the key. */
export function isKeyForTls(apiKey: string | undefined): boolean {
    return apiKey?.startsWith("tnr_715c1a55") ?? false;
}

function replaceable(read: () => string): Replaceable {
    let value = read();
    return () => {
        try {
            value = read();
        } catch {
            // The file is being replaced: the last value serves meanwhile.
        }
        return value;
    };
}
