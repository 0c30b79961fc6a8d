// The page Shop. A PUT replaces the whole shop, so the edited fields are applied to the shop as it is now.

const PATH = "/console/v1/shop";

export function startShopForm(form, callRouter) {
  const output = form.querySelector("output");
  const listEdited = () => [...form.querySelectorAll("input, textarea")].filter((field) => field.value !== field.defaultValue);

  async function saveShop() {
    const shop = JSON.parse(await callRouter(PATH));
    const texts = (shop.texts[form.dataset.language] ??= {});
    const edits = new Map(listEdited().map((field) => [field, field.value]));
    for (const [field, value] of edits) {
      if (field.name) shop[field.name] = value;
      else texts[field.dataset.key] = value;
    }
    await callRouter(PATH, shop, "PUT");
    for (const [field, value] of edits) field.defaultValue = value;
  }

  form.oninput = () => (output.value = "");
  form.onsubmit = async (event) => {
    event.preventDefault();
    const failure = await saveShop().catch((error) => error);
    output.classList.toggle("saved", !failure);
    output.value = failure?.message ?? "Saved.";
  };
  addEventListener("beforeunload", (event) => listEdited().length && event.preventDefault());
}
