// Runs Chromium as a person has it. Playwright turns off the back/forward cache and prerendering, and hides no tab.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { createFolder } from "./cluster.js";

/** Returns the first result of `read` that is truthy. */
export async function waitFor(read, what = String(read)) {
  for (const end = Date.now() + 30_000; ; await sleep(50)) {
    const value = await read();
    if (value) return value;
    assert.ok(Date.now() < end, `waited in vain for ${what}`);
  }
}

/** Runs a function in a tab, or returns nothing if the tab navigates meanwhile. A lasting connection would end prerendering. */
async function evaluate({ webSocketDebuggerUrl }, expression) {
  const socket = new WebSocket(webSocketDebuggerUrl);
  const closed = once(socket, "close");
  const params = { expression, awaitPromise: true, returnByValue: true, userGesture: true };
  socket.onopen = () => socket.send(JSON.stringify({ id: 1, method: "Runtime.evaluate", params }));
  const [{ data = "{}" }] = await Promise.race([once(socket, "message"), closed]);
  socket.close();
  await closed;
  const { result, exceptionDetails } = JSON.parse(data).result ?? {};
  assert.equal(exceptionDetails?.exception.description, undefined);
  return result?.value;
}

export async function launchPlainBrowser() {
  const flags = ["--headless", "--no-sandbox", "--no-first-run", "--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update"];
  const words = [...flags, "--remote-debugging-port=0", `--user-data-dir=${createFolder()}`, "about:blank"];
  const child = spawn(process.env.CHROMIUM, words, { stdio: ["ignore", "ignore", "pipe"], detached: true });
  const closed = once(child, "close");
  let output = "";
  child.stderr.on("data", (text) => (output += text));
  const [, host] = await waitFor(() => output.match(/DevTools listening on ws:\/\/([^/]+)\//));
  const command = (path) => fetch(`http://${host}/json/${path}`, { method: "PUT" });

  /** Opens a tab in front. Prerendering gives a tab a new id, so `name` in its address identifies it. */
  async function openTab(test, url) {
    const name = `tab=${crypto.randomUUID()}`;
    const findTarget = () => waitFor(async () => (await (await command("list")).json()).find((target) => target.type === "page" && target.url.includes(name)));
    await command(`new?${encodeURIComponent(`${url}?${name}`)}`);
    test.after(async () => command(`close/${(await findTarget()).id}`));
    const run = async (script, argument) => evaluate(await findTarget(), `(${script})(${JSON.stringify(argument)})`);
    return {
      run,
      waitFor: (script, argument) => waitFor(() => run(script, argument), String(script)),
      bringToFront: async () => command(`activate/${(await findTarget()).id}`),
    };
  }

  async function close() {
    // Chromium's other processes write to the profile too, so the whole group ends.
    process.kill(-child.pid, "SIGKILL");
    await closed;
  }
  return { openTab, close };
}
