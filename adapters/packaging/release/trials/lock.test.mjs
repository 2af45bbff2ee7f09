import assert from "node:assert";
import test from "node:test";
import { startServer } from "tenure/testing";

test("takes a lock", async (context) => {
  const server = await startServer();
  context.after(() => server.stop());
  await server.client().lock("trial");
  assert.ok(await server.client().locked("trial"));
});
