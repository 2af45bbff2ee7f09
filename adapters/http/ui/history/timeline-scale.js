// Where times lie on the timeline.

/** @import { Period } from "./range.js" */
/** @typedef {Period & { now: number, width: number }} Scale `width` is in pixels */

/** The usual width of a letter on the timeline, and the room around a text. */
export const LETTER_PX = 7;
export const PADDING_PX = 18;

/** @type {(scale: Scale, time: number) => number} */
export const fractionOf = ({ from, to }, time) => Math.min(1, Math.max(0, (time - from) / (to - from)));

/** @type {(scale: Scale, time: number) => string} */
export const position = (scale, time) => `${fractionOf(scale, time) * 100}%`;

/** @type {(scale: Scale, period: Period) => number} */
export const pixels = (scale, { from, to }) => (fractionOf(scale, to) - fractionOf(scale, from)) * scale.width;

/** @type {(scale: Scale, period: Period) => { left: string, width: string }} */
export const extent = (scale, { from, to }) => ({ left: position(scale, from), width: `${(fractionOf(scale, to) - fractionOf(scale, from)) * 100}%` });
