// Presses the buttons of the demo's shop, and reads what a page tells.

/** Presses a button, and waits for the new page. Bringing a region back can take a busy machine a minute. */
export async function press(page, name) {
  await page.getByRole("button", { name, exact: true }).click({ timeout: 120_000 });
  await page.locator("#shop:not([aria-busy])").waitFor({ timeout: 120_000 });
}

/** Returns the statements of the page. `decision` is absent if no region has answered. */
export function readPage(page) {
  return page.locator("#shop").evaluate((shop) => {
    const read = (selector, parent = shop) => parent.querySelector(selector)?.textContent ?? "";
    const readAll = (selector, parent = shop) => [...parent.querySelectorAll(selector)].map((part) => part.textContent);
    const [law, basis, signals, ranking, storage] = [...shop.querySelectorAll(".steps > li")].map((step) => read("strong", step));
    const regions = [...shop.querySelectorAll("#regions li")];
    const findRegions = (test) => regions.filter(test).map((region) => region.dataset.domain);
    return {
      heading: read("#list"),
      summary: read("#summary"),
      path: read("#path"),
      reasons: readAll(".card .reason"),
      likedLabel: read(".liked .label"),
      steps: { law, basis, signals, ranking, storage },
      cut: findRegions((region) => region.querySelector("[aria-pressed=true]")),
      home: findRegions((region) => read(".stored", region).endsWith("data"))[0],
      rankedIn: findRegions((region) => read(".stops", region).includes("Ranked"))[0],
      decision: read("#decision pre") ? JSON.parse(read("#decision pre")) : undefined,
    };
  });
}
