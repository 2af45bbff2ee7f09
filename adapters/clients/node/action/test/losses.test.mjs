// Each way to run a job, by each way to lose its lock; and what the action stops. Only for Linux.
// It needs the variables of action.test.mjs, and the program in TENURE.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { Client } from "../../dist/cjs/index.js";
import { Work, findProcess } from "../processes.mjs";
import { stopWork } from "../stop.mjs";
import { pathOf, removeJobs } from "./job.mjs";
import { CHECKS, EXAMPLES, github, laterJob, verifyingJob } from "./examples.mjs";
import { KINDS } from "./step-kinds.mjs";
import { Workflow, setting, until } from "./workflow.mjs";

/** @import { TestContext } from "node:test" */
/** @import { Values } from "./job.mjs" */
/** @import { Step } from "./workflow.mjs" */

const ttl = "10s";
const root = mkdtempSync(join(tmpdir(), "tenure-losses-"));
process.on("exit", () => removeJobs(root));
const zone = "shop";
const admin = new Client({ endpoints: setting("ACTION_SERVER"), apiKey: setting("ACTION_ADMIN_KEY"), zone });
await admin.request("PUT", `/v1/zones/${zone}`);
/** @type {{ api_key: string }} */
const user = await admin.request("POST", "/v1/users", { body: { user: "ci", right: "lock deploy/*", zone } });
const ci = new Client({ endpoints: setting("ACTION_SERVER"), apiKey: user.api_key, zone });
const CI = {
    TENURE_API_KEY: user.api_key,
    TENURE_ZONE: zone,
    CI_PIPELINE_ID: "7",
    RUN_URL: "run",
    CI_JOB_URL: "run",
    BUILD_URL: "run",
    WORKSPACE_TMP: ".",
};
const DEPLOY = { run: "deploy.sh" };
const TOLERANT = { ...DEPLOY, continuesOnError: true };
const FURTHER = { run: "further" };
/** @type {Step} */
const CLEAN_UP = { run: "echo yes >cleaned", condition: "always()" };
/** @type {Step} */
const LONG_CLEAN_UP = { ...CLEAN_UP, run: `echo $$ >cleaning; until [ -e go ]; do sleep 0.2; done; ${CLEAN_UP.run}` };

/** @type {(lock: string) => Promise<number>} */
const fenceOf = async (lock) => (await admin.locked(lock))?.fence ?? assert.fail(`${lock} is free`);
/** @type {(lock: string, verb: string, body: object) => Promise<unknown>} */
const takeAway = async (lock, verb, body) =>
    admin.request("POST", `locks/${lock}:${verb}`, { body: { ...body, reason: "test", fence: await fenceOf(lock) } });
/** @type {(lock: string, after?: string) => Promise<unknown>} */
const revoke = (lock, after = "0s") => takeAway(lock, "revoke", { after });
/** @type {(lock: string) => Promise<unknown>} */
const force = (lock) => takeAway(lock, "force-unlock", { hard: true });
/** @type {(lock: string) => Promise<unknown>} */
const nextHolder = (lock) => admin.lock(lock, { ttl: "1h", renew: false });
/** @type {(job: Workflow) => Promise<void>} */
const renewerEnds = (job) =>
    until(() => !findProcess(Number(/process (\d+) renews/.exec(job.read("log"))?.[1] ?? assert.fail())));

/** Jobs start two at a time, or they would take the processor from the renewals. */
const turns = [Promise.resolve(), Promise.resolve()];

/** @type {<T>(start: () => Promise<T>) => Promise<T>} */
function inTurn(start) {
    const started = Promise.resolve(turns.shift()).then(start);
    turns.push(Promise.allSettled([started]).then(() => {}));
    return started;
}

/** @param {TestContext} t
 * @param {{ isContainer?: boolean, preload?: string, variables?: Values }} options The action runs `preload`. */
async function newJob(t, { isContainer, preload, variables } = {}) {
    const NODE_OPTIONS = preload ? `--import=data:text/javascript,${encodeURIComponent(preload)}` : "";
    const job = new Workflow(root, { variables: { ...CI, NODE_OPTIONS, ...variables }, isContainer });
    t.after(() => job.end());
    await job.connect();
    return { job, lock: `deploy/${randomUUID()}` };
}

