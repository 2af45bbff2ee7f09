import { Address } from "../settings/address.js";
const MOST = { owners: 9, members: 64, address: 260 };
const ADDRESS = /^(\[[\da-f:.]{2,45}\]|([\w-]{1,63}\.)*[\w-]{1,63}\.?):0*[1-9]\d*$/i;
const ID = /^[ -~]{1,256}$/;
export function ownerIn({ headers }, from) {
    const { "tenure-owner": text, "tenure-group": group } = headers;
    const words = typeof text === "string" ? text.split(",").map((word) => word.trim()) : undefined;
    return words && words.length <= MOST.owners ? hintOf(group, words, from) : undefined;
}
export function membersIn({ headers }, from) {
    const text = headers["tenure-members"];
    if (typeof text !== "string")
        return undefined;
    try {
        const { version, group, addresses, dev } = JSON.parse(text);
        if (!isId(version) || !Array.isArray(addresses) || addresses.length > MOST.members)
            return undefined;
        const hint = hintOf(group, addresses, from);
        return hint && { ...hint, version, isDev: dev === true };
    }
    catch {
        return undefined;
    }
}
function isId(text) {
    return typeof text === "string" && ID.test(text);
}
function hintOf(group, words, { protocol, needsProof }) {
    const isValid = (word) => typeof word === "string" &&
        word.length <= MOST.address &&
        ADDRESS.test(word) &&
        URL.canParse(`${protocol}//${word}`);
    if (!isId(group) || !words.every(isValid))
        return undefined;
    const addresses = words.map((word) => Object.assign(new Address(`${protocol}//${word}`), { needsProof }));
    return { group, addresses: addresses.filter((address) => protocol === "https:" || address.isLoopback) };
}
