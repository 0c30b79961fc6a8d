// Runs `bailiwick dev` in a folder outside the checkout.

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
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

/** Starts a cluster and waits until it is ready. `stop` returns all that it printed. */
export async function startCluster(cwd, ...flags) {
  // A busy machine can stall for longer than the second of a request.
  const env = {
    ...process.env,
    BAILIWICK_ROUTER_LIMITS__REQUEST_TIMEOUT_MS: "10000",
    BAILIWICK_NODE_CLUSTER__REQUEST_TIMEOUT_MS: "10000",
  };
  const child = spawn(process.env.BAILIWICK, ["dev", "--base-port", "0", ...flags], { cwd, env, timeout: 600_000 });
  const closed = once(child, "close");
  let output = "";
  const shop = await new Promise((resolve, reject) => {
    const read = (text) => {
      output += text;
      const address = output.match(/^shop: (\S+)\/\n/m)?.[1];
      if (address && output.includes("more tokens")) resolve(address);
    };
    child.stdout.on("data", read);
    child.stderr.on("data", read);
    closed.then(() => reject(new Error(`dev ended: ${output}`)), reject);
  });
  const stop = async () => {
    child.kill();
    await closed;
    return output;
  };
  return { shop, edge: output.match(/EU-DE +(\S+) +admin/)[1], output, pid: child.pid, stop };
}
