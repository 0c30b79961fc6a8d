// Accepts an invitation: makes this browser's key, and hands in its public half.

import { find } from "./elements.js";
import { forgetKey, INVITED, openKey } from "./signing.js";

const REVOKED_STATUS = 410;
const form = find("#join");

async function sendKey() {
  const { publicKey } = await openKey(INVITED);
  return fetch(location.href, { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(publicKey), redirect: "manual" });
}

async function join() {
  let response = await sendKey();
  if (response.status === REVOKED_STATUS) response = await forgetKey(INVITED).then(sendKey);
  if (response.type === "opaqueredirect") return location.replace("/console");
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  throw new Error(page.querySelector("#problem")?.textContent ?? "The router refuses the key.");
}

form.onsubmit = async (event) => {
  event.preventDefault();
  if (form.ariaBusy) return;
  form.ariaBusy = "true";
  await join().catch((error) => (form.querySelector("output").value = error.message));
  form.ariaBusy = null;
};
form.querySelector("button").disabled = false;
