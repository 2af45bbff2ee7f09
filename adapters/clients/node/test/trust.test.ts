// Which certificates get the API key. These tests need `openssl`.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash, generateKeyPairSync } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { Server, ServerOptions } from "node:https";
import type { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, after, test } from "node:test";
import { Client } from "tenure";
import { GRANT, mock, runProgram, variablesOf } from "./mock.js";

const folder = mkdtempSync(join(tmpdir(), "tenure-"));
after(() => rmSync(folder, { recursive: true }));
let files = 0;

function fileOf(text: string): string {
    const file = join(folder, String(files++));
    writeFileSync(file, text);
    return file;
}

function newPair() {
    const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    const id = createHash("sha256").update(publicKey.export({ type: "spki", format: "der" }));
    return { key: String(privateKey.export({ type: "pkcs8", format: "pem" })), id: id.digest("hex").slice(0, 32) };
}

interface Certificate {
    key: string;
    id: string;
    pem: string;
}

function issue(name: string, extensions: string[], issuer?: Certificate, pair = newPair()): Certificate {
    const words = ["req", "-config", "/dev/null", "-x509", "-key", fileOf(pair.key), "-subj", `/CN=${name}`];
    if (issuer) words.push("-CA", fileOf(issuer.pem), "-CAkey", fileOf(issuer.key));
    const out = fileOf("");
    execFileSync("openssl", [...words, ...extensions.flatMap((each) => ["-addext", each]), "-out", out]);
    return { ...pair, pem: readFileSync(out, "utf8") };
}

// Without identifiers of keys, a chain is put together by names alone.
const UNMARKED = ["subjectKeyIdentifier=none", "authorityKeyIdentifier=none"];
const AUTHORITY = ["basicConstraints=CA:TRUE", ...UNMARKED];
const leafOf = (issuer: Certificate, name = "DNS:tenure.internal", usage = "serverAuth") =>
    issue("leaf", [`subjectAltName=${name}`, `extendedKeyUsage=${usage}`, ...UNMARKED], issuer);
const apiKeyOf = ({ id }: Certificate) => `tnr_715c1a55${"0".repeat(24)}_${id}`;

const ours = issue("ours", AUTHORITY);
const theirs = issue("theirs", AUTHORITY);

function serve(t: TestContext, ...chain: Certificate[]) {
    const tls = { key: chain[0]!.key, cert: chain.map(({ pem }) => pem).join("") };
    return mock(t, ({ headers }) => [200, { item: headers.authorization }], { tls });
}

test("the authority of the key is enough, and later connections try it first", async (t) => {
    const { urls, server, seen } = await serve(t, leafOf(ours), ours);
    let connections = 0;
    server.on("connection", () => (connections += 1));
    for (let count = 0; count < 3; count += 1) {
        await using client = new Client({ urls, apiKey: apiKeyOf(ours) });
        assert.equal(await client.push("q", "x"), `Bearer ${apiKeyOf(ours)}`);
    }
    assert.deepEqual([connections, seen[0]!.headers.host], [4, urls]);
});

test("the authority of the key is tried first also after a request without an answer", async (t) => {
    const cancel = new AbortController();
    const { key, pem } = leafOf(ours);
    const { urls, server } = await mock(t, (_, count) => (count === 1 ? cancel.abort() : [200, {}]), {
        tls: { key, cert: pem + ours.pem },
    });
    const client = new Client({ urls, apiKey: apiKeyOf(ours) });
    await assert.rejects(client.push("q", "x", { signal: cancel.signal }), { name: "AbortError" });
    let connections = 0;
    server.on("connection", () => (connections += 1));
    await client.push("q", "x");
    assert.equal(connections, 1);
});

