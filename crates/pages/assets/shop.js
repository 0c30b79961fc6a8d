// Posts the shop's form without a reload. The focus and the scroll position stay, and cards glide to their new places.

const notice = document.querySelector("#notice");
const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");

function locateCards(form) {
  const cards = [...form.querySelectorAll(".card")];
  return new Map(cards.map((card) => [card.dataset.item, card.getBoundingClientRect()]));
}

function animateCards(form, placesBefore) {
  for (const card of form.querySelectorAll(".card")) {
    const [from, to] = [placesBefore.get(card.dataset.item), card.getBoundingClientRect()];
    const frames = from
      ? { translate: [`${from.x - to.x}px ${from.y - to.y}px`, "0 0"] }
      : { opacity: [0, 1], scale: [0.94, 1] };
    card.animate(frames, { duration: 380, easing: "ease-out" });
  }
}

function replaceForm(form, next) {
  const placesBefore = locateCards(form);
  const focusedId = document.activeElement.id;
  for (const { id } of form.querySelectorAll("details[open]")) next.querySelector(`#${id}`).open = true;
  form.replaceWith(next);
  history.replaceState(null, "", next.action);
  (document.getElementById(focusedId) ?? next.querySelector("#list")).focus({ preventScroll: true });
  if (!reducedMotion.matches) animateCards(next, placesBefore);
}

async function postForm(form, button) {
  const body = new URLSearchParams(new FormData(form, button));
  const response = await fetch(form.action, { method: "POST", body });
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  notice.textContent = page.querySelector("#notice, #problem").textContent;
  if (!response.ok) return;
  // The cart is a page of its own, so that Back returns to the product.
  if (button?.name === "cart") return location.assign(page.querySelector("#shop").action);
  replaceForm(form, page.querySelector("#shop"));
}

document.addEventListener("submit", async (event) => {
  const form = event.target;
  if (form.id !== "shop") return;
  event.preventDefault();
  if (form.ariaBusy) return;
  form.ariaBusy = "true";
  // A switch or the audit takes seconds.
  if (event.submitter?.dataset.progress) notice.textContent = event.submitter.dataset.progress;
  try {
    await postForm(form, event.submitter);
  } catch {
    notice.textContent = "The cluster does not answer. Start bailiwick dev again, then reload this page.";
  } finally {
    form.ariaBusy = null;
  }
});

document.addEventListener("keydown", (event) => {
  if (event.key === "Escape") notice.textContent = "";
});
notice.addEventListener("click", () => notice.replaceChildren());
