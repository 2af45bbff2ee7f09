/** `{ ...first, ...second }`. In Node.js 20, a literal that begins with a spread and adds properties is much slower. */
export function merged<First extends object, Second extends object>(first: First, second: Second) {
    return Object.assign({}, first, second) as Omit<First, keyof Second> & Second;
}
