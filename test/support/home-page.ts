/** Finds the home page in Galaxy's web client, and the chart of its example. */
import type { Page } from 'playwright-core';

export const findHomePage = (page: Page) => page.frameLocator('iframe[src*="welcome"]');

/** Waits for the example's chart, and returns the description that Vega gives each bar for screen readers. */
export async function readExampleBars(page: Page): Promise<(string | null)[]> {
  const bars = page.frameLocator('iframe[title=Chart]').locator('[aria-roledescription=bar]');
  await bars.first().waitFor();
  return Promise.all((await bars.all()).map((bar) => bar.getAttribute('aria-label')));
}
