// The issuers of ID tokens. `oidc-provider` is an independent, certified implementation of OpenID Connect.
// The tokens of jobs follow GitHub's "OpenID Connect reference" and GitLab's "Authentication using ID tokens".

import { constants, generateKeyPairSync, randomUUID, sign } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:https";
import OidcProvider from "oidc-provider";

const GROUPS = { ann: ["staff", "qa"], bob: ["qa", "ops"], eve: ["sales"], tim: ["guests"] };
/** It has characters that RFC 6749, 2.3.1, wants encoded. */
export const CLIENT_SECRET = "s3cret+of:the/client%";
export const GITHUB = { iss: "https://token.actions.githubusercontent.com", sub: "repo:acme/web:ref:refs/heads/main", repository: "acme/web", repository_owner_id: "42" };
export const GITLAB = { iss: "https://gitlab.com", sub: "project_path:acme/api:ref_type:branch:ref:main", project_path: "acme/api", namespace_id: "72", runner_id: 1 };

/** @param {import("node:net").Server} server */
export async function listen(server) {
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `127.0.0.1:${server.address().port}`;
}

const CURVES = { ES256: "P-256", ES384: "P-384" };

export class SigningKey {
  #kid = randomUUID();
  #alg;
  #pair;

  constructor(alg = "RS256") {
    this.#alg = alg;
    const type = alg === "EdDSA" ? "ed25519" : CURVES[alg] ? "ec" : "rsa";
    this.#pair = generateKeyPairSync(type, { modulusLength: 2048, namedCurve: CURVES[alg] });
  }

  /** @param {"publicKey" | "privateKey"} half */
  jwks(half, changes = {}) {
    return { keys: [{ ...this.#pair[half].export({ format: "jwk" }), kid: this.#kid, alg: this.#alg, use: "sig", ...changes }] };
  }

  /** @param {object} claims */
  token(claims, kid = this.#kid) {
    const alg = this.#alg;
    const iat = Math.floor(Date.now() / 1000);
    const parts = [{ typ: "JWT", alg, kid }, { jti: randomUUID(), iat, nbf: iat - 5, exp: iat + 300, ...claims }];
    const text = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    const pss = alg.startsWith("PS") && { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST };
    const key = { key: this.#pair.privateKey, dsaEncoding: "ieee-p1363", ...pss };
    return `${text}.${sign(alg === "EdDSA" ? null : `sha${alg.slice(2)}`, Buffer.from(text), key).toString("base64url")}`;
  }
}

/** A company's login. Its page asks only for a name. */
export class Provider {
  isDown = false;
  /** The paths of all requests. */
  requests = [];
  /** All codes, verifiers and access tokens. */
  secrets = [CLIENT_SECRET];
  #client;
  #oidc;

  /** @param {{ tls: object, dashboard: string, hasSecret: boolean, host?: string }} options */
  async start({ tls, dashboard, hasSecret, host }) {
    const server = createServer(tls, (request, response) => this.#serve(request, response));
    if (host) await once(server.listen(443, host), "listening");
    this.url = `https://${host ?? (await listen(server))}`;
    const proof = hasSecret ? { client_secret: CLIENT_SECRET } : { token_endpoint_auth_method: "none" };
    this.#client = { client_id: "tenure", application_type: "native", redirect_uris: [dashboard, "http://127.0.0.1/callback", "http://127.0.0.1/foreign"], ...proof };
    this.rotateKey();
    return this;
  }

  rotateKey() {
    this.key = new SigningKey();
    this.#oidc = new OidcProvider(this.url, {
      clients: [this.#client],
      jwks: this.key.jwks("privateKey"),
      claims: { email: ["email", "email_verified"], groups: ["groups"] },
      conformIdTokenClaims: false,
      pkce: { required: () => true },
      ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
      findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, email: `${sub}@acme.example`, email_verified: true, groups: GROUPS[sub] }) }),
      // The package's own pages load fonts from the internet.
      features: { devInteractions: { enabled: false }, rpInitiatedLogout: { enabled: false } },
      renderError: (context, error) => void (context.body = error),
    });
    this.#oidc.on("authorization_code.saved", ({ jti }) => this.secrets.push(jti));
    this.#oidc.on("grant.success", ({ oidc, body }) => this.secrets.push(oidc.params.code_verifier, body.access_token));
  }

  async #serve(request, response) {
    const { pathname, searchParams } = new URL(request.url, this.url);
    this.requests.push(pathname);
    if (this.isDown) return request.socket.destroy();
    if (!pathname.startsWith("/interaction/")) return this.#oidc.callback()(request, response);
    const accountId = searchParams.get("account");
    if (!accountId) return response.setHeader("content-type", "text/html").end('<form><input name="account" aria-label="Account"></form>');
    if (!GROUPS[accountId]) return this.#oidc.interactionFinished(request, response, { error: "access_denied", error_description: `${accountId} is unknown` });
    const grant = new this.#oidc.Grant({ accountId, clientId: "tenure" });
    grant.addOIDCScope((await this.#oidc.interactionDetails(request, response)).params.scope);
    return this.#oidc.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
  }
}

/** What a GitHub job with `id-token: write` can ask for its tokens. */
export class TokenService {
  /** How many of the next requests fail. */
  failures = 0;
  tokens = [];

  /** @type {(tls: object, key: SigningKey, claims?: object) => Promise<TokenService>} */
  async start(tls, key, claims) {
    const secret = randomUUID();
    const address = await listen(createServer(tls, ({ url, headers }, response) => {
      const query = new URLSearchParams(url.split("?")[1]);
      if (headers.authorization !== `Bearer ${secret}` || !query.has("api-version")) return response.writeHead(401).end();
      if (this.failures-- > 0) return response.writeHead(503).end();
      this.tokens.push(key.token({ ...GITHUB, aud: query.get("audience"), ...claims }));
      response.end(JSON.stringify({ value: this.tokens.at(-1) }));
    }));
    this.variables = { ACTIONS_ID_TOKEN_REQUEST_URL: `https://${address}/idtoken?api-version=2.0`, ACTIONS_ID_TOKEN_REQUEST_TOKEN: secret };
    return this;
  }
}