/** Returns when the job works.
 * @type {(job: Workflow, steps: Step[]) => Promise<{ status: Promise<string> }>} */
async function start(job, steps) {
    let hasEnded = false;
    const status = job.play(...steps).finally(() => (hasEnded = true));
    await until(() => job.read("working") || hasEnded);
    assert.ok(job.runs("working"));
    return { status };
}

/** @type {(job: Workflow, ...steps: Step[]) => ReturnType<typeof start>} */
const begin = (job, ...steps) => inTurn(() => start(job, steps));

/** An example with its own lock and short times. Expressions get the value of their last word, or 7.
 * @type {(text: string, values: Values) => string} */
const adapt = (text, values) =>
    text
        .replace(/\w+\/(prod|staging)/g, values.lock ?? "")
        .replace(/\$\{\{ \S+\.(\w+) }}/g, (_, name) => values[name] ?? "7")
        .replace(/--ttl \w+/g, "")
        .replace(/tenure (lock|acquire)/g, `$& --ttl ${ttl}`)
        .replace("--lock-delay 60s", "--lock-delay 1s")
        .replace("stop: before-expiry", `$&\nttl: ${ttl}`);

/** @type {Record<string, (job: Workflow, lock: string, usesAction: boolean) => unknown>} */
const LOSSES = {
    revocation: (_, lock) => revoke(lock),
    outage: (job) => job.disconnect(),
    cancellation: (job) => job.cancel(),
    // The action must also stop steps that outlive their runner.
    "a dead runner": (job, _, usesAction) => (usesAction ? job.killWorker() : job.end()),
};

function table() {
    for (const [way, { text, parse, stops }] of Object.entries(EXAMPLES)) {
        for (const [loss, cause] of Object.entries(LOSSES)) {
            test(`${way}: ${loss}`, async (t) => {
                const { job, lock } = await newJob(t);
                const { status } = await inTurn(async () => {
                    const kept = text === laterJob ? await ci.lock(lock, { owner: "7", ttl, renew: false }) : undefined;
                    return start(job, [
                        ...parse(adapt(text, { lock, fence: kept?.fence.toString() })),
                        FURTHER,
                        CLEAN_UP,
                    ]);
                });
                const begun = job.read("begun");
                const ended = status.then(() => job.post());
                await cause(job, lock, text.includes("action@"));
                if (loss === "cancellation") await ended.then(() => job.end());
                await nextHolder(lock);
                job.reconnect();
                const goesOn = !stops && ["revocation", "outage"].includes(loss);
                assert.equal(job.runs("working"), goesOn, job.read("log"));
                if (goesOn) job.signal("working", "SIGKILL");
                assert.notEqual(await ended, "success", job.read("log"));
                assert.equal(job.read("begun"), begun);
                assert.equal(job.read("cleaned"), loss === "a dead runner" ? "" : "yes");
            });
        }
        test(`${way}: passes without a loss`, async (t) => {
            const { job, lock } = await newJob(t);
            const kept = text === laterJob ? await ci.lock(lock, { owner: "7", ttl: "1h", renew: false }) : undefined;
            writeFileSync(job.path("working"), "");
            await inTurn(() => job.play(...parse(adapt(text, { lock, fence: kept?.fence.toString() })), FURTHER));
            assert.equal(await job.post(), "success", job.read("log"));
        });
    }
    test("a job that has no lock to continue fails before its work", async (t) => {
        const withoutFence = github(adapt(laterJob, { lock: "deploy/dropped", fence: "" }));
        for (const steps of [...CHECKS.map((it) => [it]), withoutFence]) {
            const { job } = await newJob(t);
            writeFileSync(job.path("working"), "");
            assert.deepEqual([await job.play(...steps), job.read("begun")], ["failure", ""]);
        }
    });
}

