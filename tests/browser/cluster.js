// Runs `bailiwick dev` or `serve` in a folder outside the checkout.

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

export function createFolder() {
  const folder = mkdtempSync(join(tmpdir(), "bailiwick-"));
  process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** Runs a `dev` command that ends by itself. */
export function runDev(cwd, ...flags) {
  return spawnSync(process.env.BAILIWICK, ["dev", ...flags], { cwd, encoding: "utf8", timeout: 60_000 });
}

/** Starts the program, and waits until `isReady` accepts its output. `stop` returns all that it printed. */
export async function startProgram(words, options, isReady) {
  // A busy machine can stall for longer than the second of a request.
  const env = {
    ...process.env,
    BAILIWICK_ROUTER_LIMITS__REQUEST_TIMEOUT_MS: "10000",
    BAILIWICK_NODE_CLUSTER__REQUEST_TIMEOUT_MS: "10000",
    ...options.env,
  };
  const timeout = Number(process.env.CLUSTER_TIMEOUT_MS ?? 600_000);
  const child = spawn(process.env.BAILIWICK, words, { timeout, ...options, env });
  const closed = once(child, "close");
  let output = "";
  await new Promise((resolve, reject) => {
    const read = (text) => isReady((output += text)) && resolve();
    child.stdout.on("data", read);
    child.stderr.on("data", read);
    closed.then(() => reject(new Error(`${words[0]} ended: ${output}`)), reject);
  });
  const stop = async () => {
    child.kill();
    await closed;
    return output;
  };
  return { output, pid: child.pid, stop, ended: closed.then(([code]) => ({ code, output })) };
}

export async function startCluster(cwd, ...flags) {
  const findShop = (output) => output.match(/^shop: (\S+)\/\n/m)?.[1];
  const isReady = (output) => findShop(output) && output.includes("more tokens");
  const dev = await startProgram(["dev", "--base-port", "0", ...flags], { cwd }, isReady);
  return { ...dev, shop: findShop(dev.output), edge: dev.output.match(/EU-DE +(\S+) +admin/)[1] };
}

function isFreePort(port) {
  return new Promise((resolve) => {
    const server = createServer().on("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}

/** Returns a port for `serve`. `dev` claims blocks of higher ports before it listens on them. */
export async function findServePort() {
  let port = 6_200;
  while ((await Promise.all([0, 1000, 2100, 2200].map((offset) => isFreePort(port + offset)))).includes(false)) port++;
  return port;
}

/** Starts `bailiwick serve` in Germany. It has no temporary folder, so any attempt to copy an upload fails. */
export async function startServe(cwd, ...flags) {
  const words = ["serve", "--location", "DE", "--bind", "127.0.0.1", "--port", await findServePort(), ...flags];
  return startProgram(words, { cwd, env: { TMPDIR: join(cwd, "missing") } }, (output) => output.includes("Bailiwick is "));
}
