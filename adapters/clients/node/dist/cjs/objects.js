"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.merged = merged;
/** `{ ...first, ...second }`. In Node.js 20, a literal that begins with a spread and adds properties is much slower. */
function merged(first, second) {
    return Object.assign({}, first, second);
}
