/** Shared checks for the views of the operator dashboard: each must pass axe-core and fit a phone's screen. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { Page } from 'playwright-core';
import type { TestBrowser } from './chromium.js';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const DESKTOP = { width: 1400, height: 850 };
const DISPLAY_MODES = [
  { name: 'dark-390', colorScheme: 'dark', size: { width: 390, height: 844 } },
  { name: 'light', colorScheme: 'light', size: DESKTOP },
] as const;

const FAULTS = `(async () => {
  await new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)));
  const { violations } = await axe.run({ resultTypes: ['violations'], preload: false });
  const faults = violations.map(({ id, nodes }) => id + ': ' + nodes[0].html + ' ' + nodes[0].failureSummary);
  const { scrollWidth, clientWidth } = document.documentElement;
  return scrollWidth > clientWidth ? [...faults, 'it scrolls sideways: ' + scrollWidth] : faults;
})()`;

/**
 * Checks the current view in dark mode at phone size and in light mode at desktop size. Takes screenshots and returns
 * the problems.
 */
export async function findDashboardViewProblems(browser: TestBrowser, view: string): Promise<string[]> {
  const { page } = browser;
  if (await page.evaluate('window.axe === undefined')) await page.evaluate(AXE);
  const faults: string[] = [];
  for (const { name, colorScheme, size } of DISPLAY_MODES) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(size);
    faults.push(...(await page.evaluate<string[]>(FAULTS)).map((fault) => `${view}, ${name}: ${fault}`));
    await browser.screenshot(`${view}-${name}`);
  }
  return faults;
}

/** Opens a dashboard view from the navigation, using the keyboard. */
export async function openDashboardView(page: Page, title: string): Promise<void> {
  await page.getByRole('navigation').getByRole('link', { name: title }).press('Enter');
  await page.locator('nav [aria-current]', { hasText: title }).waitFor();
}