function reach() {
    for (const isContainer of [false, true]) {
        test(`all work under the lock is stopped, and nothing else${isContainer ? ", in a container" : ""}`, async (t) => {
            const { job, lock } = await newJob(t, { isContainer });
            const neighbour = await newJob(t, { isContainer });
            const stubborn = `(trap '' TERM; exec env -i sleep 300) & echo $! >bare
                trap '(sleep 300 & echo $! >late); exit 0' TERM; deploy.sh & wait`;
            const { status } = await begin(
                job,
                { run: "sleep 300 & echo $! >service" },
                { inputs: { lock, ttl, stop: "Before-Expiry" } },
                { inputs: { lock: `${lock}/second`, ttl: "1h" } },
                { run: "setsid sleep 300 & echo $! >orphan" },
                { run: stubborn },
                FURTHER,
                LONG_CLEAN_UP,
            );
            await start(neighbour.job, [DEPLOY]);
            await revoke(lock);
            await nextHolder(lock);
            assert.deepEqual(
                ["service", "orphan", "bare", "late", "working"].filter((it) => job.runs(it)),
                ["service"],
            );
            assert.ok(neighbour.job.runs("working"));
            writeFileSync(job.path("go"), "");
            assert.deepEqual([await status, job.read("begun"), job.read("cleaned")], ["failure", "deploy.sh", "yes"]);
            await job.post();
            assert.match(job.read("log"), /::error::.*an operator revoked it/);
            assert.ok(await admin.locked(`${lock}/second`));
        });
    }
}

function neighbours() {
    test("jobs that overwrite the runner's mark do not stop each other", async (t) => {
        const variables = { RUNNER_TRACKING_ID: "0" };
        const { job, lock } = await newJob(t, { variables });
        const neighbour = await newJob(t, { variables });
        const { status } = await begin(job, { inputs: { lock, ttl } }, DEPLOY);
        await start(neighbour.job, [DEPLOY]);
        await force(lock);
        await status.then(() => job.post());
        assert.deepEqual([job.runs("working"), neighbour.job.runs("working")], [false, true]);
    });
    const skip = process.env["TENURE_SKIP"]?.split(",").includes("namespaces");
    const unshare = process.getuid?.() === 0 ? "unshare" : "unshare --map-root-user";
    test("a container does not stop another one with the same variables", { skip }, async (t) => {
        const { job, lock } = await newJob(t, { isContainer: true });
        const neighbour = await newJob(t, { isContainer: true, variables: { RUNNER_TEMP: job.path("temp") } });
        const { status } = await begin(job, { inputs: { lock, ttl } }, DEPLOY);
        await start(neighbour.job, [{ run: `exec ${unshare} --mount deploy.sh` }]);
        await force(lock);
        await status.then(() => job.post());
        assert.deepEqual([job.runs("working"), neighbour.job.runs("working")], [false, true]);
    });
    test("the process IDs of another namespace are not used", { skip }, async (t) => {
        const { job } = await newJob(t, { variables: { NODE: process.execPath, MODULE: pathOf("processes.mjs") } });
        const script = "import(process.env.MODULE).then((it) => console.log(it.findProcess(1)))";
        await job.play({ run: `${unshare} --pid --fork "$NODE" -e '${script}'` });
        assert.equal(job.read("log"), "undefined");
    });
}

function gaps() {
    for (const isContainer of [false, true]) {
        test(`a loss between two steps stops the second${isContainer ? ", in a container" : ""}`, async (t) => {
            const { job, lock } = await newJob(t, { isContainer });
            await inTurn(() => job.play({ inputs: { lock, ttl } }, { run: "sleep 300 & echo $! >orphan" }));
            await force(lock);
            await until(() => !job.runs("orphan"));
            assert.equal(await job.play(DEPLOY), "failure");
        });
    }
    test("where nothing can be stopped, the action warns, and the running step fails at its end", async (t) => {
        const { job, lock } = await newJob(t, {
            preload: "Object.defineProperty(process, 'platform', { value: 'darwin' })",
        });
        await inTurn(() => job.play({ inputs: { lock, ttl } }));
        assert.match(job.read("log"), /::warning::.*cannot be stopped/);
        const status = job.play({ run: 'until [ -s "$GITHUB_OUTPUT" ]; do sleep 0.2; done; echo yes >ended' });
        await force(lock);
        assert.deepEqual([await status, job.read("ended")], ["failure", "yes"]);
    });
    test("an abandoned container fails no step of the runner's next job", async (t) => {
        const { job, lock } = await newJob(t, { isContainer: true });
        const { status } = await begin(
            job,
            { inputs: { lock, ttl } },
            { run: "rm temp/*; touch temp/set_output_next; deploy.sh" },
        );
        await force(lock);
        assert.deepEqual([await status, job.read("temp/set_output_next")], ["failure", ""]);
    });
}

