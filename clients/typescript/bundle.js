// Writes the script that routers serve as /assets/row.js. With --check it only compares.

import { readFileSync, writeFileSync } from "node:fs";
import { buildSync } from "esbuild";

const TARGET = "../../pages/assets/row.js";
const BANNER = `// Generated from clients/typescript/src/row/script.ts by \`npm run build\`. Do not edit.
/*! Includes openapi-fetch.\n${readFileSync("node_modules/openapi-fetch/LICENSE", "utf8")}*/`;

const [{ text }] = buildSync({
  entryPoints: ["src/row/script.ts"],
  bundle: true,
  minify: true,
  target: "es2022",
  banner: { js: BANNER },
  write: false,
}).outputFiles;

if (!process.argv.includes("--check")) {
  writeFileSync(TARGET, text);
} else if (readFileSync(TARGET, "utf8") !== text) {
  console.error("pages/assets/row.js is out of date: run `npm run build` in clients/typescript");
  process.exit(1);
}
