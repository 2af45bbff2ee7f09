export type TomlValue = string | number | boolean | TomlValue[];
/** A key with its value, or the header of a table. */
export interface Entry {
    /** The parts of its name, after those of its table. */
    path: string[];
    value?: TomlValue;
    /** The file and the line. */
    place: string;
}
/** An error names the line, but quotes nothing, since the file may hold a secret. */
export declare function parseToml(text: string, file: string): Entry[];
