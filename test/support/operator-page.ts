/** What every test of the operator's page asks of a view: it passes axe-core, fits a phone, and talks to its own origin alone. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { Page } from 'playwright-core';
import type { TestBrowser } from './chromium.js';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const DESK = { width: 1400, height: 850 };
const LOOKS = [
  { name: 'dark-390', colorScheme: 'dark', size: { width: 390, height: 844 } },
  { name: 'light', colorScheme: 'light', size: DESK },
] as const;

const FAULTS = `(async () => {
  await new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)));
  const { violations } = await axe.run({ resultTypes: ['violations'], preload: false });
  const faults = violations.map(({ id, nodes }) => id + ': ' + nodes[0].html + ' ' + nodes[0].failureSummary);
  const { scrollWidth, clientWidth } = document.documentElement;
  return scrollWidth > clientWidth ? [...faults, 'it scrolls sideways: ' + scrollWidth] : faults;
})()`;

/** Looks at the present view on a phone in dark and on a desk in light, takes pictures, and returns what is wrong. */
export async function faultsOfView(browser: TestBrowser, view: string): Promise<string[]> {
  const { page } = browser;
  if (await page.evaluate('window.axe === undefined')) await page.evaluate(AXE);
  const faults: string[] = [];
  for (const { name, colorScheme, size } of LOOKS) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(size);
    faults.push(...(await page.evaluate<string[]>(FAULTS)).map((fault) => `${view}, ${name}: ${fault}`));
    await browser.screenshot(`${view}-${name}`);
  }
  return faults;
}

/** By the keyboard. */
export async function goTo(page: Page, title: string): Promise<void> {
  await page.getByRole('navigation').getByRole('link', { name: title }).press('Enter');
  await page.locator('nav [aria-current]', { hasText: title }).waitFor();
}
