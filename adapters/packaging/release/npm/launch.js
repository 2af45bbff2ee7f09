// Prints the shell commands that start the program. On Linux, the input is the environment that the shell was given.
// dash and BusyBox drop variables such as `a.b`, so `env` restores them. The shell of macOS keeps them.
"use strict";
const entries = require("node:fs").readFileSync(0, "latin1").split("\0").filter((entry) => entry.indexOf("=") > 0);
const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;

try {
  const path = Buffer.from(require("./index.js").programPath()).toString("latin1");
  const command = `${path.includes("=") ? "nice -n 0" : ""} ${quoted(path)} "$@"`; // `env` would take it for a variable
  // Other users can read arguments, so the values pass through variables, unless `env` lacks -S, as in BusyBox.
  const exact = `if /usr/bin/env -S -i 2>/dev/null; then
    export ${entries.map((entry, index) => `_${index}=${quoted(entry)}`).join(" ")}
    exec /usr/bin/env -S '-i -- ${entries.map((_, index) => `\${_${index}}`).join(" ")}' ${command}
  fi\n`;
  const dropped = entries.filter((entry) => !/^[a-z_]\w*=/i.test(entry)).map(quoted);
  process.stdout.write(`${entries.length ? exact : ""}exec /usr/bin/env -- ${dropped.join(" ")} ${command}`, "latin1");
} catch (error) {
  console.error(`error: ${error.message}`);
  process.exitCode = 1;
}