function laterSteps() {
    for (const loss of ["revocation", "outage"]) {
        test(`continue-on-error lets no ordinary step run beside the next holder: ${loss}`, async (t) => {
            const { job, lock } = await newJob(t);
            const second = { ...TOLERANT, run: "echo $$ >second; sleep 300" };
            const steps = [TOLERANT, second, { run: "sleep 300" }, FURTHER, LONG_CLEAN_UP];
            const { status } = await begin(job, { inputs: { lock, ttl, stop: "before-expiry" } }, ...steps);
            await LOSSES[loss]?.(job, lock, true);
            await nextHolder(lock);
            assert.ok(!job.read("second") || !job.runs("second"));
            writeFileSync(job.path("go"), "");
            assert.deepEqual([await status, job.read("begun"), job.read("cleaned")], ["failure", "deploy.sh", "yes"]);
        });
    }
    for (const isContainer of [false, true]) {
        test(`a second loss spares the step that cleans up${isContainer ? ", in a container" : ""}`, async (t) => {
            const { job, lock } = await newJob(t, { isContainer });
            const inner = `${lock}/inner`;
            const steps = [{ run: "sleep 300 & echo $! >orphan" }, { inputs: { lock: inner, ttl } }, DEPLOY];
            const { status } = await begin(job, { inputs: { lock, ttl } }, ...steps, LONG_CLEAN_UP);
            await force(inner);
            await until(() => job.read("cleaning"));
            await force(lock);
            await until(() => !job.runs("orphan"));
            writeFileSync(job.path("go"), "");
            assert.deepEqual([await status, job.read("cleaned")], ["failure", "yes"]);
        });
    }
    test("a step that cleans up is spared although its child ends during the search", async (t) => {
        // No real process has this start time, so none gets a signal.
        const step = { pid: 2, parent: 1, start: -1, isMarked: true, isAction: false, outputFile: "output" };
        const work = new Work(step, undefined);
        t.mock.method(work, "find", () => ({ step, processes: [step, { ...step, pid: 3, parent: 2 }] }));
        const follow = t.mock.method(work, "follow", () => []);
        follow.mock.mockImplementationOnce(() => /** @type {never} */ ([step]));
        await stopWork(work, { killAt: 0, hasFailed: true, isOver: () => true });
        assert.equal(follow.mock.callCount(), 1, "it searched for processes to kill");
    });
    test("a lock that is taken for cleaning up stops that work", async (t) => {
        const { job, lock } = await newJob(t);
        const again = { inputs: { lock, ttl }, condition: CLEAN_UP.condition };
        const { status } = await begin(job, { inputs: { lock, ttl } }, DEPLOY, again, LONG_CLEAN_UP);
        await force(lock);
        await until(() => job.read("cleaning"));
        await force(lock);
        assert.deepEqual([await status, job.read("cleaned")], ["failure", ""]);
    });
    test("a step is ordinary if it and its composite action need success", async (t) => {
        const { job } = await newJob(t);
        await job.play({ run: "echo $PPID >worker" });
        process.env["RUNNER_TRACKING_ID"] = `github_${randomUUID()}`;
        const work = new Work(findProcess(process.pid) ?? assert.fail(), Number(job.read("worker")));
        for (const { outer, inner, isOrdinary } of [
            { outer: "(success() && (github.ref == 'main'))", isOrdinary: true },
            { outer: "(success() || failure())", isOrdinary: false },
            { outer: "cancelled()", isOrdinary: false },
            { outer: "success()", inner: "success()", isOrdinary: true },
            { outer: "success()", inner: "always()", isOrdinary: false },
            { outer: "failure()", inner: "success()", isOrdinary: false },
        ]) {
            job.trace("StepsRunner", `Evaluating: ${outer}`);
            if (inner) job.trace("CompositeActionHandler", `Evaluating: ${inner}`);
            assert.equal(work.isStepOrdinary(), isOrdinary, `${outer} ${inner}`);
        }
    });
}

