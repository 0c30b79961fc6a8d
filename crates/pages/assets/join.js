// The pages before the login: accepts an invitation, or logs in with the key that an invitation has made.

import { find } from "./elements.js";
import { offerRecoveryFile } from "./recovery.js";
import { forgetKey, hasKey, INVITED, openKey, signLogin } from "./signing.js";

const REVOKED_STATUS = 410;

const post = (path, message) => fetch(path, { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(message), redirect: "manual" });

/** Returns the text of an answer, or throws the router's own words. */
async function readAnswer(response) {
  const text = await response.text();
  if (response.ok || response.type === "opaqueredirect") return text;
  const page = new DOMParser().parseFromString(text, "text/html");
  throw new Error(page.querySelector("#problem")?.textContent ?? "The router refuses the key.");
}

async function join(form) {
  const sendKey = async () => post(location.href, (await openKey(INVITED)).publicKey);
  let response = await sendKey();
  if (response.status === REVOKED_STATUS) response = await forgetKey(INVITED).then(sendKey);
  await readAnswer(response);
  if (!form.dataset.person) return location.replace("/console");
  await offerRecoveryFile({ keyName: INVITED, person: form.dataset.person }, () => {
    find("#recovery-saved").hidden = false;
    find("#joined a").classList.add("primary");
    find("#joined a").focus();
  });
  form.hidden = true;
  find("#joined").hidden = false;
  return find("#saved-recovery input").focus();
}

async function logIn() {
  const challenge = await readAnswer(await post("/console/challenges"));
  await readAnswer(await post("/console/sessions", await signLogin(challenge, await openKey(INVITED))));
  // A link that has ended would only show this page again.
  if (location.pathname.startsWith("/console/links/")) location.replace("/console");
  else location.reload();
}

function connectForm(form, act) {
  form.onsubmit = async (event) => {
    event.preventDefault();
    if (form.ariaBusy) return;
    form.ariaBusy = "true";
    await act(form).catch((error) => (form.querySelector("output").value = error.message));
    form.ariaBusy = null;
  };
  form.querySelector("button").disabled = false;
  form.hidden = false;
}

if (find("#join")) connectForm(find("#join"), join);
else if (await hasKey(INVITED).catch(() => false)) connectForm(find("#login"), logIn);
