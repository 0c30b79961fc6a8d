// Starts Chromium, and checks what must hold for every page.

import assert from "node:assert/strict";
import axe from "axe-core";
import { chromium } from "playwright-core";

const SCREENS = { narrow: { width: 375, height: 1400 }, wide: { width: 1440, height: 1100 } };

export function launchBrowser() {
  const args = ["--disable-quic", "--disable-background-networking", "--disable-gpu"];
  return chromium.launch({ executablePath: process.env.CHROMIUM, args });
}

/** Opens a page. The test fails if a script throws, a file is missing, or the page tries to reach another host. */
export async function openPage(test, browser, url, options = {}) {
  const page = await browser.newPage({ viewport: SCREENS.wide, ...options });
  const faults = [];
  page.on("pageerror", (error) => faults.push(error.message));
  page.on("console", (line) => /Content.Security.Policy/i.test(line.text()) && faults.push(line.text()));
  page.on("request", (sent) => {
    // Chromium also reports the target of a redirect that it does not follow.
    if (!sent.redirectedFrom() && new URL(sent.url()).origin !== new URL(url).origin) faults.push(sent.url());
  });
  page.on("response", (got) => got.ok() || got.request().resourceType() === "fetch" || faults.push(got.url()));
  test.after(async () => {
    await page.close();
    assert.deepEqual(faults, []);
  });
  await page.goto(url);
  return page;
}

/** Checks a page with axe-core: light and dark, narrow and wide. `isQuick` takes only narrow dark and wide light. */
export async function auditPage(page, name, isQuick = false) {
  await page.evaluate(axe.source);
  await page.evaluate(() => Promise.all(document.getAnimations().map((animation) => animation.finished)));
  for (const [screen, size] of Object.entries(SCREENS)) {
    for (const colorScheme of ["light", "dark"]) {
      if (isQuick && !process.env.SCREENSHOTS && (screen === "narrow") !== (colorScheme === "dark")) continue;
      const label = `${name}-${screen}-${colorScheme}`;
      await page.setViewportSize(size);
      await page.emulateMedia({ colorScheme });
      await page.evaluate(() => scrollTo(0, 0));
      if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${label}.png` });
      const violations = await page.evaluate(async () => {
        const report = await window.axe.run({ resultTypes: ["violations"] });
        return report.violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`);
      });
      assert.deepEqual(violations, [], label);
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${label} is too wide`);
    }
  }
}
