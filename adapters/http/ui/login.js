// The login page, at servers that require an API key.

import { hasKey, isSignedIn } from "./ask.js";
import { html } from "./common/html.js";
import { logIn, logOut, useAsk } from "./live.js";
import { SignIn } from "./sign-in/sign-in.js";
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
    <${SignIn} />
    <form onSubmit=${submit}>
      <label class="field"><span>API key</span>
        <input name="key" type="password" required pattern="\\s*tnr_\\w+\\s*" title="It begins with tnr_" autocomplete="off" ref=${focus} /></label>
      <button disabled=${isSent}>Log in</button>
    </form>
    <p class="soft">An admin makes one: <code>tenure user add NAME --allow 'lock staging/*'</code> lets you see and book those systems. This tab forgets the key when you close it.</p>
  </main>`;
}

const focus = (input) => input?.focus();

/// The name of the user who is logged in. Empty at servers that require no key.
export function User({ name }) {
  const shown = isSignedIn() ? name?.split("+").at(-1) : name;
  return html`${name && html`<span class="user" title=${name}>${shown}</span>`}
    ${hasKey() && html`<button class="out" onClick=${logOut}>Log out</button>`}`;
}

export const useMe = () => useAsk("/v1/me", 15, false).body;
