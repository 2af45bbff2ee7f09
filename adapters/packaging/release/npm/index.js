"use strict";
const { version } = require("./package.json");

/** Returns the path of the program `tenure` for this machine. */
exports.programPath = function programPath() {
  const name = `tenure-bin-${process.platform}-${process.arch}`;
  try {
    return require.resolve(`${name}/bin/tenure`);
  } catch (cause) {
    const advice = `install the file ${name}-${version}.tgz of Tenure's release, if it has one for this machine`;
    throw new Error(`the program tenure is missing: ${advice}`, { cause });
  }
};
