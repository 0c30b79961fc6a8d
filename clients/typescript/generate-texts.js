// Writes the row's English texts and the list of languages, from the language files.

import { readdirSync, readFileSync, writeFileSync } from "node:fs";

const FOLDER = "../../crates/languages/texts";

const languages = readdirSync(FOLDER).map((file) => file.replace(".json", ""));
const texts = Object.entries(JSON.parse(readFileSync(`${FOLDER}/en.json`, "utf8")));
// A list brings the English of its reasons and parameters.
const english = Object.fromEntries(texts.filter(([key]) => /^(row|shop)\./.test(key)));

writeFileSync(
  "src/row/built-in.ts",
  `export const LANGUAGES = ${JSON.stringify(languages.sort())};\nexport const ENGLISH = ${JSON.stringify(english)};\n`,
);
