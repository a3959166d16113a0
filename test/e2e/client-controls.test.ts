/** Uses the controls of the history panel, of a dataset's tabs and of the sharing pages, and looks for their effects. */
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { CONTROLS, LISTED_DATASETS, SPARE_DATASETS } from '../support/client-walk/controls.js';
import { resetHistoryPanel } from '../support/client-walk/history-panel.js';
import { createPublishedItems, GENES_CSV, sendAs, type WalkItems } from '../support/client-walk/published-items.js';
import { waitForWebClient } from '../support/client-walk/walk-node.js';
import { ClientWalker } from '../support/client-walk/walker.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const scratch = scratchFolder();
const it = itWithPrograms('chromium');
let url: string;
let items: WalkItems;
let colleague: SimulatedUser;
let walker: ClientWalker;

beforeAll(async () => {
  ({ url } = await startStandaloneTestNode({ folder: join(scratch.path, 'node'), listen: getLoopbackAddress(3, 9) }));
  await waitForWebClient(url);
  const { visitor: ada, history } = await signUpTestUser(url, 'ada');
  ({ visitor: colleague } = await signUpTestUser(url, 'bob'));
  items = await createPublishedItems(ada, history);
  const paste = (name: string) => ada.paste(history, GENES_CSV.replaceAll(',', '\t'), { name, ext: 'tabular' });
  const [liver] = await Promise.all([...LISTED_DATASETS, ...SPARE_DATASETS].map(paste));
  const { outputs } = await ada.runTool(history, 'cat1', { input1: { src: 'hda', id: liver?.id } });
  await sendAs(ada, 'PUT', `/api/datasets/${outputs[0]?.id}`, { name: 'joined' });
  for (const { id } of await ada.contents(history)) await ada.waitForDataset(id);
  walker = await ClientWalker.open('controls', url, items, 'ada');
});
afterAll(async () => {
  await walker?.browser.close();
  await killAllPrograms();
  scratch.remove();
});

describe.each(Object.entries(CONTROLS))('%s:', (_subject, table) => {
  for (const [name, expectation] of Object.entries(table)) {
    const act = async (page: Page) => {
      await resetHistoryPanel(page);
      await expectation.act?.(page);
    };
    it(name, () => walker.visit('/about', { ...expectation, act }, name));
  }
});

describe.each([
  ['histories', 'history'],
  ['pages', 'page'],
  ['workflows', 'workflow'],
  ['visualizations', 'visualization'],
])('the sharing page of %s', (kind, item) => {
  const address = `/${kind}/sharing?id={${item}}`;
  const toggle = (control: string) => (page: Page) =>
    page.locator(`.make-${control} label`).click({ position: { x: 5, y: 5 } });
  const canColleagueRead = async () => {
    const sharing = await walker.page.request.get(`${url}/api/${kind}/${items[item]}/sharing`);
    await colleague.open(`/${(await sharing.json()).username_and_slug}`);
    return (await colleague.fetch(`/api/${kind}/${items[item]}`)).status === 200;
  };
  const isListed = async () =>
    (await colleague.fetch(`/api/${kind}?show_published=true&show_own=false`)).body.includes(items[item] as string);

  it('withdraws and offers the link, publishes, and shares with a colleague', async () => {
    const use = async (act: (page: Page) => Promise<unknown>, shows: string) => {
      const save = (page: Page) => walker.browser.answerTo(new RegExp(`^/api/${kind}/`), 'PUT', () => act(page));
      await walker.visit(address, { act: save, shows: [shows] });
      // A page's author may now be asked about its embedded items.
      await walker.page.reload();
      return { canRead: await canColleagueRead(), isListed: await isListed() };
    };
    const withdrawLink = () => use(toggle('accessible'), 'currently restricted');

    expect(await withdrawLink()).toEqual({ canRead: false, isListed: false });
    expect(await use(toggle('accessible'), 'accessible via link.')).toEqual({ canRead: true, isListed: false });
    expect(await use(toggle('publishable'), 'via link and published')).toEqual({ canRead: true, isListed: true });
    await withdrawLink();
    expect(await use(shareWithColleague, 'bob@example.org')).toMatchObject({ canRead: true });
  });
});

async function shareWithColleague(page: Page): Promise<void> {
  await page.locator('#center .multiselect').filter({ visible: true }).click();
  await page.keyboard.type('bob@example.org');
  await page.keyboard.press('Tab');
  await page.locator('#center .submit-sharing-with').click();
}

it('a user opts out of volunteers', async () => {
  const { page } = walker;
  const openForm = async () => {
    await page.goto(`${url}/user/information`);
    const field = page.locator('#form-element-allow_volunteers');
    await field.getByText("Let volunteers' computers run my jobs").waitFor();
    return field;
  };
  await (await openForm()).getByText('Yes', { exact: true }).click();
  await walker.browser.screenshot('volunteers');
  await page.locator('#submit').click();
  await page.waitForURL(/\/user\?message=/);
  expect(await (await page.request.get(`${url}/api/node/placement`)).json()).toMatchObject({ volunteers: false });
  expect(await (await openForm()).locator('input').isChecked()).toBe(false);
});
