// The visit to the identity provider: the code flow of OpenID Connect Core, section 3.1, with PKCE (RFC 7636).

import { recall, remember, TAB } from "../memory.js";

/**
 * @typedef {{ issuer: string, client_id: string, authorization_endpoint: string, scope: string }} Provider
 * @typedef {{ state: string, page: string, form: Record<string, string> }} Attempt The tab stores it during the visit.
 * @typedef {{ form?: Record<string, string>, refusal?: string }} Reply The fields for `POST /v1/login`, or why there are none.
 */

export const REDIRECT_URI = location.origin + location.pathname;

/** @param {Uint8Array} bytes */
const base64Url = (bytes) => btoa(String.fromCharCode(...bytes)).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
const randomText = () => base64Url(crypto.getRandomValues(new Uint8Array(32)));

/** @param {Provider} provider */
export async function visitProvider({ issuer, client_id, authorization_endpoint, scope }) {
  const state = randomText();
  const verifier = randomText();
  const shared = { client_id, redirect_uri: REDIRECT_URI, nonce: randomText() };
  const attempt = JSON.stringify({ state, page: location.href, form: { ...shared, issuer, code_verifier: verifier } });
  remember("sign-in", attempt, TAB);
  if (recall("sign-in", TAB) !== attempt) throw new Error("To sign in, allow this site to store data in your browser.");
  const challenge = base64Url(new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier))));
  const params = { ...shared, state, scope, response_type: "code", code_challenge: challenge, code_challenge_method: "S256" };
  const url = new URL(authorization_endpoint);
  for (const [name, value] of Object.entries(params)) url.searchParams.set(name, value);
  location.assign(url);
}

/**
 * Replaces the provider's reply in the address bar with the page that was open.
 * @returns {Reply | undefined}
 */
function takeReply() {
  const { state, code, iss, error, error_description: description } = Object.fromEntries(new URLSearchParams(location.search));
  if (!code && !error) return undefined;
  /** @type {Attempt | null} */
  const attempt = JSON.parse(recall("sign-in", TAB) || "null");
  remember("sign-in", "", TAB);
  history.replaceState(null, "", attempt?.page ?? REDIRECT_URI);
  if (!attempt || attempt.state !== state) return { refusal: "This sign-in did not begin in this tab. Sign in again." };
  // RFC 9207: one provider must not get the code of another.
  if (iss !== undefined && iss !== attempt.form.issuer) return { refusal: "Another provider than the chosen one has answered. Sign in again." };
  return error ? { refusal: `The provider refused the sign-in: ${description ?? error}` } : { form: { ...attempt.form, code } };
}

export const reply = takeReply();
