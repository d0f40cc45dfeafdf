import js from "@eslint/js";
import globals from "globals";

// A script that drives a browser has code for both Node.js and the page.
export default [js.configs.recommended, { files: ["**/*.mts"] }, { languageOptions: { globals: { ...globals.node, ...globals.browser } } }];
