// The manual's row for each provider, against an imitation with the tokens that the provider's documentation describes.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { Imitation } from "./imitation.mjs";
import { startLogin } from "./person.mjs";
import { example, Site } from "./site.mjs";

const ADDRESS = "ann@acme.example";
const VERIFIED = { email: ADDRESS, email_verified: true };
const SCOPES = ["openid", "email", "profile"];
const WITH_GROUPS = [...SCOPES, "groups"];
const PROVIDERS = {
  // "ID token claims reference": it has no `email_verified`. Its keys name no algorithm.
  "Entra ID": { token: { sub: "AAAA", oid: "20cd", email: ADDRESS, preferred_username: ADDRESS, roles: ["qa"] }, userInfo: { email: ADDRESS }, scopes: SCOPES, jwk: { alg: undefined } },
  // "Scope-dependent claims": beside an access token, the org server's ID token is thin.
  Okta: { token: { sub: "00u1", email: ADDRESS, preferred_username: ADDRESS }, userInfo: { ...VERIFIED, groups: ["Everyone", "qa"] }, scopes: WITH_GROUPS, asksUserInfo: true },
  Google: { token: { sub: "1077", azp: "tenure", hd: "acme.example", ...VERIFIED }, scopes: SCOPES },
  Keycloak: { token: { sub: "f3a1", typ: "ID", azp: "tenure", groups: ["/qa"], ...VERIFIED }, scopes: WITH_GROUPS },
  Auth0: { token: { sub: "auth0|65a1", "https://acme.example/roles": ["qa"], ...VERIFIED }, scopes: SCOPES },
  // "Verify email addresses": by default, none counts as verified.
  Authentik: { token: { sub: "9c0e", preferred_username: "ann", groups: ["qa"], email: ADDRESS, email_verified: false }, scopes: SCOPES, name: "ann" },
  Dex: { token: { sub: "CgNhbm4", groups: ["qa"], ...VERIFIED }, scopes: WITH_GROUPS },
};
const MEMBER = { sub: "ann", groups: ["qa"], ...VERIFIED };
const THIN = { sub: "ann", email: ADDRESS };
const REFUSED = {
  "UserInfo has another sub": { token: THIN, userInfo: { ...MEMBER, sub: "eve" } },
  "UserInfo has no sub": { token: THIN, userInfo: { ...MEMBER, sub: undefined } },
  "UserInfo is too large": { token: THIN, userInfo: { ...MEMBER, picture: "x".repeat(300_000) } },
  "UserInfo fails": { token: THIN, userInfo: 500 },
  "there is no UserInfo": { token: THIN, userInfo: MEMBER, discovery: { userinfo_endpoint: undefined } },
  "UserInfo verifies another address": { token: THIN, userInfo: { ...MEMBER, email: "eve@acme.example" } },
  "only UserInfo calls the address verified": { token: { ...MEMBER, groups: undefined, email_verified: false }, userInfo: MEMBER },
  "the key is for another algorithm": { token: MEMBER, alg: "RS512", jwk: { alg: "RS256" } },
  "the key is for encryption": { token: MEMBER, jwk: { use: "enc" } },
};
const ALGORITHMS = ["RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"];

const rows = readFileSync("docs/operate/sign-in.md", "utf8").split("### Providers\n\n")[1].split("\n\n")[0].split("\n").slice(2).map((line) => {
  const [, provider, issuer, claim, name, notes] = line.replaceAll("`", "").split("|").map((cell) => cell.trim());
  return { provider, issuer, claim, name, callback: /http:\S+callback/.exec(notes)?.[0] };
});
const profiles = { ...PROVIDERS, ...REFUSED, ...Object.fromEntries(ALGORITHMS.map((alg) => [alg, { token: MEMBER, alg }])) };
const imitations = Object.fromEntries(Object.entries(profiles).map(([name, profile]) => [name, new Imitation(profile)]));
const site = new Site();
before(() => site.start((tls) => Promise.all(Object.entries(imitations).map(([name, imitation]) => {
  const issuer = rows.find(({ provider }) => provider === name)?.issuer;
  return imitation.start(tls, issuer?.replace(/^https:..[^/]*/, ""));
}))));
after(() => site.stop());

/** Leaves the manual's rule for people as the only one, with the values of a row. */
async function trust(issuer, { claim = "groups=qa", name = "--name email", callback = "http://127.0.0.1:8250/callback" } = {}) {
  const rule = example("People", "sh").replace("https://login.example", issuer).replace("groups=qa", claim).replace("--name email", name)
    .replace(/http:\S+callback/, callback);
  await site.configure(`tenure user rm testers 2>&1 || true\n${rule}`);
  return [`${site.url}/ui`, callback];
}

async function visit(url) {
  const answer = await fetch(url, { redirect: "manual" });
  assert.equal(answer.status, 302, await answer.text());
  return new URL(answer.headers.get("location"));
}

/** Sends the requests of the dashboard. */
async function signIn() {
  const redirect_uri = `${site.url}/ui`;
  const [{ issuer, client_id, scope, authorization_endpoint }] = (await site.get(`login?${new URLSearchParams({ redirect_uri })}`)).providers;
  const code_verifier = "v".repeat(43);
  const common = { client_id, redirect_uri, nonce: "n" };
  const query = new URLSearchParams({ ...common, scope, state: "s", code_challenge: createHash("sha256").update(code_verifier).digest("base64url") });
  const code = (await visit(`${authorization_endpoint}?${query}`)).searchParams.get("code");
  return site.login({ ...common, issuer, code, code_verifier });
}

test("the manual has a row for each imitated provider", () => assert.deepEqual(rows.map(({ provider }) => provider), Object.keys(PROVIDERS)));

for (const row of rows) {
  test(`a person signs in at ${row.provider}, in the dashboard and on the command line`, async () => {
    const imitation = imitations[row.provider];
    const { name = ADDRESS, asksUserInfo = false } = imitation.profile;
    await trust(row.issuer, row); // it is also accepted with the real issuer
    imitation.redirects = await trust(imitation.url, row);
    assert.equal((await signIn()).keys?.[0].name, `testers+${name}`, site.read("log").slice(-400));
    const { url, done } = await startLogin(site);
    await fetch(await visit(url));
    assert.match((await done).stdout, new RegExp(`testers\\+${name}`));
    assert.equal(imitation.requests.filter((path) => path === "/userinfo").length, asksUserInfo ? 2 : 0);
  });
}

for (const [names, status] of [[ALGORITHMS, 200], [Object.keys(REFUSED), 401]]) {
  for (const name of names) {
    test(`a sign-in gets ${status}: ${name}`, async () => {
      imitations[name].redirects = await trust(imitations[name].url);
      assert.equal((await signIn()).status, status, site.read("log").slice(-400));
    });
  }
}

test("a failure of UserInfo spares a rule that needs nothing from it", async () => {
  const imitation = imitations["UserInfo fails"];
  imitation.redirects = await trust(imitation.url);
  await site.configure(`tenure user trust guests --issuer ${imitation.url} --audience tenure --claim sub=ann --name sub --redirect https://locks.example/ui`);
  assert.deepEqual((await signIn()).keys?.map(({ name }) => name), ["guests+ann"]);
});
