// Values that the browser stores for the next visit, or while the tab is open. The page also works
// in a browser that stores nothing.

export const TAB = "sessionStorage";

/** A proxy may serve several clusters below one host. None of them must get another's API key. */
const BASE = new URL(".", location.href).pathname;

/** @param {string} name */
export const storedName = (name) => `tenure.${BASE === "/" || name === "theme" ? "" : BASE}${name}`;

export function recall(name, room = "localStorage") {
  try {
    return window[room].getItem(storedName(name));
  } catch {
    return null;
  }
}

export function remember(name, value, room = "localStorage") {
  try {
    window[room].setItem(storedName(name), value);
  } catch {
    // The page asks for the value again next time.
  }
}