test("a proxy that refuses the cluster's name can take the address of a server", async (t) => {
    const [own, proxy] = [leafOf(ours), leafOf(theirs, "IP:127.0.0.1")];
    let isProxy = false;
    const tls: ServerOptions = {
        key: own.key,
        cert: own.pem + ours.pem,
        SNICallback: (_, choose) => choose(isProxy ? new Error("unknown name") : null),
    };
    const { urls, server } = await mock(
        t,
        ({ response }) => {
            isProxy = true;
            (server as Server).setSecureContext({ key: proxy.key, cert: proxy.pem });
            response.setHeader("connection", "close");
            return [200, { item: "1" }];
        },
        { tls },
    );
    variablesOf(t)({ NODE_EXTRA_CA_CERTS: fileOf(theirs.pem) });
    const program = `
    const client = new tenure.Client({ urls: "${urls}", apiKey: "${apiKeyOf(ours)}", patience: "20s" });
    console.log(await client.push("q", "x"), await client.push("q", "x"));`;
    assert.equal(await runProgram(program), "1 1\n");
});

test("a broken handshake does not make a server untrusted", async (t) => {
    const { urls, server } = await serve(t, leafOf(ours), ours);
    const push = async () => {
        await using client = new Client({ urls, apiKey: apiKeyOf(ours) });
        await client.push("q", "x");
    };
    await push();
    server.prependOnceListener("connection", (socket: Socket) => socket.end());
    await push();
});

test("during a rotation a key may name either authority", async (t) => {
    const next = issue("next", AUTHORITY, ours);
    const { urls } = await serve(t, leafOf(next), next, ours);
    for (const apiKey of [apiKeyOf(ours), apiKeyOf(next)])
        assert.equal(await new Client({ urls, apiKey }).push("q", "x"), `Bearer ${apiKey}`);
});

