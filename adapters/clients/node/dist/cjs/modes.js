"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.excludes = excludes;
exports.covers = covers;
/** The modes that another holder may have at the same time. */
const COMPATIBLE = {
    nl: ["nl", "cr", "cw", "pr", "pw", "ex"],
    cr: ["nl", "cr", "cw", "pr", "pw"],
    cw: ["nl", "cr", "cw"],
    pr: ["nl", "cr", "pr"],
    pw: ["nl", "cr"],
    ex: ["nl"],
};
function short(mode) {
    return { exclusive: "ex", shared: "pr" }[mode] ?? mode;
}
/** An unknown mode excludes nothing here. The servers refuse it. */
function excludes(held, wanted) {
    return COMPATIBLE[short(wanted)]?.includes(short(held)) === false;
}
/** Whether `held` excludes all that `wanted` does. */
function covers(held, wanted) {
    return COMPATIBLE[short(held)]?.every((other) => COMPATIBLE[short(wanted)]?.includes(other)) ?? false;
}
