// The page of people's requests. A user's id goes only into the body of a request, never into an address.

import { saveFile } from "./download.js";
import { find } from "./elements.js";

const FILE_NAMES = { letter: "letter.html", export: "export.json", certificate: "certificate.html" };

const CHANGES = ["objection", "withdrawal", "correction"];

const readForm = (form) => Object.fromEntries(new FormData(form));

/** Returns the lines of each field. */
const readLists = (form) => Object.fromEntries([...new FormData(form)].map(([name, text]) => [name, text.split("\n").map((line) => line.trim()).filter(Boolean)]));

/** Copies the fields that name a request into another form. */
function copyRequest({ home, received, reference }, form) {
  if (![...form.home.options].some((option) => option.value === home)) form.home.add(new Option(home));
  form.home.value = home;
  form.received.value = received;
  form.reference.value = reference;
}

export function startDesk({ callRouter, createLoader, showNotice }) {
  const search = find("#find-user");
  const intake = find("#new-request");
  const result = find("#user");
  const cases = find("#cases");
  const loadUser = createLoader(result);
  const loadCases = createLoader(cases, "#cases");
  // The buttons act on the user who is shown, whatever was typed since.
  let shown;
  const showUser = (action) => loadUser(`/console/users/${action}`, shown).then(() => loadCases(location.href));

  search.addEventListener("submit", (event) => {
    event.preventDefault();
    shown = readForm(search);
    result.replaceChildren();
    showUser("find");
  });

  result.onclick = async ({ target: { dataset: { action, question } } }) => {
    if (!action || (question && !confirm(question))) return;
    find("#notice").replaceChildren();
    if (action === "keep") {
      copyRequest(readForm(search), intake);
      intake.parentElement.open = true;
      return intake.kind.focus();
    }
    // The day and the reference may be typed after the search.
    if (search.user.value === shown.user) shown = { ...shown, received: search.received.value, reference: search.reference.value };
    if (CHANGES.includes(action)) {
      const interests = action === "correction" ? readLists(find("#interests")) : undefined;
      const recorded = callRouter("/console/user-changes", { ...shown, kind: action, interests });
      return recorded.then(() => showUser("find")).then(() => find("#notice").replaceChildren(`The ${action} is recorded.`), showNotice);
    }
    if (!FILE_NAMES[action]) return showUser(action);
    const path = `/console/users/${action}?language=${find("#language").value}`;
    await callRouter(path, shown).then((text) => saveFile(FILE_NAMES[action], text), showNotice);
    return showUser("find");
  };

  async function saveCase(form) {
    if (form.dataset.case) await callRouter(`/console/requests/${form.dataset.case}`, form.answer.value);
    else await callRouter("/console/requests", readForm(form));
    if (form === intake) {
      intake.reset();
      intake.parentElement.open = false;
    }
    await loadCases(location.href);
  }

  for (const part of [intake, cases]) {
    part.addEventListener("submit", (event) => {
      event.preventDefault();
      saveCase(event.target).catch(showNotice);
    });
  }

  cases.onclick = ({ target }) => {
    if (target.name !== "resume") return;
    search.reset();
    result.replaceChildren();
    copyRequest(readForm(target.form), search);
    search.user.focus();
  };
}
