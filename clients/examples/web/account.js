// A real shop keeps the click's `log_id` with the line of its cart, and reports the purchase at the checkout.

const row = document.querySelector("bailiwick-row");
const buy = document.querySelector("#buy");

row.addEventListener("bailiwick-click", ({ detail: { item, log_id } }) => {
  buy.textContent = `Buy ${item}`;
  buy.hidden = false;
  buy.onclick = () => {
    row.client.track({ kind: "purchase", item, log_id });
    buy.textContent = `You bought ${item}`;
    buy.onclick = null;
  };
});
