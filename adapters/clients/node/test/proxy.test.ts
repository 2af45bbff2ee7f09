// The setting `proxy`. The conformance suite has the cases with a real proxy.
import assert from "node:assert/strict";
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { test } from "node:test";
import { Client } from "tenure";
import { NO_FILES, mock } from "./mock.js";

const internal = (path: string) => import(new URL(path, import.meta.resolve("tenure")).href);
const { settingsOf } = (await internal("settings/settings.js")) as {
    settingsOf: (options: object, env: object) => { urls: URL[]; proxyFor: (url?: URL) => { url: URL } | undefined };
};

function proxyFor(endpoints: string, proxy: string | undefined, variables: object): string | undefined {
    const { urls, proxyFor } = settingsOf({ endpoints, proxy }, { ...NO_FILES, ...variables });
    return proxyFor(urls[0])?.url.host;
}

test("the first source counts, and other text is refused", () => {
    assert.equal(proxyFor("a", "http://[::1]", { TENURE_PROXY: "p:1" }), "[::1]");
    assert.equal(proxyFor("a", " None ", { TENURE_PROXY: "p:1" }), undefined);
    assert.equal(proxyFor("a", "env", { https_proxy: "p:1", HTTPS_PROXY: "p:2" }), "p:1");
    assert.equal(proxyFor("a", "env", {}), undefined);
    assert.equal(proxyFor("a", undefined, { HTTPS_PROXY: "socks5://p" }), undefined);
    for (const text of ["off", "p:0", "p:65536", "http://p/proxy.pac", "http://"])
        assert.throws(() => proxyFor("a", text, {}), /not the URL/);
});

test("NO_PROXY takes networks and ports", () => {
    for (const [no_proxy, ...endpoints] of [
        ["10.0.0.0/8", "10.1.2.3", "11.0.0.1"],
        ["10.0.0.1:7601", "10.0.0.1:7601", "10.0.0.1:7611"],
        ["fd00::/8,10.0.0.0/99", "[fd00::2]", "10.0.0.1"],
        ["[fd00::2]:443", "[fd00::2]:443", "[fd00::2]"],
        ["0.1,a.test", "A.test.", "10.0.0.1"],
        ["*:443", "https://a", "a"],
    ]) {
        const chosen = endpoints.map((each) => proxyFor(each, "env", { HTTPS_PROXY: "p:1", no_proxy }));
        assert.deepEqual(chosen, [undefined, "p:1"], no_proxy);
    }
});

test("a proxy gets the decoded password, and a silent one does not keep the connection", async (t) => {
    const { urls, server } = await mock(t, () => {});
    const client = new Client({ urls: "https://[::1]", proxy: `ann:sesame%2F@ü:%ff%@${urls}` });
    const pushed = assert.rejects(client.push("q", "x"), { code: "closed" });
    const [{ url, headers }, socket] = (await once(server, "connect")) as [IncomingMessage, Socket];
    t.after(() => socket.destroy());
    const credentials = Buffer.from("ann:sesame/@\xc3\xbc:\xff%", "latin1").toString("base64");
    assert.deepEqual([url, headers["proxy-authorization"]], ["[::1]:443", `Basic ${credentials}`]);
    await Promise.all([once(socket.resume(), "end"), client.close(), pushed]);
});
