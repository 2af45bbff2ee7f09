// A cluster that is set up by docs/operate/sign-in.md. In LAYOUT, `direct` is one server with a public client.
// `proxy` has nginx at port 443 and a client secret. With `group`, that nginx leads only to a second group.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, openSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { Agent, request } from "node:https";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { json } from "node:stream/consumers";
import { createSecureContext } from "node:tls";
import { promisify } from "node:util";
import { until } from "../servers.mjs";
import { CLIENT_SECRET, GITHUB, GITLAB, Provider, SigningKey } from "./issuers.mjs";

const PORT = Number(process.env.TENURE_UI_PORT ?? 20_000 + (process.pid % 1200) * 10);
const LAYOUT = process.env.LAYOUT ?? "direct";
/** The provider allows no https://127.0.0.1 beside the address of `tenure login`. */
const HOST = "127.0.0.2";
// Only for the tests' own requests: no program inherits it.
process.env.NODE_TLS_REJECT_UNAUTHORIZED = "0";

/** @type {(heading: string, language: string, page?: string) => string} */
export const example = (heading, language, page = "sign-in") =>
  readFileSync(`docs/operate/${page}.md`, "utf8").split(`## ${heading}\n`)[1].split(`\`\`\`${language}\n`)[1].split("```")[0];

export class Site {
  url = LAYOUT === "direct" ? `https://${HOST}:${PORT}` : `https://${HOST}`;
  nativeAddress = `${HOST}:${PORT + 1}`;
  jobKey = new SigningKey();
  #folder = mkdtempSync(join(tmpdir(), "tenure-sign-in-"));
  #children = [];
  #agent;
  #issuers;

