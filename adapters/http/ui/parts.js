// Components that several views use. All text goes through `html`, which never reads it as markup.

import { html } from "./common/html.js";
import { isBooking, lockTitle, SHORT_NAME, shortenName, shortenPath, splitWords, viewRoute } from "./common/names.js";
import { useEffect, useRef, useState } from "./vendor/preact.js";

/// How long after the last key a search starts.
const TYPING_MS = 250;
const LINK_PATH_MAX = 28;

export const lockRoute = (lock) => viewRoute(`lock/${encodeURIComponent(lock)}`);

/// A name that wraps at its separators if it is long.
export const Name = ({ name }) => (name.length > SHORT_NAME ? splitWords(name).map((word) => html`${word}<wbr />`) : html`<span class="short-name">${name}</span>`);

/// The name of a client, as a link if it is a web address. `text` is what is shown of it.
export function ClientName({ name, text }) {
  const url = /^https?:\/\/\S+$/i.test(name) && URL.canParse(name) && new URL(name);
  const shown = text ?? shortenPath(name);
  const content = shown === name ? html`<${Name} name=${name} />` : html`<span class="whole" title=${name}>${shown}</span>`;
  if (!url) return content;
  // A shortened link still says where it leads.
  const withHost = !text && shown !== name && html`${url.host}/<wbr /><span class="whole">${shortenName(url.pathname.slice(1) + url.search, (path) => path.length <= LINK_PATH_MAX) || "…"}</span>`;
  return html`<a class="external" href=${name} title=${name} target="_blank" rel="noreferrer">${withHost || content}</a>`;
}

/// A person with the reason of a booking, `ann · load test`, or a job: `nightly (user ci, owner run-7)`.
export function Client({ holder, user, owner, text }) {
  const name = html`<${ClientName} name=${holder} text=${text} />`;
  if (isBooking({ user, owner })) return html`<strong class="person">${owner}</strong>${holder !== owner && html` · ${name}`}`;
  const accounts = [user && user !== holder && `user ${user}`, owner && `owner ${owner}`].filter(Boolean);
  return html`${name}${accounts.length > 0 && html` <span class="soft accounts">(${accounts.join(", ")})</span>`}`;
}

export const LockName = ({ lock }) => html`<span class="name"><${Name} name=${lockTitle(lock)} /></span>`;

export const LockLink = ({ lock }) => html`<a class="name" href=${lockRoute(lock)} title=${lock}><${Name} name=${lockTitle(lock)} /></a>`;

/// The state of a lock or of a server, as a sign and a word.
export const State = ({ kind, children }) => html`<span class="state ${kind}"><i></i>${children ?? kind}</span>`;

/// A table, which is shown as a list on a phone. A column consists of its title, a function that
/// shows a row, and a class. It may also be empty.
export function Table({ label, columns: wished, rows, keyOf }) {
  const columns = wished.filter(Boolean);
  const row = (one) => html`<tr role="row" key=${keyOf(one)}>
    ${columns.map(([title, show, kind]) => html`<td role="cell" class=${kind} data-title=${title}>${show(one)}</td>`)}
  </tr>`;
  return html`<table role="table" aria-label=${label}>
    <thead role="rowgroup"><tr role="row">
      ${columns.map(([title, , kind]) => html`<th role="columnheader" scope="col" class=${kind}>${title}</th>`)}
    </tr></thead>
    <tbody role="rowgroup">${rows.map(row)}</tbody>
  </table>`;
}

/// Why a view has nothing to show, or nothing new.
export function Trouble({ told }) {
  if (told.problem) return html`<p class="trouble" role="alert">${told.problem.message}</p>`;
  return !told.body && html`<p class="empty soon">The server has not answered yet.</p>`;
}

export const Empty = ({ children }) => html`<p class="empty">${children}</p>`;

const view = () => location.hash.split("?")[0];

/// A text field that reports its value a moment after the last key, unless the user has left the
/// view by then.
export function Field({ label, value, onText, hint, wide }) {
  const [text, write] = useState(value);
  const typing = useRef({ told: value });
  typing.current.tell = onText;
  useEffect(() => {
    // The field's own value comes back without outer spaces, perhaps after the user has typed more.
    if (value === typing.current.told) return;
    typing.current.told = value;
    clearTimeout(typing.current.timer);
    write(value);
  }, [value]);
  const typed = (event) => {
    const next = event.target.value;
    const own = view();
    write(next);
    clearTimeout(typing.current.timer);
    typing.current.timer = setTimeout(() => {
      if (view() !== own) return;
      typing.current.told = next.trim();
      typing.current.tell(next.trim());
    }, TYPING_MS);
  };
  return html`<label class=${wide ? "field wide" : "field"}><span>${label}</span>
    <input type="search" value=${text} placeholder=${hint} onInput=${typed} autocomplete="off" spellcheck="false" />
  </label>`;
}

/// The buttons for a list that the server returns in pages. `cursors` are those of the previous
/// pages.
export function Pages({ cursors, next, go, children }) {
  if (!next && !cursors.length) return html`<p class="pages">${children}</p>`;
  return html`<nav class="pages" aria-label="Pages">
    <span>${children}</span>
    <button disabled=${!cursors.length} onClick=${() => go(cursors.slice(0, -1))}>Earlier</button>
    <span>page ${cursors.length + 1}</span>
    <button disabled=${!next} onClick=${() => go([...cursors, next])}>Later</button>
  </nav>`;
}
