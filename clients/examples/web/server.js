// A shop's backend: it serves the pages, and mints a token for its customer. docs/guides/web.md says how to run it.

import { readFileSync } from "node:fs";
import { createServer } from "node:http";

const DEV_EDGE = "http://127.0.0.1:8080";
const { BAILIWICK_KEY, EDGE = DEV_EDGE, PORT = 3000 } = process.env;
if (!BAILIWICK_KEY) throw new Error("set BAILIWICK_KEY to the last line of `bailiwick key create`");

const POLICY = `default-src 'self'; script-src 'self' ${EDGE}; connect-src *; img-src *`;
const FILES = {
  "/": ["index.html", "text/html"],
  "/account": ["account.html", "text/html"],
  "/account.js": ["account.js", "text/javascript"],
  "/product": ["product.html", "text/html"],
  "/product.js": ["product.js", "text/javascript"],
  "/style.css": ["style.css", "text/css"],
};

/** A real shop reads its customer from the request's session, and answers 401 without one. */
function findCustomer() {
  return { id: "anna", home: "DE", ageBand: "18+" };
}

function mintToken({ id, home, ageBand }) {
  const user = { "X-User": encodeURIComponent(id), "X-User-Home": home, "X-User-Age-Band": ageBand };
  return fetch(`${EDGE}/v1/tokens`, { method: "POST", headers: { Authorization: `Bearer ${BAILIWICK_KEY}`, ...user } });
}

async function answer(request, response) {
  const [path] = request.url.split("?");
  if (request.method === "POST" && path === "/token") {
    const minted = await mintToken(findCustomer(request));
    const body = await minted.text();
    // The customer lives in another domain than the key's. The row then shows a guest's list.
    if (minted.status === 403) return response.writeHead(403).end();
    if (!minted.ok) throw new Error(body);
    return response.writeHead(200, { "Content-Type": "application/json", "Cache-Control": "no-store" }).end(body);
  }
  if (!Object.hasOwn(FILES, path)) return response.writeHead(404).end();
  const [file, type] = FILES[path];
  const text = readFileSync(new URL(file, import.meta.url), "utf8").replaceAll(DEV_EDGE, EDGE);
  response.writeHead(200, { "Content-Type": type, "Content-Security-Policy": POLICY }).end(text);
}

const server = createServer((request, response) =>
  answer(request, response).catch((error) => {
    console.error(error);
    response.writeHead(502).end();
  }),
);
server.listen(PORT, "127.0.0.1", () => {
  const shop = `http://127.0.0.1:${server.address().port}`;
  console.log(`a guest: ${shop}/\nAnna: ${shop}/account\nher product page: ${shop}/product`);
});
