// The page Shop. A PUT replaces the whole shop, so the edited fields are applied to the shop as it is now.

const PATH = "/console/v1/shop";
const ATTRIBUTES_PATH = "/console/v1/attributes";

export function startShopForm(form, callRouter) {
  const output = form.querySelector("output");
  const listEdited = () => [...form.querySelectorAll("input, textarea")].filter((field) => field.value !== field.defaultValue);

  const privateField = form.elements.private_attributes;
  const splitLines = (text) => text.split("\n").map((line) => line.trim()).filter(Boolean);
  let publicNames;

  /** A misspelled name hides nothing, so the page lists the names that stay public. */
  async function showPublicAttributes() {
    publicNames ??= callRouter(ATTRIBUTES_PATH).then((text) => JSON.parse(text).public_attributes, () => []);
    const names = await publicNames;
    const typed = splitLines(privateField.value.toLowerCase());
    const left = names.filter((name) => !typed.includes(name.toLowerCase()));
    form.querySelector("#public-attributes").textContent = left.length ? `Public attributes include: ${left.join(", ")}. ` : "";
  }

  async function saveShop() {
    const { private_attributes: stored = [], ...shop } = JSON.parse(await callRouter(PATH));
    // Only a name that was deleted in this form becomes public, whatever others have added since it was loaded.
    const loaded = splitLines(privateField.defaultValue);
    const typed = splitLines(privateField.value);
    const added = typed.filter((name) => !loaded.includes(name));
    const deleted = loaded.filter((name) => !typed.some((own) => own.toLowerCase() === name.toLowerCase()));
    // A PUT without the list keeps it, and needs no other domain.
    if (added.length || deleted.length) shop.private_attributes = [...new Set([...stored, ...added])].filter((name) => !deleted.includes(name));
    const texts = (shop.texts[form.dataset.language] ??= {});
    const edits = new Map(listEdited().map((field) => [field, field.value]));
    for (const [field, value] of edits) {
      if (!field.name) texts[field.dataset.key] = value;
      else if (field !== privateField) shop[field.name] = value;
    }
    const { private_attributes: kept = [] } = JSON.parse(await callRouter(PATH, shop, "PUT"));
    // No list removes the names that an import has added.
    const publish = deleted.filter((name) => kept.includes(name));
    if (publish.length) await callRouter(ATTRIBUTES_PATH, { publish }, "PATCH");
    publicNames = undefined;
    for (const [field, value] of edits) field.defaultValue = value;
  }

  privateField.onfocus = privateField.oninput = showPublicAttributes;
  form.oninput = () => (output.value = "");
  form.onsubmit = async (event) => {
    event.preventDefault();
    const failure = await saveShop().catch((error) => error);
    output.classList.toggle("saved", !failure);
    output.value = failure?.message ?? "Saved.";
  };
  addEventListener("beforeunload", (event) => listEdited().length && event.preventDefault());
}
