// The part of the login page that exchanges an identity for a signed API key. It is empty without a trust rule for this page.

import { askUntil, Silence, withParams } from "../ask.js";
import { html } from "../common/html.js";
import { live, showLogin, signIn } from "../live.js";
import { useEffect, useState } from "../vendor/preact.js";
import { REDIRECT_URI, reply, visitProvider } from "./redirect.js";

/**
 * @import { Provider } from "./redirect.js"
 * @typedef {{ user: string, api_key: string }} SignedKey
 */

/** The server may make three requests to the provider, of up to 5 s each. */
const TIMEOUT_MS = 20_000;

/** @param {Error} error */
const showError = (error) => live.stranger && showLogin(error instanceof Silence ? "The server does not answer." : error.message);

export function SignIn() {
  // After a logout, the reply must not sign anybody in.
  const [form, setForm] = useState(live.visit === 0 ? reply?.form : undefined);
  const [keys, setKeys] = useState(/** @type {SignedKey[]} */ ([]));
  useEffect(() => {
    if (!form) return;
    askUntil("/v1/login", AbortSignal.timeout(TIMEOUT_MS), form)
      .then((body) => (body.keys.length === 1 ? signIn(body.keys[0].api_key) : setKeys(body.keys)), showError)
      .finally(() => setForm(undefined));
  }, []);
  if (form) return html`<p class="sign-in" role="status">Signing in…</p>`;
  if (!keys.length) return html`<${Providers} />`;
  return html`<div class="sign-in">
    <p>Choose a user. Each has its own permissions and bookings.</p>
    ${keys.map((key) => html`<button class="primary" onClick=${() => signIn(key.api_key)}>Continue as ${key.user}</button>`)}
  </div>`;
}

function Providers() {
  const [{ providers = [], outage }, setAnswer] = useState(/** @type {{ providers?: Provider[], outage?: string }} */ ({}));
  const load = () => void askUntil(withParams("/v1/login", { redirect_uri: REDIRECT_URI }), AbortSignal.timeout(TIMEOUT_MS))
    .then(setAnswer, (error) => error.status < 500 || setAnswer({ outage: error.message }));
  useEffect(load, []);
  if (outage) return html`<div class="sign-in"><p class="warning">Sign-in is not available: ${outage}</p><button onClick=${load}>Try again</button></div>`;
  /** @param {Provider} provider */
  const labelOf = ({ issuer, client_id: client }) => (providers.length > 1 ? `Sign in at ${new URL(issuer).host} (${client})` : "Sign in");
  return providers.length > 0 && html`<div class="sign-in">
    ${providers.map((provider) => html`<button class="primary" onClick=${() => visitProvider(provider).catch(showError)}>${labelOf(provider)}</button>`)}
  </div>`;
}
