// Imitates a provider by a description of its tokens. Its authorization endpoint signs one person in without a question.

import { createHash, randomUUID } from "node:crypto";
import { createServer } from "node:https";
import { text } from "node:stream/consumers";
import { CLIENT_SECRET, listen, SigningKey } from "./issuers.mjs";

export class Imitation {
  /** The paths of all requests, below the issuer. */
  requests = [];
  /** The addresses that its client has registered. They are compared whole. */
  redirects = [];
  #codes = new Map();
  #accessToken = randomUUID();

  /**
   * @param {{ token: object, userInfo?: object | number, scopes?: string[], alg?: string, jwk?: object, discovery?: object }} profile
   * `userInfo` is a document or a status.
   */
  constructor(profile) {
    this.profile = profile;
    this.key = new SigningKey(profile.alg);
  }

  /** @type {(tls: object, path?: string) => Promise<string>} */
  async start(tls, path = "") {
    const address = await listen(createServer(tls, async (request, response) => {
      const url = new URL(request.url, this.url);
      const fields = Object.fromEntries(new URLSearchParams((await text(request)) || url.search));
      const [status, body] = this.#answer(url.pathname.slice(path.replace(/\/$/, "").length), fields, request.headers.authorization);
      response.writeHead(status, status === 302 ? { location: body } : { "content-type": "application/json" }).end(JSON.stringify(body));
    }));
    this.url = `https://${address}${path}`;
    return this.url;
  }

  #answer(path, fields, authorization) {
    this.requests.push(path);
    const { token, userInfo = token, scopes, jwk, discovery } = this.profile;
    const base = this.url.replace(/\/$/, "");
    switch (path) {
      case "/.well-known/openid-configuration": {
        const endpoints = ["authorization", "token", "userinfo"].map((name) => [`${name}_endpoint`, `${base}/${name}`]);
        return [200, { issuer: this.url, jwks_uri: `${base}/keys`, scopes_supported: scopes, ...Object.fromEntries(endpoints), ...discovery }];
      }
      case "/keys":
        return [200, this.key.jwks("publicKey", jwk)];
      case "/authorization":
        return this.#authorize(fields);
      case "/token":
        return this.#redeem(fields, authorization);
      case "/userinfo":
        if (authorization !== `Bearer ${this.#accessToken}`) return [401, {}];
        return typeof userInfo === "number" ? [userInfo, {}] : [200, { sub: token.sub, ...userInfo }];
      default:
        return [404, {}];
    }
  }

  #authorize(fields) {
    if (!this.redirects.includes(fields.redirect_uri)) return [400, { error: "redirect_uri_mismatch" }];
    if (fields.scope.split(" ").some((scope) => this.profile.scopes?.includes(scope) === false)) return [400, { error: "invalid_scope" }];
    const code = randomUUID();
    this.#codes.set(code, fields);
    return [302, `${fields.redirect_uri}?${new URLSearchParams({ code, state: fields.state })}`];
  }

  #redeem({ code, code_verifier, redirect_uri }, authorization = "") {
    const credentials = atob(authorization.replace("Basic ", "")).split(":").map(decodeURIComponent);
    if (credentials.join() !== `tenure,${CLIENT_SECRET}`) return [401, { error: "invalid_client" }];
    const asked = this.#codes.get(code);
    this.#codes.delete(code);
    const challenge = createHash("sha256").update(code_verifier).digest("base64url");
    if (asked?.code_challenge !== challenge || asked.redirect_uri !== redirect_uri) return [400, { error: "invalid_grant" }];
    const claims = { iss: this.url, aud: "tenure", nonce: asked.nonce, ...this.profile.token };
    return [200, { token_type: "Bearer", access_token: this.#accessToken, id_token: this.key.token(claims) }];
  }
}