function kindsOfSteps() {
    for (const [kind, { before = [], during, after, finished }] of Object.entries(KINDS)) {
        test(kind, async (t) => {
            const { job, lock } = await newJob(t);
            const steps = [...before, { inputs: { lock, ttl } }, ...(during ?? [TOLERANT]), ...after];
            const { status } = await begin(job, ...steps);
            await force(lock);
            await status;
            assert.equal(await job.post(), "failure");
            assert.deepEqual(job.read("finished").split("\n").filter(Boolean).sort(), finished, job.read("log"));
        });
    }
}

/** The log has an ordinary step beside or after the one that cleans up, which the first search finds in this state. */
function races() {
    const STATES = { "shows no ID yet": { stepId: undefined }, "has ended since": { start: -1, stepId: "ended" } };
    for (const [state, changes] of Object.entries(STATES)) {
        test(`a step that cleans up is spared if it ${state}`, async (t) => {
            const child = spawn("sleep", ["300"]);
            t.after(() => child.kill());
            const found = findProcess(Number(child.pid)) ?? assert.fail();
            const step = { ...found, isMarked: true, isAction: false, outputFile: "output", stepId: "cleaning" };
            const helper = { ...step, pid: 2, parent: step.pid, start: -1 };
            const work = new Work(found, undefined);
            const find = t.mock.method(work, "find", () => ({ processes: [step, helper], services: [] }));
            find.mock.mockImplementationOnce(() => ({ processes: [{ ...step, ...changes }, helper], services: [] }));
            t.mock.method(work, "isStepOrdinary", (it = step) => it.stepId !== "cleaning");
            const follow = t.mock.method(work, "follow", () => []);
            await stopWork(work, { killAt: 0, hasFailed: true, isOver: () => find.mock.callCount() === 2 });
            const followed = follow.mock.calls.map((call) => call.arguments.flat().length);
            assert.deepEqual(followed, [1, 1], "it searched for processes to kill");
        });
    }
}

/** The action may not signal the working process, and `sudo` is a script. */
function otherUsers() {
    const preload = `import fs from 'fs'; const { kill } = process;
        process.kill = (pid, signal) => {
            if (signal && pid === Number(fs.readFileSync('working', 'utf8'))) throw new Error('kill EPERM');
            return kill(pid, signal);
        };`;
    for (const isAllowed of [true, false]) {
        test(isAllowed ? "work under sudo is stopped" : "the post step warns if sudo refuses", async (t) => {
            const { job, lock } = await newJob(t, { preload });
            const sudo = `#!/bin/sh\necho "$*" >>asked; shift; ${isAllowed} && "$@"`;
            writeFileSync(job.path("sudo"), sudo, { mode: 0o755 });
            const { status } = await begin(job, { inputs: { lock, ttl } }, DEPLOY);
            await force(lock);
            assert.equal(await status, "failure");
            if (isAllowed) await until(() => !job.runs("working"));
            else await job.play({ run: "until grep -q user temp/*.log; do sleep 0.2; done", condition: "always()" });
            await job.post();
            assert.equal(job.read("asked"), `-n kill -s KILL ${job.read("working")}`);
            assert.equal(/::warning::.*cannot stop/.test(job.read("log")), !isAllowed);
        });
    }
}

/** Cuts the job off, and extends its lease without its knowledge.
 * @type {(job: Workflow, lock: string) => Promise<void>} */
async function harmlessOutage(job, lock) {
    job.disconnect();
    await ci.request("PATCH", `locks/${lock}`, { body: { owner: "7", ttl: "1h" } });
}

