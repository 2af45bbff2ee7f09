export function merged(first, second) {
    return Object.assign({}, first, second);
}
