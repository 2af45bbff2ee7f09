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
export function excludes(held, wanted) {
    return COMPATIBLE[short(wanted)]?.includes(short(held)) === false;
}
export function covers(held, wanted) {
    return COMPATIBLE[short(held)]?.every((other) => COMPATIBLE[short(wanted)]?.includes(other)) ?? false;
}