function modes() {
    test("by default, the work gets all the time of a revocation", async (t) => {
        const { job, lock } = await newJob(t);
        const { status } = await begin(job, { inputs: { lock, ttl } }, DEPLOY);
        const earliest = performance.now() + 11_000;
        await revoke(lock, "11s");
        assert.equal(await status, "failure");
        assert.ok(performance.now() >= earliest);
    });
    test("by default, a revocation stops the work, also if no server answers afterwards", async (t) => {
        const { job, lock } = await newJob(t);
        const { status } = await begin(job, { inputs: { lock, ttl } }, DEPLOY);
        await revoke(lock, "15s");
        await admin.lock(`${lock}/clock`, { ttl, renew: false });
        await nextHolder(`${lock}/clock`);
        job.disconnect();
        assert.equal(await status, "failure");
    });
    test("by default, a job outlasts an outage, with a warning", async (t) => {
        const { job, lock } = await newJob(t);
        await inTurn(() => job.play({ inputs: { lock, ttl, owner: "7" } }));
        await harmlessOutage(job, lock);
        await job.play({ run: "until [ -s temp/*.log ]; do sleep 0.2; done" });
        job.reconnect();
        assert.equal(await job.post(), "success");
        assert.match(job.read("log"), /::warning::.*stop: before-expiry/);
    });
    test("a stopped job fails and does not release, although it ignores errors and cleans up", async (t) => {
        const { job, lock } = await newJob(t);
        const inputs = { lock, ttl, owner: "7", stop: "before-expiry" };
        const { status } = await begin(job, { inputs }, TOLERANT, { run: "rm temp/*", condition: "always()" });
        await harmlessOutage(job, lock);
        assert.equal(await status, "success");
        job.reconnect();
        assert.equal(await job.post(), "failure");
        assert.ok(await admin.locked(lock));
    });
    test("with never, only the post step fails", async (t) => {
        const { job, lock } = await newJob(t);
        const { status } = await begin(job, { inputs: { lock, ttl, stop: "never" } }, DEPLOY);
        await force(lock);
        await renewerEnds(job);
        job.signal("working", "SIGKILL");
        assert.deepEqual([await status, await job.post()], ["success", "failure"]);
    });
}

function endings() {
    test("verify fails as soon as the lock is revoked", async (t) => {
        const { job, lock } = await newJob(t);
        assert.equal(await inTurn(() => job.play({ inputs: { lock } })), "success");
        await revoke(lock, "1h");
        assert.equal(await job.play({ inputs: { verify: lock } }), "failure");
        assert.match(job.read("log"), /::error::.*revoked/);
    });
    test("after a release, the job needs neither the lock nor a server", async (t) => {
        const { job, lock } = await newJob(t);
        writeFileSync(job.path("working"), "");
        await inTurn(() => job.play(...github(adapt(verifyingJob, { lock }))));
        assert.equal(await admin.locked(lock), null);
        await renewerEnds(job);
        job.disconnect();
        assert.equal(await job.post(), "success");
    });
    test("without a worker, the post step of a cancelled job ends the work and the renewals", async (t) => {
        const { job, lock } = await newJob(t, { isContainer: true });
        const { status } = await begin(job, { inputs: { lock, ttl: "1h" } }, DEPLOY);
        job.cancel();
        await status;
        await job.post();
        await renewerEnds(job);
        assert.ok(!job.runs("working") && (await admin.locked(lock)));
    });
    test("renewals end after five days", async (t) => {
        const preload = `import fs from 'fs'; const { now } = Date;
            Date.now = () => now() + (fs.existsSync('working') ? 5 * 86400000 : 0);`;
        const { job, lock } = await newJob(t, { isContainer: true, preload });
        await begin(job, { inputs: { lock } }, DEPLOY);
        await renewerEnds(job);
    });
}

describe("a job that loses its lock", { concurrency: true, timeout: 240_000 }, () => {
    for (const group of [modes, laterSteps, kindsOfSteps, races, otherUsers, reach, neighbours, gaps, table, endings])
        describe(group.name, group);
});
