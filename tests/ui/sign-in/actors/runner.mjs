// Runs the first workflow of the Action's README without its secret, for tests/packaging/company.py.

import assert from "node:assert/strict";
import { copyFileSync, readdirSync } from "node:fs";

const tests = `${process.argv[2]}/adapters/clients/node/action/test`;
const { EXAMPLES, github } = await import(`${tests}/examples.mjs`);
const { readPairs } = await import(`${tests}/job.mjs`);
const { Workflow } = await import(`${tests}/workflow.mjs`);

const { text } = EXAMPLES["the action"];
const [lock, deploy] = github(text);
const variables = { ...process.env, TENURE_ENDPOINTS: /TENURE_ENDPOINTS: (.*)/.exec(text)[1], TENURE_DISCOVERY: "" };
const job = new Workflow(process.cwd(), { variables });
try {
  copyFileSync("deploy.sh", job.path("deploy.sh"));
  assert.equal(await job.play(lock), "success");
  const outputs = readdirSync(job.path("temp")).find((name) => name.startsWith("set_output_"));
  await job.play({ run: deploy.run.replace("${{ steps.lock.outputs.fence }}", readPairs(job.path(`temp/${outputs}`)).fence) });
  assert.equal(await job.post(), "success");
  assert.match(job.read("log"), /released deploy/);
} finally {
  console.log(job.read("log"));
  job.end();
}
