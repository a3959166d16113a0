/** A user keeps histories from expiring, in Chromium, on a node without mail. */
import { join } from 'node:path';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { TestBrowser } from '../support/chromium.js';
import {
  applyToSelection,
  clickDialogButton,
  clickItemButton,
  locateItem,
  searchHistory,
} from '../support/client-walk/history-panel.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { programPath } from '../support/programs.js';
import { eventually, getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const NAME = 'Phage <b>2027</b> [x](y)';
const scratch = scratchFolder('galaxy-expiry-');
const lacksBrowser = programPath('chromium') === undefined && process.env.CI !== 'true';

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it.skipIf(lacksBrowser)('one click keeps a history, and one restores it after a dismissed notice', async () => {
  const folder = join(scratch.path, 'node');
  const { url } = await startStandaloneTestNode({ folder, listen: '127.0.0.1:0' });
  const { visitor, history: current } = await signUpTestUser(url, 'ada');
  const send = (method: string, path: string, json: object) => visitor.api<{ id: string }>(path, { method, json });
  await send('PUT', `/api/histories/${current}/publish`, {});
  const { id } = await send('POST', '/api/histories', { name: NAME });
  const rule = ['--user', 'ada', '--expire-unused', '8s', '--notice', '5s'];
  const { stdout } = await runProgramToExit('galaxy-node', ['cleanup', 'set', ...rule, '--data', folder]);
  expect(stdout).toContain('cannot send e-mail');
  const isListed = async () => JSON.stringify(await visitor.api('/api/histories')).includes(id);
  const nextNotice = (last?: string) =>
    eventually('there is a new notice', async () =>
      (await visitor.api<{ id: string }[]>('/api/cleanup/notices')).find((notice) => notice.id !== last),
    );
  const first = await nextNotice();
  const dryRun = await runProgramToExit('galaxy-node', ['cleanup', 'dry-run', '--data', folder]);
  expect(dryRun.stdout).toContain('5 seconds once told');

  const browser = await TestBrowser.open('expiry');
  onTestFinished(() => browser.close());
  const { page } = browser;
  await browser.signIn(url, 'ada', getTestPassword('ada'));
  await page.getByText(`Your unused history “${NAME}” will be deleted in 5 seconds`).waitFor();
  await browser.screenshot('banner');
  await page.getByRole('button', { name: 'Keep it' }).click();
  await page.getByText(`Your history “${NAME}” is kept.`).waitFor();
  await browser.screenshot('kept');
  await nextNotice(first.id);
  expect(await isListed()).toBe(true);

  await page.reload();
  await page.getByRole('button', { name: 'Dismiss' }).click();
  await eventually('the history has expired', async () => !(await isListed()));
  await page.goto(`${url}/user/notifications`);
  await page.getByText(`${NAME}: Restore`).waitFor();
  await browser.screenshot('notification');
  await page.getByRole('link', { name: 'Restore' }).click();
  await page.getByRole('heading', { name: 'Your history is kept' }).waitFor();
  await browser.screenshot('restored');
  expect(await isListed()).toBe(true);

  // The link of an e-mail leads through the sign-in page.
  await page.goto('about:blank');
  await browser.context.clearCookies();
  await page.goto(`${url}/cleanup/keep/${id}`);
  await page.fill('input[name=login]', 'ada');
  await page.fill('input[name=password]', getTestPassword('ada'));
  await page.click('button[name=login]');
  await page.getByRole('link', { name: NAME }).waitFor();

  // A user whose current history has expired returns to another one.
  await visitor.api(`/history/set_as_current?id=${id}`);
  await eventually('the current history has expired', async () => {
    const notice = (await visitor.api<{ id: string }[]>('/api/cleanup/notices'))[0];
    if (notice) await send('PUT', '/api/notifications', { notification_ids: [notice.id], changes: { seen: true } });
    return !(await isListed());
  });
  await page.goto(url);
  await page.getByText('Unnamed history').locator('visible=true').first().waitFor();
  await browser.screenshot('returned');
});

it.skipIf(lacksBrowser)(
  'opening restores an expired history, listing does not, and hidden elements can be freed',
  async () => {
    const folder = join(scratch.path, 'second');
    const { url } = await startStandaloneTestNode({ folder, listen: '127.0.0.1:0' });
    const { visitor, history: current } = await signUpTestUser(url, 'ada');
    const send = (method: string, path: string, json: object) => visitor.api<{ id: string }>(path, { method, json });
    const cleanup = async (...words: string[]) =>
      (await runProgramToExit('galaxy-node', ['cleanup', ...words, '--user', 'ada', '--data', folder])).stdout;
    await send('PUT', `/api/histories/${current}/publish`, {});
    const { id } = await send('POST', '/api/histories', { name: 'thesis' });
    const elements = [{ src: 'pasted', paste_content: 'a\n', ext: 'txt', name: 'a' }];
    const targets = [{ destination: { type: 'hdca' }, collection_type: 'list', name: 'samples', elements }];
    await send('POST', '/api/tools/fetch', { history_id: id, targets });
    await cleanup('set', '--expire-unused', '6s', '--notice', '5s');
    const isListed = async () => JSON.stringify(await visitor.api('/api/histories')).includes(id);
    await eventually('the history has expired', async () => {
      const notice = (await visitor.api<{ id: string }[]>('/api/cleanup/notices'))[0];
      if (notice) await send('PUT', `/api/notifications/${notice.id}`, { seen: true }).catch(() => {});
      return !(await isListed());
    });
    await cleanup('set', '--expire-unused', '30', '--purge-deleted', '30');

    const browser = await TestBrowser.open('restoring');
    onTestFinished(() => browser.close());
    const { page } = browser;
    await browser.signIn(url, 'ada', getTestPassword('ada'));
    await page.goto(`${url}/histories/list`);
    const size = page.waitForResponse((response) => response.url().includes(`/api/histories/${id}`));
    await page
      .locator('#center')
      .getByPlaceholder(/search/i)
      .fill('is:deleted');
    await size;
    await browser.screenshot('list');
    expect(await isListed()).toBe(false);
    await page.goto(`${url}/histories/view?id=${id}`);
    expect(await isListed()).toBe(true);
    await visitor.api(`/history/set_as_current?id=${id}`);
    await page.goto(`${url}/user/notifications`);
    await page.getByText('An expired history was restored').waitFor();
    await browser.screenshot('notification');

    // The dry run counts a deleted collection's hidden datasets until their owner purges them.
    await clickItemButton(page, 'samples', 'delete');
    await locateItem(page, 'samples').getByText('Collection only').click();
    await locateItem(page, 'samples').waitFor({ state: 'detached' });
    expect(await cleanup('dry-run')).toContain('No rule purges the 1 hidden dataset of deleted collections (2 B)');
    await searchHistory(page, 'deleted:true');
    await locateItem(page, 'samples').waitFor();
    await browser.screenshot('deleted-collection');
    await applyToSelection(page, ['samples'], 'purge option');
    await clickDialogButton(page, 'Purge');
    await eventually('the element is purged', async () => {
      const [element] = await visitor.api<{ purged: boolean }[]>(`/api/histories/${id}/contents/datasets`);
      return element?.purged;
    });
    expect(await cleanup('dry-run')).not.toContain('hidden');
  },
);
