// Writes the script that routers serve as /assets/row.js. With --check it only compares.

import { readFileSync, writeFileSync } from "node:fs";
import { build, transformSync } from "esbuild";

const TARGET = "../../pages/assets/row.js";
/** Every page of a shop loads the script. */
const BYTES_MAX = 45_750;
const BANNER = `// Generated from clients/typescript/src/row/script.ts by \`npm run build\`. Do not edit.
/*! Includes openapi-fetch.\n${readFileSync("node_modules/openapi-fetch/LICENSE", "utf8")}*/`;

/** Minifies the style sheet too, which is a string in its module. */
function loadStyle({ path }) {
  const minify = (_, css) => `STYLE = ${JSON.stringify(transformSync(css, { loader: "css", minify: true }).code)}`;
  return { contents: readFileSync(path, "utf8").replace(/STYLE = `([^`]*)`/, minify), loader: "ts" };
}

const { outputFiles } = await build({
  entryPoints: ["src/row/script.ts"],
  bundle: true,
  minify: true,
  target: "es2022",
  banner: { js: BANNER },
  write: false,
  plugins: [{ name: "style", setup: (bundler) => bundler.onLoad({ filter: /style\.ts$/ }, loadStyle) }],
});
const [{ text, contents }] = outputFiles;
if (contents.length > BYTES_MAX) throw new Error(`row.js has ${contents.length} bytes, over ${BYTES_MAX}`);

if (!process.argv.includes("--check")) {
  writeFileSync(TARGET, text);
} else if (readFileSync(TARGET, "utf8") !== text) {
  console.error("pages/assets/row.js is out of date: run `npm run build` in clients/typescript");
  process.exit(1);
}
