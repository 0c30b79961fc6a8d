import js from "@eslint/js";
import globals from "globals";

export default [
  { ignores: ["crates/pages/assets/row.js"] },
  js.configs.recommended,
  {
    languageOptions: { globals: globals.browser },
    rules: {
      eqeqeq: "error",
      "prefer-const": "error",
      "max-lines-per-function": ["error", 70],
      "no-restricted-properties": ["error", { property: "innerHTML", message: "Text must stay text." }],
    },
  },
  { files: ["tests/*/*.js", "clients/examples/web/server.js"], languageOptions: { globals: globals.node } },
];
