// Prints countries.tsv from the Unicode CLDR in Node.js: node countries.js > countries.tsv

const tags = require("node:fs").readdirSync(`${__dirname}/texts`).map((file) => file.replace(".json", ""));
const letters = [..."ABCDEFGHIJKLMNOPQRSTUVWXYZ"];
const nameCountry = (code, tag) => new Intl.DisplayNames(tag, { type: "region", fallback: "none" }).of(code);

console.log(`# From the Unicode CLDR ${process.versions.cldr}, © Unicode, Inc., under the Unicode License v3. countries.js writes this file.`);
console.log(["code", ...tags].join("\t"));
for (const code of letters.flatMap((first) => letters.map((second) => first + second))) {
  const isCurrent = code === "UK" || new Intl.Locale(`und-${code}`).region === code;
  const isCountry = !["EZ", "QO", "UN", "XA", "XB", "ZZ"].includes(code) && nameCountry(code, "en");
  if (isCurrent && isCountry) console.log([code, ...tags.map((tag) => nameCountry(code, tag))].join("\t"));
}
