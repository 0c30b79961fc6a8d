// The page Upload. Each change of a form checks its file again, and only the button "Store" stores it.

import { saveFile } from "./download.js";
import { runImport } from "./file-transfer.js";

const REPEAT_ADVICE = "The stored rows stay. Store the same file again to add the rest.";

/** The index of the SKUs that this tab has uploaded. Orders may name their products by these. */
let skus = new Blob();
/** The end of the last import. A router runs one at a time. */
let lastImport = Promise.resolve();

const askBeforeLeaving = (event) => event.preventDefault();

/** Returns the form's choices as flags of `bailiwick import`. */
function listOptions(form) {
  return [...form.querySelectorAll("[name]")].flatMap(({ name, type, checked, value }) => {
    if (type === "checkbox") return checked ? [{ flag: name, ...(name === "attribute" && { value }) }] : [];
    const values = (["kind", "public"].includes(name) ? value.split(",") : [value]).map((text) => text.trim());
    return values.filter(Boolean).map((text) => ({ flag: name, value: text }));
  });
}

class UploadForm {
  #form;
  #services;
  #controller;

  constructor(form, services) {
    this.#form = form;
    this.#services = services;
  }

  start() {
    this.#form.onsubmit = (event) => event.preventDefault();
    this.#form.onchange = ({ target }) => {
      // The chosen roles name columns of the former table.
      if (target.type === "file" || target.name === "sheet") this.#find(".report").replaceChildren();
      this.#queueImport(false);
    };
    this.#find(".store").onclick = () => this.#queueImport(true);
    this.#find(".running button").onclick = () => this.#controller.abort();
    this.#find(".report").onclick = ({ target: { dataset, nextSibling } }) => {
      if (dataset.rejected) saveFile(`rejected-${this.#form.dataset.kind}.csv`, `\ufeff${dataset.rejected}`);
      const role = dataset.field === "column" && nextSibling?.textContent.match(/^ '?([a-z_]+)=/)?.[1];
      if (dataset.field) this.#focusField(role ? `[data-role="${role}"]` : `[name="${dataset.field}"]`);
    };
    // A browser reports no change when the same file is chosen again, as after a correction in it.
    this.#find("[type=file]").oncancel = () => this.#queueImport(false);
  }

  #find(selector) {
    return this.#form.querySelector(selector);
  }

  #focusField(selector) {
    this.#find(selector)?.closest("details")?.setAttribute("open", "");
    this.#find(selector)?.focus();
  }

  #showProgress(label, done, total) {
    this.#find(".running span").textContent = label;
    Object.assign(this.#find("progress"), { max: total || 1, value: done });
  }

  /** `state` is "checking", "storing" or "idle". */
  #showState(state) {
    this.#form.ariaBusy = state === "idle" ? null : "true";
    this.#find(".running").hidden = state === "idle";
    for (const field of this.#form.querySelectorAll("input, select")) field.disabled = state === "storing";
  }

  #queueImport(stores) {
    this.#controller?.abort();
    const controller = (this.#controller = new AbortController());
    const [file] = this.#find("[type=file]").files;
    this.#find("output").value = "";
    this.#find(".store").hidden = true;
    this.#find(".outcome, .problem")?.remove();
    if (!file) return this.#showState("idle");
    this.#showState(stores ? "storing" : "checking");
    this.#showProgress("Starting", 0, 1);
    lastImport = lastImport.then(async () => {
      if (stores) addEventListener("beforeunload", askBeforeLeaving);
      const failure = await this.#importFile(file, stores, controller.signal).catch((error) => error);
      removeEventListener("beforeunload", askBeforeLeaving);
      if (controller !== this.#controller) return;
      this.#showState("idle");
      const hasFailed = Boolean(failure ?? this.#find(".problem"));
      this.#find(".store").hidden = stores ? !hasFailed : hasFailed;
      if (!failure) return;
      const cause = controller.signal.aborted ? "You have stopped the upload." : failure.message;
      this.#find("output").value = `${cause} ${stores ? REPEAT_ADVICE : "Nothing was stored."}`;
    });
  }

  async #importFile(file, stores, signal) {
    const { fetchRouter, parsePage } = this.#services;
    const { kind } = this.#form.dataset;
    const options = listOptions(this.#form);
    const request = { kind, name: file.name, size_bytes: file.size, skus_bytes: skus.size, options, stores };
    const files = new Map([["upload", file], ["skus", skus]]);
    const report = await runImport(fetchRouter, request, { files, signal, showProgress: this.#showProgress.bind(this) });
    signal.throwIfAborted();
    skus = files.get("new-skus") ?? skus;
    const role = this.#find(":focus")?.dataset.role;
    this.#find(".report").replaceChildren(...parsePage(report).body.childNodes);
    if (role) this.#focusField(`[data-role="${role}"]`);
  }
}

export function startUploads(services) {
  for (const form of document.querySelectorAll("#upload form")) new UploadForm(form, services).start();
}
