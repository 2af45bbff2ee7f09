// The login with an API key, at servers that require one.

import { hasKey } from "./ask.js";
import { html } from "./common/html.js";
import { logIn, logOut, useAsk } from "./live.js";
import { useState } from "./vendor/preact.js";

/// Asks for an API key. `why` is the problem with the last one.
export function Login({ why }) {
  const [isSent, send] = useState(false);
  const submit = async (event) => {
    event.preventDefault();
    send(true);
    await logIn(new FormData(event.target).get("key").trim());
    send(false);
  };
  return html`<main id="main" class="login">
    <h1>Log in</h1>
    ${why && html`<p class="trouble" role="alert">${why}</p>`}
    <form onSubmit=${submit}>
      <label class="field"><span>API key</span>
        <input name="key" type="password" required pattern="\\s*tnr_\\w+\\s*" title="It begins with tnr_" autocomplete="off" ref=${focus} /></label>
      <button disabled=${isSent}>Log in</button>
    </form>
    <p class="soft">An admin makes one: <code>tenure user add NAME --allow 'read *' --zone '*'</code>. This tab forgets it when you close it.</p>
  </main>`;
}

const focus = (input) => input?.focus();

/// The name of the user who is logged in. Empty at servers that require no key.
export function User({ name }) {
  return html`${name && html`<span class="user" title=${name}>${name}</span>`}
    ${hasKey() && html`<button class="out" onClick=${logOut}>Log out</button>`}`;
}

export const useMe = () => useAsk("/v1/me", 15, false).body;
