// The page of people's requests. A user's id goes only into the body of a request, never into an address.

import { saveFile } from "./download.js";

const FILE_NAMES = { export: "export.json", certificate: "certificate.html" };

export function startDesk({ callRouter, createLoader, showNotice }) {
  const [form, result] = [document.querySelector("#find-user"), document.querySelector("#user")];
  const [loadUser, loadCases] = [createLoader(result), createLoader(document.querySelector("#cases"), "#cases")];
  // The buttons act on the user who is shown, whatever was typed since.
  let shown;
  const show = (action) => loadUser(`/console/users/${action}`, shown).then(() => loadCases(location.href));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    shown = Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, value.trim()]));
    result.replaceChildren();
    show("find");
  });
  result.onclick = async ({ target: { dataset: { action, question } } }) => {
    if (!action || (question && !confirm(question))) return;
    if (!FILE_NAMES[action]) return show(action);
    await callRouter(`/console/users/${action}`, shown).then((text) => saveFile(FILE_NAMES[action], text), showNotice);
    return show("find");
  };
  document.querySelector("#cases").addEventListener("submit", (event) => {
    event.preventDefault();
    const { dataset, answer } = event.target;
    callRouter(`/console/requests/${dataset.case}`, answer.value).then(() => loadCases(location.href), showNotice);
  });
}