test("a chain that does not prove the authority gets no request", async (t) => {
    const user = issue("user", ["basicConstraints=CA:FALSE", ...UNMARKED], ours);
    const chains = [
        [leafOf(theirs), theirs],
        [leafOf(ours)],
        [leafOf(issue("ours", AUTHORITY)), ours],
        [leafOf(user), user, ours],
        [leafOf(ours, "DNS:root.tenure.internal"), ours],
        [leafOf(ours, "DNS:tenure.internal", "clientAuth"), ours],
    ];
    for (const chain of chains) {
        const { urls, seen } = await serve(t, ...chain);
        await assert.rejects(new Client({ urls, apiKey: apiKeyOf(ours) }).push("q", "x"), /API key's cluster/);
        assert.deepEqual(seen, []);
    }
});

test("a replaced key does not use the connections of the old one", async (t) => {
    const { urls, seen } = await serve(t, leafOf(ours), ours);
    const file = fileOf(apiKeyOf(ours));
    const client = new Client({ urls, apiKey: `@${file}` });
    await client.push("q", "x");
    writeFileSync(file, apiKeyOf(theirs));
    await assert.rejects(client.push("q", "x"), /not trusted/);
    assert.equal(seen.length, 1);
});

test("with `ca` only that counts, and a certificate for another host is not blamed on it", async (t) => {
    const { urls } = await serve(t, leafOf(ours), ours);
    const push = ({ pem }: Certificate) => new Client({ urls, apiKey: apiKeyOf(ours), ca: pem }).push("q", "x");
    await assert.rejects(push(theirs), /not trusted.*TENURE_CA/);
    await assert.rejects(push(ours), /use a host that it names/);
});

test("the system's authorities get a key from a file only at an address of that file", async (t) => {
    const { urls, seen } = await serve(t, leafOf(theirs, "IP:127.0.0.1"));
    const apiKey = apiKeyOf(ours);
    const login = join(folder, "tenure/client.toml");
    mkdirSync(join(folder, "tenure"));
    const system = { NODE_EXTRA_CA_CERTS: fileOf(theirs.pem), TENURE_CLIENT_FILE: fileOf(`urls = "${urls}"`) };
    variablesOf(t)({ ...system, XDG_CONFIG_HOME: folder });
    const program = `console.log(await new tenure.Client().push("q", "x").catch((error) => error.code));`;
    writeFileSync(login, `api_key = "${apiKey}"`);
    assert.deepEqual([await runProgram(program), seen], ["unavailable\n", []]);
    writeFileSync(login, `api_key = "${apiKey}"\nurls = "${urls}"`);
    assert.equal(await runProgram(program), `Bearer ${apiKey}\n`);
});

test("a crowd does not take the connection of renewals", async (t) => {
    const { key, pem } = leafOf(ours, "IP:127.0.0.1");
    const ports = { renewals: new Set<unknown>(), others: new Set<unknown>() };
    const { urls } = await mock(
        t,
        ({ method, url, response }) => {
            ports[method === "PATCH" ? "renewals" : "others"].add(response.socket?.remotePort);
            return url.includes("/crowd/") ? undefined : GRANT;
        },
        { tls: { key, cert: pem } },
    );
    await using client = new Client({ urls: `https://${urls}`, ca: ours.pem });
    const lock = await client.lock("a", { renew: false });
    for (let count = 0; count < 20; count += 1) client.push("crowd", "x").catch(() => {});
    await lock.renew();
    await client.push("q", "x");
    assert(![...ports.renewals].some((port) => ports.others.has(port)));
});

/** Pushes in a program that begins with `setup`: to a server of the key's cluster, and to a foreign one. */
async function pushAfter(t: TestContext, setup: string, names?: string): Promise<string> {
    const own = await serve(t, leafOf(ours, names), ours);
    const foreign = await serve(t, leafOf(theirs, names), theirs);
    const said = await runProgram(`${setup}
    const apiKey = "${apiKeyOf(ours)}";
    for (const urls of ["${own.urls}", "${foreign.urls}"])
        console.log(await new tenure.Client({ urls, apiKey }).push("q", "x").catch((error) => error.message));`);
    assert.deepEqual(foreign.seen, []);
    return said;
}

// nock 14 is here for its interceptor, which msw 2 uses too. It connects only when it has seen a request.
test("requests pass an HTTP mock, and only to a checked server", async (t) => {
    const { urls } = await mock(t, () => [200, { item: "plain" }]);
    const setup = `import "nock-14";
    console.log(await new tenure.Client({ urls: "http://${urls}", apiKey: "" }).push("q", "x"));`;
    assert.match(await pushAfter(t, setup), /^plain\nBearer tnr_.*\n.*not from the API key's cluster/);
});

// The interceptor of nock 15 and msw 3 hides the server's certificate.
test("requests pass an HTTP mock that hides certificates only with TENURE_CA", async (t) => {
    assert.match(await pushAfter(t, `import "nock";`), /^(.*cannot check.*TENURE_CA.*\n){2}$/);
    const setup = `import "nock";
    process.env.TENURE_CA = ${JSON.stringify(ours.pem)};`;
    assert.match(await pushAfter(t, setup, "IP:127.0.0.1"), /^Bearer tnr_.*\n.*certificate is not trusted/);
});

test("what copies the agent's options but skips its check sends no key, and the error names the cure", async (t) => {
    const setup = `import https from "node:https";
    const { request } = https;
    https.request = (options) => request({ ...options, agent: new https.Agent(options.agent.options) });`;
    assert.match(await pushAfter(t, setup), /^(.*cannot check.*TENURE_CA.*\n){2}$/);
});

test("a runtime that only imitates sockets, as Bun 1.3 does, sends no key", async (t) => {
    const setup = `import https from "node:https";
    import { Duplex } from "node:stream";
    import { connect } from "node:tls";
    const { request } = https;
    function createConnection({ host, port }) {
        const socket = connect({ host, port, rejectUnauthorized: false }).unref();
        return Duplex.from({ readable: socket, writable: socket });
    }
    https.request = (options) => request(options.authority ? { ...options, agent: undefined, createConnection } : options);`;
    assert.match(await pushAfter(t, setup), /^(.*cannot check.*TENURE_CA.*\n){2}$/);
});

test("an agent that replaces the client's own and checks nothing gets no key", async (t) => {
    const setup = `import https from "node:https";
    const { request } = https;
    const agent = new https.Agent({ rejectUnauthorized: false });
    https.request = (options) => request(options.authority ? { ...options, agent } : options);`;
    assert.match(await pushAfter(t, setup), /^(.*cannot check.*TENURE_CA.*\n){2}$/);
});
