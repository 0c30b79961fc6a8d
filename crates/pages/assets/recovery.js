// The recovery key, whose private half is only in a file. A page never learns whether a download was saved, so the
// person shows it the file before the key counts.

import { saveFile } from "./download.js";
import { find } from "./elements.js";
import { forgetKey, signAction, toBase64, useKeyStore } from "./signing.js";

/** Versions 1 and 2 of PKCS #8 have the seed in the same place, but Chromium imports only version 1, which begins so. */
const PKCS8_V1_START = [0x30, 0x2e, 0x02, 0x01, 0x00];
const PKCS8_V1_BYTES = 48;

/** The name under which the public half of a saved recovery key waits until the ledger has it. */
const nameSavedKey = (keyName) => `saved recovery of ${keyName}`;

/** Returns the key in a file, and the login in which the file was made. */
async function readRecoveryFile(file) {
  try {
    const text = await file.text();
    const [, body] = text.match(/BEGIN PRIVATE KEY-----(.*?)-----END/s);
    const bytes = Uint8Array.from(atob(body), (letter) => letter.charCodeAt(0)).slice(0, PKCS8_V1_BYTES);
    bytes.set(PKCS8_V1_START);
    const privateKey = await crypto.subtle.importKey("pkcs8", bytes, "Ed25519", true, ["sign"]);
    const { x } = await crypto.subtle.exportKey("jwk", privateKey);
    return { privateKey, publicKey: `${x.replaceAll("-", "+").replaceAll("_", "/")}=`, account: text.match(/^Login: (\w+)/m)?.[1] };
  } catch (cause) {
    throw new Error("This file is no recovery key. Choose the one whose name begins with “bailiwick-recovery”.", { cause });
  }
}

/** Downloads a new recovery key, in the form that `bailiwick policy` reads too. Calls `onSaved` once it has seen the file. */
export async function offerRecoveryFile({ keyName, person, account }, onSaved) {
  const check = find("#saved-recovery");
  const [input, output] = [check.querySelector("input"), check.querySelector("output")];
  const pair = await crypto.subtle.generateKey("Ed25519", true, ["sign", "verify"]);
  const publicKey = toBase64(await crypto.subtle.exportKey("raw", pair.publicKey));
  const privateKey = toBase64(await crypto.subtle.exportKey("pkcs8", pair.privateKey));
  const name = `bailiwick-recovery-${check.dataset.domain}-${person}.key`;
  const notes = [`Owner: ${person}`, `Domain: ${check.dataset.domain}`, ...(account ? [`Login: ${account}`] : [])];
  const download = () => saveFile(name, [...notes, "-----BEGIN PRIVATE KEY-----", privateKey, "-----END PRIVATE KEY-----", ""].join("\n"));

  async function checkFile(file) {
    const saved = await readRecoveryFile(file);
    if (saved.publicKey !== publicKey) throw new Error(`This file has another key. Choose the newest ${name}.`);
    await useKeyStore((store) => store.put({ person, publicKey }, nameSavedKey(keyName)));
    await onSaved();
    check.hidden = true;
  }

  input.onchange = async () => {
    output.value = "";
    if (input.files.length) await checkFile(input.files[0]).catch((error) => (output.value = error.message));
    input.value = "";
  };
  check.querySelector("button").onclick = download;
  output.value = "";
  check.hidden = false;
  download();
}

/** Tells the ledger of a recovery key that was seen saved. That has to wait until the browser's own key counts. */
export async function registerRecoveryKey(key, grant, audience, sendStatement) {
  const saved = await useKeyStore((store) => store.get(nameSavedKey(key.name)));
  if (!saved) return;
  if (saved.person === grant.person && saved.publicKey !== grant.recovery_key) {
    await sendStatement(await signAction({ set_recovery_key: { key: saved.publicKey } }, audience, key));
    grant.recovery_key = saved.publicKey;
  }
  await forgetKey(nameSavedKey(key.name));
}

/**
 * Signs the statement that puts `key` in the place of a lost one. If the login has a handle, the router compares that
 * with the file's owner. A provider's login has none, so the file must have been made in it.
 */
export async function signRecovery(file, session, key) {
  const recovery = await readRecoveryFile(file);
  if (!session.person && recovery.account !== session.account) {
    throw new Error("This file was not made in your login. Choose your own, or ask a colleague with the role “keys” to add this browser's key.");
  }
  return signAction({ recover_key: { key: key.publicKey } }, session.audience, recovery);
}
