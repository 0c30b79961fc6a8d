// The person's key, and the statements that it signs. The private half can't be exported, not even by this script.

const STATEMENT_PREFIX = "bailiwick-statement-1\n";
const LOGIN_PREFIX = "bailiwick-login-1\n";
/** The name of the key that came by an invitation. A browser has one, so that it can't join as two people. */
export const INVITED = "invited";
const encodeText = (text) => new TextEncoder().encode(text);
export const toBase64 = (buffer) => btoa(String.fromCharCode(...new Uint8Array(buffer)));

async function hashText(text) {
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", encodeText(text)));
  return Array.from(hash, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Runs one request on the stored keys, and waits until it is on disk. */
export function useKeyStore(makeRequest) {
  return new Promise((resolve, reject) => {
    const opening = indexedDB.open("bailiwick");
    opening.onerror = () => reject(opening.error);
    opening.onupgradeneeded = () => opening.result.createObjectStore("keys");
    opening.onsuccess = () => {
      const transaction = opening.result.transaction("keys", "readwrite", { durability: "strict" });
      const request = makeRequest(transaction.objectStore("keys"));
      transaction.oncomplete = () => resolve(request.result);
      transaction.onabort = () => reject(transaction.error);
      opening.result.close();
    };
  });
}

/** Returns the key of an account, and makes it on first use. The lock keeps two tabs from making one each. */
export function openKey(account) {
  const open = async () => {
    let pair = await useKeyStore((store) => store.get(account));
    if (!pair) {
      pair = await crypto.subtle.generateKey("Ed25519", false, ["sign", "verify"]);
      await useKeyStore((store) => store.add(pair, account));
    }
    navigator.storage.persist();
    return { privateKey: pair.privateKey, publicKey: toBase64(await crypto.subtle.exportKey("raw", pair.publicKey)) };
  };
  return navigator.locks.request("bailiwick-key", open).catch((cause) => {
    throw new Error("This browser can't keep an Ed25519 key. Use a current one, and allow site data.", { cause });
  });
}

export const hasKey = (account) => useKeyStore((store) => store.count(account)).then(Boolean);
export const forgetKey = (account) => useKeyStore((store) => store.delete(account));

const signText = async (text, privateKey) => toBase64(await crypto.subtle.sign("Ed25519", privateKey, encodeText(text)));

export const signLogin = (challenge, { privateKey }) => signText(`${LOGIN_PREFIX}${location.origin}\n${challenge}`, privateKey);

const beginDraft = (change, { reason, citation }) => ({
  draft: { change, reason: reason || null, citation: citation || null },
});

/** The action for each value of `data-sign`, from the fields of its form. */
const ACTIONS = {
  pack: async (fields) => beginDraft({ pack: { sha256: await hashText(fields.source) } }, fields),
  withdraw: (fields) => beginDraft({ withdraw: { pack: fields.pack, version: Number(fields.version) } }, fields),
  lift: (fields) => beginDraft({ lift: { suspension: fields.suspension } }, fields),
  host: (fields) => beginDraft({ host: { place: fields.place.trim() } }, fields),
  claim: (fields) => beginDraft({ claim: { place: fields.place.trim() } }, fields),
  submit: (fields) => ({ submit: { draft: fields.draft, public: "public" in fields } }),
  approve: ({ draft }) => ({ approve: { draft } }),
  activate: ({ draft }) => ({ activate: { draft } }),
  discard: ({ draft }) => ({ discard: { draft } }),
  suspend: ({ place, target, reason }) => ({ suspend: { place: place || null, target, reason } }),
  addKey: ({ person, key, roles }) => ({ add_key: { person: person.trim(), key, roles } }),
  revokeKey: ({ key }) => ({ revoke_key: { key } }),
};

/** Signs a statement. Returns the request for the API. */
export async function signAction(action, audience, { privateKey, publicKey }) {
  const statement = JSON.stringify({ audience, at: new Date().toISOString(), action });
  return { statement, key: publicKey, signature: await signText(STATEMENT_PREFIX + statement, privateKey) };
}

/** Does the same for the statement of a form. */
export async function signForm(form, audience, key) {
  const data = new FormData(form);
  const fields = { ...Object.fromEntries(data), roles: data.getAll("roles") };
  return { ...(await signAction(await ACTIONS[form.dataset.sign](fields), audience, key)), source: fields.source };
}
