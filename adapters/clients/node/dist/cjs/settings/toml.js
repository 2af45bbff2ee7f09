"use strict";
// The subset of TOML that client.toml may use.
Object.defineProperty(exports, "__esModule", { value: true });
exports.parseToml = parseToml;
const BLANK = /(?:[ \t\n]|\r\n|#[^\r\n]*)*/y;
const KEY = /([\w-]+)[ \t]*=[ \t]*/y;
const END_OF_LINE = /[ \t]*(?:#[^\r\n]*)?(?:\r?\n|$)/y;
const LITERAL_STRING = /'([^'\r\n]*)'/y;
const BASIC_STRING = /"((?:[^"\\\r\n]|\\[btnfr"\\]|\\u[\da-fA-F]{4}|\\U00(?:0[\da-fA-F]|10)[\da-fA-F]{4})*)"/y;
const ESCAPE = /\\(?:u.{4}|U.{8}|.)/g;
/** The keys and values of a file. An error names the line, but quotes nothing, since the file may hold a secret. */
function parseToml(text, file) {
    const reader = new Reader(text, file);
    const table = new Map();
    while (reader.hasMore()) {
        const key = reader.take(KEY)?.[1] ?? reader.fail('expected a setting, such as zone = "prod"');
        if (table.has(key))
            reader.fail("this setting is given twice: remove one");
        table.set(key, reader.value());
        if (!reader.take(END_OF_LINE))
            reader.fail("expected the end of the line after the value");
    }
    return table;
}
class Reader {
    #text;
    #file;
    #position = 0;
    constructor(text, file) {
        this.#text = text;
        this.#file = file;
    }
    /** Skips blank lines and comments, and tells whether anything follows. */
    hasMore() {
        this.take(BLANK);
        return this.#position < this.#text.length;
    }
    take(sticky) {
        sticky.lastIndex = this.#position;
        const match = sticky.exec(this.#text);
        if (match)
            this.#position = sticky.lastIndex;
        return match;
    }
    fail(why) {
        throw new TypeError(`${this.#file}, line ${this.#text.slice(0, this.#position).split("\n").length}: ${why}`);
    }
    value() {
        if (this.take(/\[/y))
            return this.#restOfArray();
        const boolean = this.take(/true|false/y);
        if (boolean)
            return boolean[0] === "true";
        return this.#string() ?? this.fail("expected text in quotes, true, false, or a list in [ ]");
    }
    #restOfArray() {
        const strings = [];
        while (this.hasMore()) {
            const string = this.#string();
            if (string === undefined)
                break;
            strings.push(string);
            if (!this.hasMore() || !this.take(/,/y))
                break;
        }
        return this.take(/]/y) ? strings : this.fail("expected texts in quotes with commas between them, and then ]");
    }
    #string() {
        return this.take(LITERAL_STRING)?.[1] ?? this.take(BASIC_STRING)?.[1]?.replace(ESCAPE, unescaped);
    }
}
function unescaped(escape) {
    return escape.length > 2 ? String.fromCodePoint(parseInt(escape.slice(2), 16)) : String(JSON.parse(`"${escape}"`));
}
