/** Locates and operates the parts of the history panel. */
import type { Locator, Page } from 'playwright-core';

export const HISTORY_PANEL = '#current-history-panel';
export const OPEN_DIALOG = ':is(.modal.show, dialog[open])';

/** Locates a part of the panel by the description that the client gives it. */
export function locatePanelPart(page: Page, description: string): Locator {
  return page.locator(`${HISTORY_PANEL} [data-description="${description}"]`).filter({ visible: true });
}

export function locateItem(page: Page, name: string): Locator {
  const title = page.locator('.content-title').getByText(name, { exact: true });
  return page.locator(`${HISTORY_PANEL} .content-item`).filter({ has: title }).first();
}

/** Clicks a button of an item. `display` is the eye, and `edit` the pencil. */
export async function clickItemButton(page: Page, name: string, button: string): Promise<void> {
  // The tooltip of the last button stays while the pointer is near it, and covers the row above.
  await page.mouse.move(0, 0);
  await locateItem(page, name).locator(`.${button}-btn`).first().click();
}

export async function expandItem(page: Page, name: string): Promise<void> {
  await locateItem(page, name).locator('.content-title').click();
}

export async function searchHistory(page: Page, text: string): Promise<void> {
  const field = locatePanelPart(page, 'filter text input');
  await field.fill(text);
  await field.press('Enter');
}

/** Ticks items, and chooses an entry of the selection's menu by its description. */
export async function applyToSelection(page: Page, names: readonly string[], entry: string): Promise<void> {
  const toggle = page.locator(`${HISTORY_PANEL} .show-history-content-selectors-btn`);
  if ((await toggle.getAttribute('aria-pressed')) !== 'true') await toggle.click();
  for (const name of names) await locateItem(page, name).locator('.selector').click();
  await locatePanelPart(page, 'selected content menu').click();
  await locatePanelPart(page, entry).click();
}

export async function chooseHistoryOption(page: Page, label: string): Promise<void> {
  await locatePanelPart(page, 'history options').click();
  await page.locator(`${HISTORY_PANEL} .dropdown-item`, { hasText: label }).filter({ visible: true }).click();
}

export async function clickDialogButton(page: Page, label: string): Promise<void> {
  await page.locator(OPEN_DIALOG).getByRole('button', { name: label }).last().click();
}

/** Leaves an opened collection, and clears the search. */
export async function resetHistoryPanel(page: Page): Promise<void> {
  const [back, search] = [locatePanelPart(page, 'back to history'), locatePanelPart(page, 'filter text input')];
  await back.or(search).waitFor();
  if (await back.isVisible()) await back.click();
  if ((await search.inputValue()) !== '') await searchHistory(page, '');
}
