export type TomlValue = string | boolean | string[];
/** The keys and values of a file. An error names the line, but quotes nothing, since the file may hold a secret. */
export declare function parseToml(text: string, file: string): Map<string, TomlValue>;
