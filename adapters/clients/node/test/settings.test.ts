// The variables, the login and the machine's file.
import assert from "node:assert/strict";
import fs, { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { Agent } from "node:http";
import { connect } from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { Client, type ClientOptions } from "tenure";
import { folderOf, mock, problem, recorder, variablesOf } from "./mock.js";

const keyOf = (secret: string, authority: string) => `tnr_${secret.padEnd(32, "0")}_${authority.repeat(32)}`;

/** An account whose home directory has a login, on a machine with a file. Both are empty at first. */
function account(t: TestContext) {
    const home = folderOf(t);
    mkdirSync(join(home, ".config/tenure"), { recursive: true });
    const [login, machine] = [join(home, ".config/tenure/client.toml"), join(home, "machine.toml")];
    for (const file of [login, machine]) writeFileSync(file, "");
    const setVariables = variablesOf(t);
    const client = (variables: NodeJS.ProcessEnv = {}, options: ClientOptions = {}) => {
        setVariables({ HOME: home, XDG_CONFIG_HOME: "relative", TENURE_CLIENT_FILE: machine, ...variables });
        return new Client(options);
    };
    return { home, login, machine, client };
}

/** A server that answers a push with its path and its API key. */
function mirror(t: TestContext) {
    return mock(t, ({ url, headers }) => [200, { item: `${url} ${headers.authorization}` }]);
}

test("the addresses come from the first source that has either kind", (t) => {
    const { login, machine, client } = account(t);
    writeFileSync(machine, 'endpoints = "machine:7601"\nurls = ["https://proxy/tenure"]');
    assert.deepEqual(client().urls, ["https://proxy/tenure"]);
    writeFileSync(login, "\uFEFF# one\r\nendpoints = [ # ]\r\n  'a:7601',\r\n  \"\\u0062:7611\",\r\n]\r\n");
    assert.deepEqual(client().urls, ["https://a:7600/", "https://b:7610/"]);
    assert.deepEqual(client({ XDG_CONFIG_HOME: "/dev/null" }).urls, ["https://proxy/tenure"]);
    assert.deepEqual(client({ TENURE_ENDPOINTS: "c:7601", TENURE_URLS: "" }).urls, ["https://c:7600/"]);
    assert.deepEqual(client({ TENURE_URLS: "c" }, { endpoints: ["d:7601"] }).urls, ["https://d:7600/"]);
});

test("on Windows, the machine's file gets a warning unless it is named", (t) => {
    const { client } = account(t);
    const { platform } = process;
    const warnings: string[] = [];
    const logger = { warn: (text: string) => void warnings.push(text) };
    t.mock.method(fs, "readFileSync", () => Buffer.from(""));
    Object.defineProperty(process, "platform", { value: "win32" });
    t.after(() => Object.defineProperty(process, "platform", { value: platform }));
    client({ TENURE_CLIENT_FILE: "/etc/tenure/client.toml" }, { logger });
    assert.equal(warnings.length, 0);
    client({ TENURE_CLIENT_FILE: "" }, { logger });
    assert.match(warnings.join(), /any user may have created/);
});

test("a key that was issued with TLS switches that on, unless the address has a scheme", (t) => {
    const options = { urls: "127.0.0.1:1,http://127.0.0.1:2", apiKey: keyOf("715c1a55", "a") };
    assert.deepEqual(account(t).client({}, options).urls, ["https://127.0.0.1:1/", "http://127.0.0.1:2/"]);
});

test("a loopback address that a file does not list gets its zone, but not its key", async (t) => {
    const { home, login, client } = account(t);
    const [listed, other] = [await mirror(t), await mock(t, ({ url }) => [200, { item: url }], { ip: "127.0.0.2" })];
    writeFileSync(join(home, ".config/tenure/key"), keyOf("1", "a"));
    writeFileSync(login, `endpoints = "127.0.0.1:${listed.port + 1}"\napi_key = "@key"\nzone = "shop"`);
    const push = (options: ClientOptions) => client({}, { urls: listed.urls, ...options }).push("q", "x");
    assert.equal(await push({}), `/v1/zones/shop/queues/q/items Bearer ${keyOf("1", "a")}`);
    assert.equal(await push({ apiKey: "", zone: "" }), "/v1/queues/q/items undefined");
    assert.match(await push({ apiKey: keyOf("2", "a") }), /zones\/shop/);
    assert.match(await push({ urls: other.urls }), /zones\/shop/);
    assert.equal(other.seen[0]!.headers.authorization, undefined);
    rmSync(join(home, ".config/tenure/key"));
    assert.match(await push({ apiKey: keyOf("2", "a") }), /zones\/shop/);
    assert.throws(() => client(), /cannot read .*tenure\/key \(ENOENT\)/);
});

test("a file whose key names another authority counts only if it lists the address, else its zone gets a warning", async (t) => {
    const { machine, client } = account(t);
    const { urls } = await mirror(t);
    writeFileSync(machine, `urls = "${urls}"\napi_key = "${keyOf("1", "a")}"\nzone = "shop"`);
    const apiKey = keyOf("2", "b");
    const logger = recorder();
    assert.equal(
        await client({}, { urls, apiKey, logger }).push("q", "x"),
        `/v1/zones/shop/queues/q/items Bearer ${apiKey}`,
    );
    assert(!client({}, { apiKey, zone: "ci", logger }).urls.includes(`http://${urls}/`));
    assert.equal(logger.warnings.length, 0);
    client({}, { urls: "other.example", apiKey, logger });
    assert.match(logger.warnings.join(), /machine.toml is skipped.*its zone shop does not apply/);
});

test("a key from a file goes without TLS only to an address of that file", async (t) => {
    const { login, machine, client } = account(t);
    const { urls } = await mirror(t);
    writeFileSync(login, `api_key = "${keyOf("1", "a")}"`);
    writeFileSync(machine, `urls = "${urls}"`);
    assert.equal(await client().push("q", "x"), "/v1/queues/q/items undefined");
});

test("a broken file is named with its line, and without its secret", (t) => {
    const { login, machine, client } = account(t);
    const key = keyOf("5ec2e7", "a");
    const isNamed = (text: string | Buffer, message: RegExp) => {
        writeFileSync(login, text);
        const check = (error: Error) => error.message.includes(login) && !error.stack!.includes("5ec2e7");
        assert.throws(() => client(), { name: "TypeError", message });
        assert.throws(() => client(), check);
    };
    for (const line of [key, `api_key = ${key}`, `api_key = "${key}`, `api_key = "${key}" x`, 'zone = "b"', "[table"])
        isNamed(`zone = "a"\n${line}\n`, /line 2: /);
    for (const value of ['["a" "b"]', '["a",,]', '["a"', '"\\x"', '"\\U00110000"', '"""a"""', "7601", "trueish"])
        isNamed(`urls = ${value}`, /line 1: /);
    isNamed(`endpoints = "${key}"`, /not the address/);
    isNamed(`api_key = ["${key}"]`, /api_key must be text/);
    isNamed(`api_key = "x${key}"`, /not one of Tenure's/);
    isNamed(`discovery = "${key}"`, /discovery must be true or false/);
    isNamed(Buffer.from('\uFEFFzone = "a"', "utf16le"), /UTF-16/);
    for (const text of ['[default]\nzone = "a"', 'default.zone = "a"', 'zone.name = "a"', "[zone]"])
        isNamed(text, /zone.* is a table, or in one/);
    isNamed("urls = [7600]", /urls must be text/);
    isNamed('discovery = ["on"]', /discovery must be true or false/);
    rmSync(login);
    assert.throws(() => client({ TENURE_CLIENT_FILE: `${machine}.gone` }), /machine.toml.gone/);
    assert.throws(() => client({ TENURE_DISCOVERY: "perhaps" }), /TENURE_DISCOVERY/);
});

test("a file that cannot be read is an error, unless the addresses and the zone are given", (t) => {
    const { login, client } = account(t);
    rmSync(login);
    mkdirSync(login); // which even root cannot read
    for (const variables of [{}, { XDG_CONFIG_HOME: "/dev/null", TENURE_CLIENT_FILE: login }]) {
        for (const options of [{ urls: "a" }, { zone: "shop" }])
            assert.throws(() => client(variables, options), /cannot read .*client.toml/);
        client(variables, { urls: "a", zone: "shop" });
    }
    assert.throws(() => client({ TENURE_CLIENT_FILE: `${login}/gone` }, { urls: "a", zone: "shop" }), /gone/);
});

test("a home directory that the process may not enter gets a warning", (t) => {
    const { home, login, client } = account(t);
    const logger = recorder();
    for (const name of ["readFileSync", "statSync"] as const) {
        const original = fs[name] as (path: string) => unknown;
        t.mock.method(fs, name, (path: string) => {
            if (path.startsWith(home)) throw Object.assign(new Error(), { code: "EACCES" });
            return original(path);
        });
    }
    client({ TENURE_CLIENT_FILE: "/dev/null" }, { logger });
    assert(logger.warnings.join().startsWith(`${login} is skipped`));
});

test("only a server with --dev at a loopback address that the file does not list may lack its zone", async (t) => {
    const { machine, client } = account(t);
    const list = { version: "1", group: "g", addresses: [], dev: true };
    const { urls } = await mock(t, ({ url, response }) => {
        response.setHeader("tenure-members", JSON.stringify(list));
        return url.includes("/zones/") ? problem(404, "unknown-zone") : [200, { item: url }];
    });
    const isRefused = (result: Promise<unknown>) => assert.rejects(result, { code: "unknown-zone" });
    const logger = recorder();
    writeFileSync(machine, 'zone = "shop"');
    const own = client({}, { urls, logger });
    await isRefused(own.request("GET", "/v1/zones/other/locks"));
    for (const path of await Promise.all([own.push("q", "x"), own.push("q", "x")]))
        assert.equal(path, "/v1/queues/q/items");
    assert.equal(logger.warnings.length, 1);
    assert.match(logger.warnings[0]!, /lacks the zone shop of .*machine.toml/);
    await isRefused(client({ TENURE_ZONE: "shop" }, { urls }).push("q", "x"));
    writeFileSync(machine, 'zone = "shop"\nurls = "127.0.0.2:1"');
    await isRefused(client({}, { urls: [urls, "127.0.0.2:1"] }).push("q", "x"));
    list.dev = false;
    await isRefused(client({}, { urls }).push("q", "x"));
});

test("an empty zone counts as absent, with a warning", async (t) => {
    const { login, machine, client } = account(t);
    const { urls } = await mirror(t);
    const logger = recorder();
    writeFileSync(login, 'zone = ""');
    writeFileSync(machine, 'zone = "shop"');
    assert.match(await client({ TENURE_ZONE: " " }, { urls, logger }).push("q", "x"), /zones\/shop/);
    assert.match(logger.warnings.join(), /client.toml: the zone is empty/);
});

test("discovery has several spellings", (t) => {
    const { machine, client } = account(t);
    for (const value of ["true", '"Yes"', '"no"', '"OFF"', '"1"', "1", "0"]) {
        writeFileSync(machine, `discovery = ${value}`);
        assert.doesNotThrow(() => client());
    }
});

test("an unknown setting gets a warning", (t) => {
    const { machine, client } = account(t);
    const logger = recorder();
    writeFileSync(machine, 'endpoint = "a"\nport = 7_600\nlist = [1.5, [true]]\na.b = false\n[table]');
    client({}, { logger });
    assert.match(logger.warnings.join(), /machine.toml: the setting endpoint is unknown/);
    assert.equal(logger.warnings.length, 5);
});

test("a client without addresses warns once, unless its server runs with --dev", async (t) => {
    const { client } = account(t);
    const list = { version: "1", group: "g", addresses: [] };
    const { port } = await mock(t, ({ url, headers, response }) => {
        if (url.startsWith("/v1/") && headers["tenure-members"] === "0")
            response.setHeader("tenure-members", JSON.stringify(list));
        return [200, { item: "1" }];
    });
    // The developer may have a real server at the default addresses.
    t.mock.method(Agent.prototype, "createConnection", () => connect(port, "127.0.0.1"));
    const warnings = async (options: ClientOptions = {}) => {
        const logger = recorder();
        await using own = client({}, { logger, ...options });
        await own.request("GET", "/readyz");
        for (let count = 0; count < 2; count += 1) await own.push("q", "x");
        return logger.warnings.join("\n");
    };
    assert.match(await warnings(), /^no cluster is configured.*TENURE_ENDPOINTS.*client.toml$/);
    assert.equal(await warnings({ urls: `127.0.0.1:${port}` }), "");
    Object.assign(list, { dev: true });
    assert.equal(await warnings({ discovery: false }), "");
});

test("an empty zone says which zone it sets aside", (t) => {
    const warnings: string[] = [];
    const logger = { warn: (text: string) => warnings.push(text) };
    account(t).client({ TENURE_ZONE: "shop" }, { urls: "a", zone: "", logger });
    assert.match(warnings.join(), /zone default, not shop/);
});
