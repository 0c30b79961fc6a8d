// The page API keys.

import { build, buildAction, copyField, find } from "./elements.js";

const PATH = "/console/v1/keys";

export async function startServerKeys(callRouter) {
  const page = find("#server-keys");
  const form = find("#new-key");
  let newName;

  /** Makes a call, and shows the keys in its answer. */
  async function callKeys(...call) {
    page.ariaBusy = "true";
    const answer = JSON.parse(await callRouter(...call).finally(() => (page.ariaBusy = null)));
    const keys = (answer.keys ?? []).map(buildKey).reverse();
    find("#key-list").replaceChildren(...(keys.length ? keys : [build("li", "muted", "There is no key yet.")]));
    return answer;
  }

  async function revokeKey(name) {
    if (!confirm(`Revoke the key “${name}”? Programs that use it stop working, and its tokens end.`)) return "";
    const { notices = [] } = await callKeys(`${PATH}/${name}`, undefined, "DELETE");
    if (name === newName) find("#made-key").hidden = true;
    return [`The key “${name}” is revoked.`, ...notices.map(({ text }) => `But ${text}.`)].join(" ");
  }

  function buildKey({ name, scopes, service, created_at, is_revoked }) {
    const facts = build("small", "", `Made on ${created_at.slice(0, 10)} · ${scopes.join(", ")}${service && service !== "general" ? ` · service ${service}` : ""}`);
    const revoke = async () => find("#notice").replaceChildren(await revokeKey(name).catch((error) => error.message));
    const action = is_revoked ? build("span", "state", "revoked") : buildAction("Revoke", name, revoke);
    return build("li", "", build("b", "", name), action, facts);
  }

  async function createKey() {
    const name = form.key.value.trim();
    const scope = new FormData(form).getAll("scope").join(" ");
    const { secret } = await callKeys(PATH, { name, scope, client: form.client.value.trim(), service: form.service.value || undefined });
    newName = name;
    form.reset();
    find("#secret").value = secret;
    find("#made-key").hidden = false;
    find("#copy-key").focus();
  }

  form.onsubmit = async (event) => {
    event.preventDefault();
    if (!page.ariaBusy) form.querySelector("output").value = await createKey().then(() => "", (error) => error.message);
  };
  find("#copy-key").onclick = () => copyField(find("#secret"));
  await callKeys(PATH).catch((error) => {
    Object.assign(find("#refusal"), { hidden: false, textContent: error.message });
    page.remove();
  });
}
