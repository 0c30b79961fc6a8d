// Has the regulator's report checked and signed, saves the file, and shows its first page.

import { saveFile } from "./download.js";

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
      const isProven = report.checks.every(({ result }) => result === "passed") && (report.guarantees ?? []).every(({ holds }) => holds);
      output.value = isProven ? "Signed. All checks have passed." : "Signed, but not all checks have passed.";
    } catch (error) {
      output.value = error.message;
    }
    form.ariaBusy = null;
  };
}