  path = (name) => join(this.#folder, name);
  read = (name) => readFileSync(this.path(name), "utf8");
  write = (name, text) => writeFileSync(this.path(name), text, { mode: 0o700 });

  /** @param {(tls: object) => Promise<string[]>} startIssuers Starts further providers that take the client secret, and returns their URLs. */
  async start(startIssuers = async () => []) {
    symlinkSync(resolve(process.env.TENURE), this.path("tenure"));
    const issue = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
    await this.shell(`mkdir tls; ${issue} -subj /CN=company -keyout ca.key -out company-ca.crt
      ${issue} -subj /CN=site -CA company-ca.crt -CAkey ca.key -keyout tls/tls.key -out tls/tls.crt \
        -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1,IP:${HOST},DNS:tokens.invalid,DNS:tenure.internal`);
    this.tls = { key: this.read("tls/tls.key"), cert: this.read("tls/tls.crt") };
    this.#agent = new Agent({ keepAlive: true, timeout: 4000, secureContext: createSecureContext({ ca: this.read("company-ca.crt") }) });
    this.provider = await new Provider().start({ tls: this.tls, dashboard: `${this.url}/ui`, hasSecret: LAYOUT !== "direct" });
    this.#issuers = await startIssuers(this.tls);
    this.write("client-secret", `${CLIENT_SECRET}\n`);
    this.write("jobs.json", JSON.stringify(this.jobKey.jwks("publicKey")));
    this.pid = this.#serve("home", PORT, "").pid;
    await this.#answers(PORT);
    await this.admin(`tenure zone shop ${LAYOUT === "group" ? await this.#addGroup() : "locks=none"}`);
    if (LAYOUT === "group") await this.#answers(PORT + 3).then(() => this.shell("tenure config set tunnel=on --root perth.toml", { TENURE_ENDPOINTS: "" }));
    if (LAYOUT !== "direct") await this.startProxy("", 443);
    return this;
  }

  /** The variables of a new machine that trusts the company's CA. */
  machine() {
    const ca = this.path("company-ca.crt");
    const system = { PATH: `${this.#folder}:${process.env.PATH}`, HOME: mkdtempSync(this.path("user-")), SSL_CERT_FILE: ca, NODE_EXTRA_CA_CERTS: ca };
    return { ...system, TENURE_CLIENT_FILE: "/dev/null", TENURE_ENDPOINTS: this.url, TENURE_ZONE: "shop", TENURE_DISCOVERY: "false" };
  }

  /** @type {(script: string, variables?: object) => import("node:child_process").PromiseWithChild<{ stdout: string, stderr: string }>} */
  shell(script, variables) {
    const running = promisify(execFile)("sh", ["-ec", this.localize(script)], { cwd: this.#folder, env: { ...this.machine(), ...variables } });
    running.child.stdin.end();
    this.#children.push(running.child);
    return running;
  }

  /** @param {string} script */
  async admin(script) {
    return (await this.shell(`tenure() { command tenure "$@" --root home.toml; }\n${script}`, { TENURE_ENDPOINTS: this.nativeAddress })).stdout.trim();
  }

  /** Changes users, and waits until the clients' group knows of it. @param {string} script */
  async configure(script) {
    const key = (await this.admin(`${script}\ntenure user add admin-${this.#children.length} --admin`)).split("\n").at(-1);
    await until(async () => (await this.get("me", key)).rights?.length);
    this.adminKey = key;
  }

  /** @param {string} text */
  localize = (text) => text.replaceAll("https://locks.example", this.url).replaceAll("https://login.example", this.provider?.url);

  /** @param {string} path */
  get = (path, key = this.adminKey) => this.#send(path, { headers: { authorization: `Bearer ${key}` } });

  /** @param {string} name */
  lock = (name) => this.get(`zones/shop/locks/${name}`);

  /** @param {Record<string, string>} form */
  login = (form) => this.#send("login", { method: "POST", headers: { "content-type": "application/json" } }, JSON.stringify(form));

  /** `fetch` is too slow for a flood. */
  async #send(path, options, body) {
    const [answer] = await once(request(`${this.url}/v1/${path}`, { agent: this.#agent, ...options }).end(body), "response");
    return { ...(await json(answer)), status: answer.statusCode };
  }

  /** Starts the manual's nginx, and returns its URL. @param {string} additions to its server */
  async startProxy(additions, port = PORT + 6) {
    const upstream = `${HOST}:${LAYOUT === "group" ? PORT + 3 : PORT}`;
    this.write("tenure-ca.crt", (await (await fetch(`https://${upstream}/ca.crt`)).text()) + this.read("company-ca.crt"));
    this.write("locks.pem", this.tls.cert + this.tls.key);
    const site = example("Behind a proxy", "nginx", "load-balancers").replace(/10\.0\.0\.\d:7600/g, upstream).replace("443", `${HOST}:${port}`)
      .replace("location / {", (start) => additions + start).replaceAll("/etc/nginx", this.#folder);
    const folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`).join(" ");
    this.write(`${port}.conf`, `daemon off; master_process off; user root; pid ${port}.pid; events {} http { access_log off; ${folders} ${site} }`);
    this.#spawn(process.env.NGINX_PROGRAM, ["-p", this.#folder, "-e", `${port}.log`, "-c", `${port}.conf`]);
    await this.#answers(port);
    return `https://${HOST}:${port}`;
  }

  async assertNoSecretsRecorded() {
    const records = this.read("log") + JSON.stringify((await this.get("zones/shop/history?from=1h&limit=1000")).events ?? assert.fail("no history"));
    assert.deepEqual(records.match(/.*(tnr_\w{20}|eyJ[\w-]{20}).*/g), null);
    assert.deepEqual(this.provider.secrets.filter((secret) => records.includes(secret)), []);
  }

  async stop() {
    await Promise.all(this.#children.filter((child) => child.kill("SIGKILL")).map((child) => once(child, "exit")));
    rmSync(this.#folder, { recursive: true });
  }

  #spawn(program, words) {
    const log = openSync(this.path("log"), "a");
    this.#children.push(spawn(program, words, { cwd: this.#folder, env: { TENURE_LOG: "debug,h2=info" }, stdio: ["ignore", log, log] }));
    return this.#children.at(-1);
  }

  #serve(name, port, joining) {
    const people = this.localize(example("Server settings", "toml"));
    const issuers = [GITHUB, GITLAB].map(({ iss }) => `[[issuer]]\nurl = "${iss}"\njwks_file = "jobs.json"`);
    issuers.push(...this.#issuers.map((url) => people.replace(this.provider.url, url)));
    const own = LAYOUT === "direct" ? ['tls = "tls"', people.replace(/client_secret_file.*/, "")] : [people];
    this.write(`${name}.toml`, [`data = "${name}"`, `listen = "${HOST}:${port}"`, "require_keys = true", ...own, ...issuers, joining].join("\n"));
    return this.#spawn(this.path("tenure"), ["serve", "--config", `${name}.toml`, ...(joining ? [] : ["--bootstrap"])]);
  }

  /** Returns the setting of a zone there. */
  async #addGroup() {
    this.write("invitation", (await this.admin("tenure group invite perth --count 1")).match(/tnr_\w+/)[0]);
    this.#serve("perth", PORT + 3, `[join]\naddresses = ["${HOST}:${PORT}"]\ntoken_file = "invitation"`);
    await until(async () => (await this.admin("tenure group ls")).includes("waiting"));
    return "group=perth";
  }

  #answers(port) {
    return until(() => fetch(`https://${HOST}:${port}/readyz`).then(({ status }) => [200, 401].includes(status), () => false))
      .catch(() => assert.fail(`nothing answers at ${port}: ${this.read("log")}`));
  }
}
