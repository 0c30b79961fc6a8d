// The page Shop. A PUT replaces the whole shop, so the edited fields are applied to the shop as it is now.

const PATH = "/console/v1/shop";

export function startShopForm(form, callRouter) {
  const output = form.querySelector("output");
  const listEdited = () => [...form.querySelectorAll("input, textarea")].filter((field) => field.value !== field.defaultValue);

  const privateField = form.elements.private_attributes;
  const splitLines = (text) => text.split("\n").map((line) => line.trim()).filter(Boolean);
  let firstItems;

  /** A misspelled name hides nothing, so the page lists the names that stay public. */
  async function showPublicAttributes() {
    firstItems ??= callRouter("/console/v1/items").then((text) => JSON.parse(text).items, () => []);
    const parts = (await firstItems).flatMap((item) => [item, ...Object.values(item.sku_details)]);
    const names = new Set(parts.flatMap(({ attributes }) => Object.keys(attributes)));
    for (const name of splitLines(privateField.value)) names.delete(name);
    form.querySelector("#public-attributes").textContent = names.size ? `Public attributes include: ${[...names].sort().join(", ")}. ` : "";
  }

  async function saveShop() {
    const shop = JSON.parse(await callRouter(PATH));
    // A PUT without the list keeps it, and needs no other domain.
    delete shop.private_attributes;
    const texts = (shop.texts[form.dataset.language] ??= {});
    const edits = new Map(listEdited().map((field) => [field, field.value]));
    for (const [field, value] of edits) {
      if (field.name) shop[field.name] = field === privateField ? splitLines(value) : value;
      else texts[field.dataset.key] = value;
    }
    await callRouter(PATH, shop, "PUT");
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
