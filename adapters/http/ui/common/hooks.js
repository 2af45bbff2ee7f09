// State that several views need: the page of a list, the open dialog, and the width of an element.

import { useLayoutEffect, useRef, useState } from "../vendor/preact.js";

/**
 * The cursors of the previous pages. A cursor is valid only for its own list, so they are forgotten
 * when the `filter` changes.
 * @param {string} filter
 * @returns {[string[], (cursors: string[]) => void]}
 */
export function useCursors(filter) {
  const [state, setState] = useState({ filter, cursors: /** @type {string[]} */ ([]) });
  return [state.filter === filter ? state.cursors : [], (cursors) => setState({ filter, cursors })];
}

/** @typedef {(render: (onClose: () => void) => unknown) => void} OpenDialog */

/**
 * The dialog of a view, if one is open, and a function that opens one. It belongs to the view,
 * because its action may remove the row that opened it.
 * @returns {[unknown, OpenDialog]}
 */
export function useDialog() {
  const [dialog, setDialog] = useState(/** @type {unknown} */ (undefined));
  return [dialog, (render) => setDialog(render(() => setDialog(undefined)))];
}

/**
 * A reference for an element, and the width of that element in pixels.
 * @returns {[{ current: Element | null }, number]}
 */
export function useWidth() {
  const element = useRef(/** @type {Element | null} */ (null));
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const target = /** @type {Element} */ (element.current);
    const observer = new ResizeObserver(() => setWidth(target.clientWidth));
    setWidth(target.clientWidth);
    observer.observe(target);
    return () => observer.disconnect();
  }, []);
  return [element, width];
}
