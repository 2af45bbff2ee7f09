// The template tag of all views. It shows invisible characters as escapes, so that a name cannot
// pass for another, or reverse the text around it. Links, fields and requests keep the exact text.

import { html as parse } from "../vendor/preact.js";

/** These shape words and emoji, but are invisible after a character of ASCII or after an escape. */
const JOINER_OR_VARIATION = String.raw`[\p{Join_Control}\p{Variation_Selector}]`;
/** As in core/src/base/value_parsers/invisible_chars.rs, except for line feeds and tabs, which lay out data. */
const ALWAYS_INVISIBLE = String.raw`(?![\n\t \u3000]|${JOINER_OR_VARIATION})[\p{Cc}\p{White_Space}\p{Default_Ignorable_Code_Point}\ufff9-\ufffb]`;
const INVISIBLE = new RegExp(String.raw`(?:${ALWAYS_INVISIBLE}|(?<!\P{ASCII})${JOINER_OR_VARIATION})${JOINER_OR_VARIATION}*`, "gu");
/** The attributes that people read or hear. */
const TEXT_ATTRIBUTES = ["title", "label", "aria-label"];

/**
 * The text with escapes such as `\u202e`, as the command line prints them.
 * @param {string} text
 */
export const escapeInvisible = (text) => text.replace(INVISIBLE, (run) => run.split("").map(escapeUnit).join(""));

/** @param {string} unit one of UTF-16 */
const escapeUnit = (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;

/**
 * Escapes the texts of a tree of Preact. A second pass changes nothing, so templates can be nested.
 * @param {any} node
 * @returns {any}
 */
function escapeTree(node) {
  if (typeof node === "string") return escapeInvisible(node);
  if (Array.isArray(node)) return node.map(escapeTree);
  const props = node?.props;
  if (props?.children) props.children = escapeTree(props.children);
  if (props && typeof node.type === "string") {
    for (const name of TEXT_ATTRIBUTES) if (props[name]) props[name] = escapeTree(props[name]);
  }
  return node;
}

/** @type {typeof parse} */
export const html = (strings, ...values) => escapeTree(parse(strings, ...values));
