// The width of an element, for drawings that depend on it.

import { useLayoutEffect, useState } from "../vendor/preact.js";

/**
 * @param {{ current: HTMLElement | null }} ref an element that exists as long as the component
 * @returns {number} pixels; 0 before the first layout
 */
export function useWidth(ref) {
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const element = /** @type {HTMLElement} */ (ref.current);
    const observer = new ResizeObserver(() => setWidth(element.clientWidth));
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return width;
}
