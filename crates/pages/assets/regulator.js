// Has the regulator's report checked and signed, saves the file, and shows its first page.

import { saveFile } from "./download.js";

function summarizeChecks({ checks, guarantees = [] }) {
  const run = checks.filter(({ result }) => result !== "empty");
  if (run.some(({ result }) => result !== "passed") || guarantees.some(({ holds }) => !holds)) return "Signed, but not all checks have passed.";
  if (run.length === checks.length) return "Signed. All checks have passed.";
  return run.length ? "Signed. Some checks had nothing to check, and the others have passed." : "Signed. There was nothing to check.";
}

export function startRegulator(button, { callRouter, parsePage }) {
  const { form } = button;
  const output = form.querySelector("output");
  button.disabled = false;
  button.onclick = async () => {
    if (form.ariaBusy) return;
    form.ariaBusy = "true";
    output.value = "The checks are running…";
    try {
      const { file, report } = JSON.parse(await callRouter("/console/audit", Object.fromEntries(new FormData(form))));
      saveFile(`report-${report.domain}-${report.from}-${report.to}.html`, file);
      // The console's content security policy forbids the file's inline style.
      const parts = parsePage(file.slice(file.indexOf("<body"))).querySelectorAll("#report > *");
      while (form.nextSibling) form.nextSibling.remove();
      form.after(...parts);
      output.value = summarizeChecks(report);
    } catch (error) {
      output.value = error.message;
    }
    form.ariaBusy = null;
  };
}
