// What is free in the zone's main pools.

import { useAnswer } from "../../common/api.js";
import { html } from "../../common/html.js";
import { poolRoute, poolTitle, viewRoute } from "../../common/names.js";
import { number } from "../../format.js";
import { LockLink, Trouble } from "../../parts.js";
import { devicesPath, groupByLabel, HAS_LABELS, mainPools, readDevices } from "../pools/labels.js";
import { statusOf } from "../pools/status.js";
import { BookButton } from "../sharing/booking.js";

const NAMES_SHOWN = 3;

/** @param {{ tickets: import("../../common/api.js").Ticket[], openDialog: import("../../common/hooks.js").OpenDialog }} props */
export function FreeDevices({ tickets, openDialog }) {
  const answer = useAnswer(devicesPath(HAS_LABELS), { read: readDevices });
  const { locks: all = [], cursor } = answer.body ?? {};
  const cards = mainPools(groupByLabel(all)).map(({ label, locks }) => {
    const devices = all.filter(({ lock }) => locks.has(lock));
    const free = devices.filter((device) => statusOf(device) === "free");
    return html`<li key=${label}>
      <p><a class="name" href=${poolRoute(label)}>${poolTitle(label)}</a><br /> <strong>${number(free.length)}</strong> of ${number(devices.length)}${cursor && "+"} free</p>
      <${BookButton} devices=${devices} labels=${label} tickets=${tickets} openDialog=${openDialog} />
      ${free.length > 0 && html`<p class="names">${free.slice(0, NAMES_SHOWN).map(({ lock }) => html`<${LockLink} lock=${lock} /> `)}${free.length > NAMES_SHOWN && "…"}</p>`}
    </li>`;
  });
  return html`<section>
    <div class="heading"><h2>Free devices</h2><p><a href=${viewRoute("pools")}>All pools</a></p></div>
    <${Trouble} told=${answer} />
    <ul class="cards free-devices" aria-label="Free devices">${cards}</ul>
  </section>`;
}
