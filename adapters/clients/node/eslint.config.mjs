import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import ts from "typescript-eslint";

export default defineConfig(
    { ignores: ["dist", "build", "src/openapi.ts", "test/program-*"] },
    js.configs.recommended,
    ts.configs.recommendedTypeChecked,
    {
        languageOptions: { parserOptions: { projectService: true } },
        rules: {
            "max-lines": ["error", 600],
            "max-lines-per-function": ["error", 70],
            "no-undef": "off", // the globals of Node.js are not listed
            "@typescript-eslint/no-unused-vars": ["error", { varsIgnorePattern: "^_", argsIgnorePattern: "^_" }],
            "@typescript-eslint/no-floating-promises": [
                "error",
                { allowForKnownSafeCalls: [{ from: "package", package: "node:test", name: "test" }] },
            ],
        },
    },
    { files: ["**/*.mjs"], extends: [ts.configs.disableTypeChecked] },
);
