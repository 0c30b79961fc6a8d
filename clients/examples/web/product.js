// The rows record the view of this page, and what their own cards put into the cart. The page reports the rest.

const row = document.querySelector("bailiwick-row");
const output = document.querySelector("output");
const cart = [];

function addToCart(line) {
  cart.push(line);
  output.value = `In the cart: ${cart.length}`;
}

document.addEventListener("bailiwick-cart", ({ detail: { item, log_id } }) => addToCart({ item, log_id }));

document.querySelector("#add").addEventListener("click", () => {
  const item = row.getAttribute("item");
  row.client.track({ kind: "cart", item });
  addToCart({ item });
});

document.querySelector("#buy").addEventListener("click", () => {
  // The purchases of one call are one order.
  row.client.track(...cart.splice(0).map((line) => ({ ...line, kind: "purchase" })));
  output.value = "Thank you.";
});
