// The locks of a shop on a busy afternoon, without a past.

export async function open(server) {
  const long = { ttl: "24h" };
  await server.take("db/orders/migrate", { holder: "schema-bot@ops-2", ttl: "none" });
  await server.take("deploy/storefront", { holder: "ci-runner-14", ttl: "15m" });
  await server.take("cron/invoices", { holder: "billing-3", ttl: "2h" });
  await server.take("cron/exchange-rates", { holder: "billing-1", ttl: "10m" });
  await server.take("reports/monthly", { holder: "analytics-2", mode: "shared", ...long });
  await server.take("reports/monthly", { holder: "analytics-4", mode: "shared", ...long });
  await server.take("pool/smtp", { holder: "mailer-1", permits: 6, capacity: 10, ...long });
  await server.take("pool/smtp", { holder: "mailer-2", permits: 3, capacity: 10, ...long });
  const indexer = await server.take("leader/search-indexer", { holder: "indexer-a", ttl: "2h" });
  await server.ask("POST", "/v1/locks/leader%2Fsearch-indexer:write", { value: "10.0.4.17:9300" }, { "lock-token": indexer.token });
  for (const other of ["indexer-b", "indexer-c"]) await server.wait("leader/search-indexer", { holder: other });
  for (let gpu = 1; gpu <= 6; gpu++) {
    await server.ask("POST", `/v1/locks/gpu%2F${gpu}:write`, { labels: `{kind="a100", rack=${Math.ceil(gpu / 3)}u8}` });
    if (gpu < 6) await server.take(`gpu/${gpu}`, { holder: `train-${gpu}`, ...long });
  }
  await server.ask("POST", "/v1/locks/gpu%2F6:write", { taints: '{broken="fan"}' });
  for (let shard = 0; shard < 12; shard++) {
    await server.take(`{env="prod", shard=${shard}u8}`, { holder: `catalog-${(shard % 4) + 1}`, ...long });
  }
  await crowd(server);
  await builds(server);
  await mails(server);
}

/// CI jobs under limits: two repositories have used all their permits.
async function builds(server) {
  await server.ask("PUT", "/v1/limits/builds-per-repo", { group: "repo", max: 3 });
  await server.ask("PUT", "/v1/limits/builds-per-repo/overrides/search", { group: "repo=search", max: 8 });
  await server.ask("PUT", "/v1/limits/exports-per-customer", { group: "customer,kind=export", max: 2 });
  let job = 8120;
  for (const [repo, jobs] of Object.entries({ storefront: 5, payments: 3, search: 5, docs: 1 })) {
    for (let started = 0; started < jobs; started++) {
      const holder = `gitlab/shop/${repo}/jobs/${++job}`;
      await server.ask("POST", "/v1/locks", { limits: `repo=${repo}`, holder, ttl: "1h", wait: "1h", async: true }, { "idempotency-key": holder });
    }
  }
}

/// Work queues, in one of which some items have failed.
async function mails(server) {
  const push = (queue, form) => server.ask("POST", `/v1/queues/${queue}/items`, form);
  for (const [to, reason] of [["ann", "550 mailbox full"], ["omar", "connection to smtp-2 timed out"]]) {
    await push("mails", { channel: `to=${to}`, data: '{"template":"receipt","order":70412}', attempts: 1 });
    const { location, token } = await server.ask("POST", "/v1/queues/mails:take", { holder: "mailer-1" });
    await server.ask("POST", `${location}:fail`, { reason, exit_status: 3 }, { "lock-token": token });
  }
  for (const to of ["ines", "ines", "ann"]) await push("mails", { channel: `to=${to}`, data: '{"template":"shipped","order":70498}' });
  await push("mails", { channel: "to=li", data: '{"template":"review"}', delay: "3h" });
  await server.ask("POST", "/v1/queues/mails:take", { holder: "mailer-2", ttl: "1h" });
  for (const image of ["boots.png", "scarf.png", "tent.png"]) await push("thumbnails", { channel: `image=${image}`, data: "width=640" });
}

/// Who waits for whom: the migration holds up the orders, and they hold up the shop.
async function crowd(server) {
  const clients = {};
  for (const name of ["order-api-1", "order-api-2", "checkout-1", "checkout-2", "stock-sync", "refunds", "cart-7", "cart-9"]) {
    clients[name] = await server.session(name);
  }
  await clients["order-api-1"].take("orders/ledger", {});
  await clients["order-api-2"].take("orders/archive", {});
  await clients["checkout-1"].take("checkout/eu", {});
  await clients["stock-sync"].take("stock/perth", {});
  await clients["order-api-1"].wait("db/orders/migrate", {});
  await clients["order-api-2"].wait("db/orders/migrate", {});
  await clients["checkout-1"].wait("orders/ledger", {});
  await clients["stock-sync"].wait("orders/ledger", {});
  await clients["refunds"].wait("orders/archive", {});
  for (const name of ["cart-7", "cart-9", "checkout-2"]) await clients[name].wait("checkout/eu", {});
  for (let run = 15; run < 27; run++) await server.wait("deploy/storefront", { holder: `ci-runner-${run}` });
  await server.wait("stock/perth", { holder: "warehouse-ui" });
  await server.wait("gpu/3", { holder: "notebook-ines" });
}
