// The rules for the scripts of the dashboard and of its tests.

import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  {
    rules: {
      eqeqeq: "error",
      "max-lines": ["error", 800],
      "max-lines-per-function": ["error", 70],
      "no-var": "error",
      "prefer-const": "error",
    },
  },
  { files: ["adapters/**"], languageOptions: { globals: globals.browser } },
  // Tests run in Node.js, and pass functions to the browser.
  { files: ["tests/**"], languageOptions: { globals: { ...globals.node, ...globals.browser } } },
];
