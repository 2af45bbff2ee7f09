// Runs the action where only the forward proxy ACTION_PROXY resolves the URL in TENURE_ENDPOINTS.
// tests/conformance/cases/one_url.py sets this up, and checks that ACTION_LOCK is free afterwards.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Job } from "./job.mjs";

const { ACTION_PROXY: proxy = "", ACTION_LOCK: lock, ACTION_FOLDER: root = "" } = process.env;
const { username, password } = new URL(proxy);
const variables = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => /^(TENURE|NODE_EXTRA|XDG)_/.test(name)),
);

/** @param {Job} job */
function assertMasked({ log }) {
    const lines = log.split("\n").filter((line) => line.includes(password));
    assert.deepEqual([...new Set(lines)], [`::add-mask::${username}:${password}@`]);
}

test("the input names a proxy for all steps and the renewer", async () => {
    const job = await new Job(root, variables, { lock, proxy }).main();
    job.change({}, { proxy: "none" });
    assertMasked(await job.post());
});

test("the post step uses the HTTPS_PROXY and NO_PROXY of the main step", async () => {
    const job = await new Job(root, { ...variables, TENURE_PROXY: "env", HTTPS_PROXY: proxy }, { lock }).main();
    job.change({ HTTPS_PROXY: "", no_proxy: "*" }, {});
    assertMasked(await job.post());
});
