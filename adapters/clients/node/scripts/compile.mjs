// Makes `dist`. Node.js loads dist/cjs for `import` and `require` alike, so a program has one copy of each class
// and one pool. Bundlers take dist/esm for both, since an ES bundle cannot `require` the modules of Node.js.
import { spawnSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";

const compiler = createRequire(import.meta.url).resolve("typescript/bin/tsc");

/** @param {string} options */
function tsc(options) {
    const { status } = spawnSync(process.execPath, [compiler, ...options.split(" ")], { stdio: "inherit" });
    if (status !== 0) process.exit(1);
}

rmSync("dist", { recursive: true, force: true });
tsc("--outDir dist/cjs --declaration --module commonjs --moduleResolution node10 --verbatimModuleSyntax false");
tsc("--outDir dist/esm --noCheck --removeComments");
writeFileSync("dist/cjs/package.json", '{ "type": "commonjs" }\n');
