// Writes the script that routers serve as /assets/row.js. With --check it only compares.

import { readFileSync, writeFileSync } from "node:fs";
import { build, transformSync } from "esbuild";
import { minify } from "terser";

const TARGET = "../../crates/pages/assets/row.js";
/** Every page of a shop loads the script. */
const BYTES_MAX = 51_000;
/** Members of internal classes, whose names no page can use. */
const INTERNAL_NAMES = `adoptRedirect chooseHeading chooseNote clearPenalties deleteFromMemory destination discard
  distrust expiresMs fromRow hasFailed hasPictures homeEdge isAbroad isComplete isLoading isReasonShared listAttributes
  loadFile loadFor onBlock onCart penalize removePurpose schedule stateLocation`.split(/\s+/);
const BANNER = `// Generated from clients/typescript/src/row/script.ts by \`npm run build\`. Do not edit.
/*! Includes openapi-fetch.\n${readFileSync("node_modules/openapi-fetch/LICENSE", "utf8")}*/`;

/** Minifies the style sheet too, which is a string in its module. */
function loadStyle({ path }) {
  const shrink = (_, css) => `STYLE = ${JSON.stringify(transformSync(css, { loader: "css", minify: true }).code)}`;
  return { contents: readFileSync(path, "utf8").replace(/STYLE = `([^`]*)`/, shrink), loader: "ts" };
}

const { outputFiles } = await build({
  entryPoints: ["src/row/script.ts"],
  bundle: true,
  minify: true,
  mangleProps: new RegExp(`^(${INTERNAL_NAMES.join("|")})$`),
  target: "es2022",
  write: false,
  plugins: [{ name: "style", setup: (bundler) => bundler.onLoad({ filter: /style\.ts$/ }, loadStyle) }],
});
// Unlike esbuild, terser inlines functions with one caller. ASCII reads the same in a page of any encoding.
const format = { preamble: BANNER, ascii_only: true };
// No function of the bundle is called with `new`, or asked for its `length`.
const compress = { passes: 2, hoist_funs: true, keep_fargs: false, unsafe_arrows: true, unsafe_methods: true };
const { code: text } = await minify(outputFiles[0].text, { ecma: 2022, compress, format });
if (text.length > BYTES_MAX) throw new Error(`row.js has ${text.length} bytes, over ${BYTES_MAX}`);

if (!process.argv.includes("--check")) {
  writeFileSync(TARGET, text);
} else if (readFileSync(TARGET, "utf8") !== text) {
  console.error("crates/pages/assets/row.js is out of date: run `npm run build` in clients/typescript");
  process.exit(1);
}
