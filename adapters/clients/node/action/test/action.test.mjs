// Runs the action against a server with TLS, as a user who may only lock deploy/*.
// ACTION_SERVER has the server's endpoint, and ACTION_ADMIN_KEY the API key of an admin.
// On Windows, ACTION_CTRL_C names a program that sends Ctrl-C to a process.
import assert from "node:assert/strict";
import { once } from "node:events";
import fs, { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createConnection, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { Client } from "../../dist/cjs/index.js";
import { connect, readInputs } from "../inputs.mjs";
import { Job, example, removeJobs } from "./job.mjs";

/** @import { Values } from "./job.mjs" */

/** Only for the tests that wait for a lease to run out. */
const SHORT = { ttl: "10s" };
const RUN_URL = "https://github.example/shop/web/actions/runs/7";

/** @type {(name: string) => string} */
const setting = (name) => process.env[name] ?? assert.fail(`set ${name}, or use \`tests/conformance/run node\``);
const root = mkdtempSync(join(tmpdir(), "tenure-action-"));
// Windows cannot remove the open logs of the renewers, which outlast this process.
if (process.platform !== "win32") process.on("exit", () => removeJobs(root));
const place = { TENURE_ENDPOINTS: setting("ACTION_SERVER"), HOME: root, TENURE_CLIENT_FILE: join(root, "client.toml") };
writeFileSync(place.TENURE_CLIENT_FILE, "");
const admin = new Client({ endpoints: place.TENURE_ENDPOINTS, apiKey: setting("ACTION_ADMIN_KEY"), zone: "default" });

/** Returns the API key.
 * @param {string} user */
async function addUser(user, right = "lock deploy/*") {
    /** @type {{ api_key: string }} */
    const added = await admin.request("POST", "/v1/users", { body: { user, right } });
    return added.api_key;
}

const key = await addUser("action");
/** @type {(inputs: Values, variables?: Values) => Job} */
const job = (inputs, variables) => new Job(root, { ...place, TENURE_API_KEY: key, ...variables }, inputs);
/** @type {(lock: string, verb: string, body?: object) => Promise<unknown>} */
const change = (lock, verb, body) => admin.request("POST", `locks/${lock}:${verb}`, { body });
/** @type {(lock: string) => Promise<void>} */
const assertFree = async (lock) => assert.equal((await admin.inspect(lock)).state, "free");
/** @type {(job: Job) => Promise<boolean>} */
const holds = ({ outputs }) => admin.verify(outputs.lock ?? "", Number(outputs.fence));

/** @type {(lock: string, isReached: (state: import("../../dist/cjs/index.js").LockState) => boolean) => Promise<void>} */
async function until(lock, isReached) {
    while (!isReached(await admin.inspect(lock))) await setTimeout(200);
}

/** Returns when a lease with the short ttl, begun at the call, has expired.
 * @param {string} clock */
async function outlastTtl(clock) {
    await admin.lock(clock, { ...SHORT, renew: false });
    await (await admin.lock(clock)).release();
}

function lifetimes() {
    test("the lock is renewed while the job lives, also after the post step of a cancelled one", async () => {
        const run = await job({ lock: "deploy/long", ...SHORT }).main();
        await run.post({ status: "cancelled" });
        await outlastTtl("action/long");
        assert.ok(await holds(run));
    });
    const skip = process.platform !== "linux" && "only Linux runs jobs in containers";
    test("in a container, the renewals outlast the parent of the step", { skip }, async () => {
        const run = await job({ lock: "deploy/container", ...SHORT }).main({ parent: "sh" });
        run.kill("SIGKILL");
        await outlastTtl("action/container");
        await run.post();
    });
    test("the renewals outlast a step that cleans up the runner", async () => {
        const RUNNER_TEMP = mkdtempSync(join(root, "temp"));
        const run = await job({ lock: "deploy/cleaned", ...SHORT }, { RUNNER_TEMP }).main();
        for (const name of readdirSync(RUNNER_TEMP)) rmSync(join(RUNNER_TEMP, name));
        await outlastTtl("action/cleaned");
        assert.ok(await holds(run));
        const renewer = /process (\d+) renews/.exec(run.log)?.[1];
        if (process.platform === "linux") assert.doesNotMatch(readFileSync(`/proc/${renewer}/comm`, "utf8"), /node/);
        await run.post();
    });
    test("a kept lock expires if no job continues it", async () => {
        const run = await job({ lock: "deploy/kept", owner: "run", keep: SHORT.ttl, ...SHORT }).main();
        await run.post();
        await (await admin.lock("deploy/kept")).release();
        assert.equal(await holds(run), false);
    });
    test("the lock of a killed runner expires", async () => {
        const run = await job({ lock: "deploy/killed", ...SHORT }).main({ parent: "Runner.Worker" });
        run.kill("SIGKILL");
        await (await admin.lock("deploy/killed")).release();
        assert.equal(await holds(run), false);
    });
    test("a waiting run leaves when a newer one arrives", async () => {
        const lock = "deploy/overtaken";
        const blocker = await admin.lock(lock);
        const older = job({ lock, newest: "deploy/web=1", "if-outdated": "skip" }).main();
        await until(lock, ({ waiting }) => waiting === 1);
        const newer = job({ lock, newest: "deploy/web=2" }).main();
        assert.deepEqual((await older).outputs, { acquired: "false" });
        await blocker.release();
        assert.ok(await holds(await newer));
    });
}

function endings() {
    test("the manual's job holds the lock as its run, masks its secrets, and releases", async () => {
        const run = await job(example(0)).main();
        const held = await admin.locked("deploy/prod");
        assert.equal(held?.holder, RUN_URL);
        assert.deepEqual(run.outputs, { acquired: "true", lock: "deploy/prod", fence: String(held.fence) });
        await run.post();
        await assertFree("deploy/prod");
        for (const secret of [key, JSON.parse(run.state.lock ?? "").grant.token]) {
            const lines = run.log.split("\n").filter((line) => line.includes(secret));
            assert.deepEqual(new Set(lines), new Set([`::add-mask::${secret}`]));
        }
        if (process.platform === "linux") assert.doesNotMatch(run.log, /::warning/);
        else assert.match(run.log.match(/::warning.*/g)?.join("\n") ?? "", /^.*cannot be stopped.*$/);
    });
    test("a failed job releases, even if it was to keep the lock", async () => {
        const run = await job({ lock: "deploy/failed", owner: "run", keep: "1h" }).main();
        await run.post({ status: "failure" });
        await assertFree("deploy/failed");
    });
    test("a cancelled wait leaves the queue", async () => {
        const lock = "deploy/cancelled";
        const blocker = await admin.lock(lock);
        const run = job({ lock });
        const ended = run.main({ error: /cancelled/ });
        await until(lock, ({ waiting }) => waiting === 1);
        run.kill("SIGINT");
        await ended;
        await run.post({ status: "cancelled" });
        await blocker.release();
        await assertFree(lock);
    });
    test("a lost lock fails the job, and stays with its next holder", async () => {
        const run = await job({ lock: "deploy/lost" }).main();
        await change("deploy/lost", "force-unlock", { hard: true, reason: "test", fence: Number(run.outputs.fence) });
        await admin.withLock("deploy/lost", () => run.post({ error: /was lost/ }));
    });
    test("a lock that cannot be verified fails the job", async () => {
        const other = await addUser("action-removed");
        const run = await job({ lock: "deploy/unknown", "api-key": other }).main();
        assert.ok(run.log.startsWith(`::add-mask::${other}\n`));
        await admin.request("DELETE", "/v1/users/action-removed");
        await run.post({ error: /cannot verify/ });
    });
    test("the manual's jobs share one grant", async () => {
        const context = { "github.run_id": "7", "github.run_attempt": "1" };
        const first = await job(example(1, context)).main();
        await first.post();
        const { lock, fence, owner } = first.outputs;
        /** @type {{ holders: [{ remaining_ms: number }] }} */
        const { holders } = await admin.request("GET", `locks/${lock}`);
        assert.ok(holders[0].remaining_ms > 600_000);
        const inputs = example(2, {
            "needs.migrate.outputs.owner": owner,
            "needs.migrate.outputs.lock": lock,
            "needs.migrate.outputs.fence": fence,
        });
        await job({ ...inputs, owner: "another" }).main({ error: /cannot renew/ });
        await (await job({ ...inputs, keep: "15m" }).main()).post({ status: "failure" });
        const last = await job(inputs).main();
        assert.deepEqual(last.outputs, first.outputs);
        await last.post();
        await assertFree("deploy/staging");
        await job(inputs).main({ error: /has ended/ });
    });
}

function claims() {
    test("the jobs of a matrix take turns", async () => {
        const lock = "deploy/matrix";
        let left = 3;
        const play = async () => {
            const run = await job({ lock }).main();
            left -= 1;
            await until(lock, ({ waiting }) => waiting === left);
            return (await run.post()).outputs.fence;
        };
        assert.equal(new Set(await Promise.all([play(), play(), play()])).size, 3);
    });
    test("a pool gives each job its own device", async () => {
        const devices = ["deploy/phone/1", "deploy/phone/2"];
        for (const device of devices) await change(device, "label", { set: "action=phone" });
        const first = await job({ labels: "action=phone" }).main();
        const second = await job({ labels: "action=phone" }).main();
        assert.deepEqual([first.outputs.lock, second.outputs.lock], devices);
        await first.post();
        await assertFree("deploy/phone/1");
    });
    test("a semaphore admits as many jobs as it has permits", async () => {
        const inputs = { lock: "deploy/permits", capacity: "2", wait: "0" };
        await admin.withLock(inputs.lock, { capacity: 2 }, async () => {
            const run = await job(inputs).main();
            await job(inputs).main({ error: /held by .*runs\/7/ });
            await run.post();
            assert.equal(await holds(run), false);
        });
    });
    test("a run that is overtaken just before its grant fails, and releases", async () => {
        const lock = "deploy/late";
        const blocker = await admin.lock(lock);
        const ended = job({ lock, newest: "deploy/api=1" }).main({ error: /outdated/ });
        await until(lock, ({ waiting }) => waiting === 1);
        await change("deploy/api", "gate", { fence: 2 });
        await blocker.release();
        await ended;
        await assertFree(lock);
    });
    test("a run that may not begin fails, and overtakes no other", async () => {
        const inputs = { newest: "deploy/shop=9", "if-outdated": "skip" };
        await change("deploy/frozen", "taint", { set: "freeze=yes" });
        await job({ ...inputs, lock: "deploy/frozen" }).main({ error: /tainted/ });
        await job({ ...inputs, lock: "billing/7" }).main({ error: /forbidden/ });
        await job({ ...inputs, labels: "action=none" }).main({ error: /no lock/ });
        await change("deploy/shop", "gate", { fence: 1 });
    });
}

function claimOptions() {
    test("a hotfix passes a freeze, and overtakes older runs while it waits", async () => {
        const lock = "deploy/hotfix";
        const blocker = await admin.lock(lock);
        await change(lock, "taint", { set: 'freeze="release week"' });
        const waiting = job({ lock, tolerates: 'freeze="release week"', newest: "deploy/fixes=2" }).main();
        await Promise.race([waiting, until(lock, ({ waiting }) => waiting === 1)]);
        await assert.rejects(change("deploy/fixes", "gate", { fence: 1 }), { code: "fence-behind" });
        await blocker.release();
        await (await waiting).post();
    });
    test("readers share a lock, whose loss starts its lock delay", async () => {
        const lock = "deploy/read";
        const read = () => job({ lock, shared: " True", wait: "0", "lock-delay": "1 min" }).main();
        const run = await admin.withLock(lock, { shared: true }, read);
        await change(lock, "force-unlock", { hard: true, reason: "test", fence: Number(run.outputs.fence) });
        assert.equal((await admin.inspect(lock)).state, "delayed");
    });
    test("a job takes several devices, and releases them by any name", async () => {
        const devices = ["deploy/tablet/1", "deploy/tablet/2"];
        const sameJob = { RUNNER_TEMP: mkdtempSync(join(root, "temp")) };
        for (const device of devices) await change(device, "label", { set: "action=tablet" });
        const run = await job({ labels: "action=tablet", count: "2" }, sameJob).main();
        assert.deepEqual(run.outputs.locks?.split("\n"), devices);
        await job({ release: devices[1], keep: "1h" }, sameJob).main({ error: /keep has no effect with release/ });
        await job({ release: devices[1], zone: "other" }, sameJob).main({ error: /zone has no effect/ });
        await job({ release: devices[1] }, sameJob).main();
        for (const device of devices) await assertFree(device);
        await job({ verify: devices[0] }, sameJob).main({ error: /no earlier step holds/ });
    });
    test("a job takes the permits of limits, with or without a lock", async () => {
        await admin.setLimit("action", "action", 1);
        const inputs = {
            limits: "action=web",
            wait: "0",
            "api-key": await addUser("action-limited", "lock {action=web, *}"),
        };
        const withLock = { ...inputs, lock: "{action=web, part=1}" };
        const first = await job(inputs).main();
        await job(withLock).main({ error: /limit/ });
        await first.post();
        await (await job(withLock).main()).post();
    });
    test("a job of a matrix releases its own grant, but none that it continues", async () => {
        const inputs = { lock: "deploy/legs", owner: "run", "job-total": "2" };
        const first = await job(inputs).main();
        await (await job({ ...inputs, fence: first.outputs.fence }).main()).post();
        assert.ok(await holds(first));
        await first.post();
        await assertFree(inputs.lock);
    });
}

function laterUses() {
    test("the post step finds a member when its only address is down", async () => {
        const httpPort = Number(place.TENURE_ENDPOINTS.split(":")[1]) - 1;
        const proxy = createServer((socket) =>
            pipeline(socket, createConnection(httpPort, "127.0.0.1"), socket, () => {}),
        );
        await once(proxy.listen(0, "127.0.0.1"), "listening");
        const { port } = /** @type {import("node:net").AddressInfo} */ (proxy.address());
        const run = await job({ lock: "deploy/failover", endpoints: `127.0.0.1:${port + 1}` }).main();
        proxy.close();
        await run.post();
        await assertFree("deploy/failover");
    });
    test("the post step uses the cluster, zone and user of the main step", async () => {
        const run = await job({ lock: "deploy/moved" }).main();
        const otherKey = key.replace(/.(?=_\w{32}$)/, (digit) => (digit === "0" ? "1" : "0"));
        run.change({ TENURE_ENDPOINTS: ",", TENURE_ZONE: "staging" }, { "api-key": otherKey });
        await run.post();
        await assertFree("deploy/moved");
    });
    test("a job does not wait for itself, but does for another job", async () => {
        const sameJob = { RUNNER_TEMP: mkdtempSync(join(root, "temp")) };
        const inputs = { lock: "deploy/twice", capacity: "2" };
        const first = await job(inputs, sameJob).main();
        const blocker = await admin.lock(inputs.lock, { capacity: 2 });
        const waiting = job(inputs, sameJob).main();
        await until(inputs.lock, ({ waiting }) => waiting === 1);
        await blocker.release();
        const second = await waiting;
        await job(inputs, sameJob).main({ error: /an earlier step holds/ });
        await second.post();
        assert.deepEqual([await holds(first), await holds(second)], [true, false]);
        await first.post();
    });
    test("a re-run of the manual's jobs waits for the lock that the first attempt has left", async () => {
        const lock = "deploy/rerun";
        /** @type {(number: string) => Values} */
        const attempt = (number) => ({ ...example(1, { "github.run_id": "7", "github.run_attempt": number }), lock });
        const first = await job(attempt("1")).main();
        const second = job(attempt("2")).main();
        await Promise.race([second, until(lock, ({ waiting }) => waiting === 1)]);
        await job(attempt("1")).main({ error: /its own owner/ });
        await first.post({ status: "failure" });
        assert.ok(await holds(await second));
    });
}

function oddInput() {
    test("on Windows, a machine's file that nobody has named is refused", (t) => {
        const { platform, env } = process;
        const exists = t.mock.method(fs, "existsSync", () => true);
        Object.defineProperties(process, { platform: { value: "win32" }, env: { value: {} } });
        try {
            assert.throws(connect, /any user may have created/);
        } finally {
            Object.defineProperties(process, { platform: { value: platform }, env: { value: env } });
            exists.mock.restore();
        }
    });
    test("an empty address does not mean a server on the runner", async () => {
        // Without a lock, the step could not send a request even if it went on.
        await job({}, { TENURE_ENDPOINTS: "" }).main({ error: /no cluster is configured/ });
    });
    test("odd names stay text, and a long URL fits", async () => {
        const lock = "deploy/ä //../%0A&x=1 ##[error]:verify";
        const run = await job({ lock }, { GITHUB_REPOSITORY: `shop/${"w".repeat(100)}` }).main();
        assert.match((await admin.locked(lock))?.holder ?? "", /runs\/7$/);
        await run.post();
        await assertFree(lock);
        assert.doesNotMatch(run.log, /^(?!::).*##\[/m);
    });
    test("an error stays in one line", async () => {
        await job({ lock: "deploy/odd", wait: "5%\n::notice::x" }).main({ error: /wait is "5%25%0A::notice::x"/ });
    });
    test("wrong inputs are refused", () => {
        /** @type {[Values, RegExp][]} */
        const cases = [
            [{ LOCK: " " }, /exactly one/],
            [{ LABELS: "a=b" }, /exactly one/],
            [{ LOCK: "a\nb" }, /several lines/],
            [{ LOCK: "", LABELS: "a=b", CAPACITY: "2" }, /capacity needs lock/],
            [{ CAPACITY: "1e3" }, /whole number/],
            [{ TTL: "30" }, /with units/],
            [{ TTL: "1s" }, /from 10s/],
            [{ TTL: "forever" }, /to 30d/],
            [{ KEEP: "1h" }, /keep needs owner/],
            [{ FENCE: "1" }, /fence needs/],
            [{ NEWEST: "b=" }, /NAME=NUMBER/],
            [{ NEWEST: "a=1" }, /another name/],
            [{ NEWEST: "b=1", FENCE: "1", OWNER: "run" }, /no effect/],
            [{ "IF-OUTDATED": "yes" }, /fail or skip/],
            [{ STOP: "true" }, /before-expiry or/],
            [{ SHARED: "yes" }, /true or false/],
            [{ COUNT: "2" }, /count needs labels/],
            [{ "LOCK-DELAY": "forever" }, /at most 60s/],
        ];
        for (const [given, error] of cases) {
            const inputs = Object.entries({ LOCK: "a", HOLDER: "run", ...given });
            for (const [name, value] of inputs) process.env[`INPUT_${name}`] = value;
            assert.throws(readInputs, error);
            for (const [name] of inputs) delete process.env[`INPUT_${name}`];
        }
    });
}

describe("the action", { concurrency: true, timeout: 240_000 }, () => {
    describe("lifetimes", { concurrency: true }, lifetimes);
    for (const group of [endings, claims, claimOptions, laterUses, oddInput])
        describe(group.name, { concurrency: 1 }, group);
});
