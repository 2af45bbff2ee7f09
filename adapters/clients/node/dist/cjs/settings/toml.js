"use strict";
// The subset of TOML that client.toml may use.
Object.defineProperty(exports, "__esModule", { value: true });
exports.parseToml = parseToml;
const BLANK = /(?:[ \t\n]|\r\n|#[^\r\n]*)*/y;
const KEY = /([\w-]+(?:[ \t]*\.[ \t]*[\w-]+)*)[ \t]*=[ \t]*/y;
const HEADER = /\[([\w. \t-]+)]/y;
const NUMBER = /[+-]?(?:0[xob][\da-fA-F_]+|\d[\d_]*(?:\.[\d_]+)?(?:[eE][+-]?[\d_]+)?|inf|nan)/y;
const END_OF_LINE = /[ \t]*(?:#[^\r\n]*)?(?:\r?\n|$)/y;
const LITERAL_STRING = /'([^'\r\n]*)'/y;
const BASIC_STRING = /"((?:[^"\\\r\n]|\\[btnfr"\\]|\\u[\da-fA-F]{4}|\\U00(?:0[\da-fA-F]|10)[\da-fA-F]{4})*)"/y;
const ESCAPE = /\\(?:u.{4}|U.{8}|.)/g;
/** An error names the line, but quotes nothing, since the file may hold a secret. */
function parseToml(text, file) {
    let position = 0;
    const place = () => `${file}, line ${text.slice(0, position).split("\n").length}`;
    function fail(why) {
        throw new TypeError(`${place()}: ${why}`);
    }
    function take(sticky) {
        sticky.lastIndex = position;
        const match = sticky.exec(text);
        if (match)
            position = sticky.lastIndex;
        return match;
    }
    function value() {
        if (take(/\[/y))
            return restOfArray();
        const word = (take(/true|false/y) ?? take(NUMBER))?.[0];
        if (word)
            return word === "true" || (word !== "false" && Number(word));
        const string = take(LITERAL_STRING)?.[1] ?? take(BASIC_STRING)?.[1]?.replace(ESCAPE, unescaped);
        return string ?? fail("expected text in quotes, a number, true, false, or a list in [ ]");
    }
    function restOfArray() {
        const values = [];
        while (take(BLANK) && text[position] !== "]") {
            values.push(value());
            take(BLANK);
            if (!take(/,/y))
                break;
        }
        return take(/]/y) ? values : fail("expected values with commas between them, and then ]");
    }
    const entries = [];
    let table = [];
    while (take(BLANK) && position < text.length) {
        const header = take(HEADER)?.[1];
        const name = header ?? take(KEY)?.[1] ?? fail('expected a setting, such as zone = "prod"');
        const path = [...(header ? [] : table), ...name.split(".").map((part) => part.trim())];
        if (entries.some((each) => each.path.join() === path.join()))
            fail("this is given twice: remove one");
        if (header)
            table = path;
        entries.push({ path, place: place(), value: header ? undefined : value() });
        if (!take(END_OF_LINE))
            fail("expected the end of the line");
    }
    return entries;
}
function unescaped(escape) {
    return escape.length > 2 ? String.fromCodePoint(parseInt(escape.slice(2), 16)) : String(JSON.parse(`"${escape}"`));
}
