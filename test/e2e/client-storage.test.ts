/** The storage dashboard in Galaxy's client offers and frees what the user's usage falls by. */

import { join } from 'node:path';
import { afterAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const it = itWithPrograms('chromium');
const scratch = scratchFolder();
let browser: TestBrowser | undefined;

afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

/** Ada has 100 bytes of reads, 200 of an intermediate, 300 of a result, and 900 in a deleted list and its copy. */
async function createStudy(url: string) {
  const { visitor: ada, history } = await signUpTestUser(url, 'ada');
  const send = (method: string, path: string, json = {}) => ada.api<{ id: string }>(`/api/${path}`, { method, json });
  const upload = async (name: string, size: number) =>
    (await ada.waitForDataset((await ada.paste(history, `${name.padEnd(size - 1, '.')}\n`, { name, ext: 'txt' })).id))
      .id;
  const [reads, sample] = [await upload('reads', 100), await upload('sample', 900)];
  const append = (id: number, output_name: string) => ({
    ...{ id, type: 'tool', tool_id: 'cat1', tool_state: JSON.stringify({ queries: [{ __index__: 0 }] }) },
    input_connections: { input1: { id: id - 1, output_name }, 'queries_0|input2': { id: 0, output_name: 'output' } },
  });
  const steps = {
    0: { id: 0, type: 'data_input', label: 'reads' },
    1: append(1, 'output'),
    2: { ...append(2, 'out_file1'), workflow_outputs: [{ output_name: 'out_file1', label: 'result' }] },
  };
  const workflow = await ada.importWorkflow({ a_galaxy_workflow: 'true', name: 'Append twice', steps });
  const run = await ada.runWorkflow(workflow.id, history, { reads: { src: 'hda', id: reads } });
  await eventually('the run has ended', async () => (await ada.invocation(run.id)).state === 'completed');
  const list = await send('POST', 'dataset_collections', {
    ...{ history_id: history, name: 'samples', collection_type: 'list', copy_elements: true, hide_source_items: true },
    element_identifiers: [{ name: 'sample', src: 'hda', id: sample }],
  });
  await send('DELETE', `histories/${history}/contents/dataset_collections/${list.id}`);
  const copy = await send('POST', 'histories', { name: 'second look' });
  await send('POST', `histories/${copy.id}/contents`, { source: 'hda', content: reads });
  await send('DELETE', `histories/${copy.id}`);
  return { ada, history };
}

it('draws the usage, and clears the intermediates of a run and the remains of a deleted list', async () => {
  const { url } = await startStandaloneTestNode({
    folder: join(scratch.path, 'node'),
    listen: getLoopbackAddress(3, 62),
  });
  await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
  const { ada, history } = await createStudy(url);
  const opened = await TestBrowser.open('storage');
  browser = opened;
  await opened.signIn(url, 'ada', getTestPassword('ada'));
  const { page } = opened;
  const open = (path: string) => page.evaluate(`void Galaxy.router.push('/storage/${path}')`);
  const waitForBar = (label: RegExp) =>
    eventually(`a bar matches ${label}`, async () => {
      const bars = await page.locator('svg.marks [aria-roledescription=bar]').all();
      return (await Promise.all(bars.map((bar) => bar.getAttribute('aria-label')))).some((text) =>
        label.test(text ?? ''),
      );
    });

  await open('histories');
  await page.getByText('These histories add most to your usage').waitFor();
  await waitForBar(/Deleted.*\b0 b/);
  await opened.screenshot('histories');
  await open(`history/${history}`);
  await waitForBar(/Deleted.*\b900 b/);
  await opened.screenshot('history');

  // The first page exists before the node's scripts can extend it.
  await page.goto(`${url}/storage/management`);
  const clear = async (category: string, size: string, row: string) => {
    await page.locator('.card', { hasText: category }).getByText(`Review and clear ${size}`).click();
    await page.getByText(row).first().waitFor();
    await opened.screenshot(`review-${size.split(' ')[0]}`);
    await page.locator('[data-test-id=select-all-checkbox]').dispatchEvent('click');
    await page.locator('[data-test-id=delete-button]', { hasText: 'item' }).click();
    await page.getByText('I understand that once I delete').click();
    await page.locator('#confirmation-modal').getByRole('button', { name: 'Permanently delete' }).click();
    await page.getByText(`You've cleared ${size}`).waitFor();
    await page.keyboard.press('Escape');
    await page.locator('.card', { hasText: category }).getByText('No items to clear').waitFor();
  };
  await page.getByText('Review and clear 200 b').waitFor();
  await opened.screenshot('management');
  await clear('Intermediates of finished runs', '200 b', 'Append twice in');
  await clear('Deleted datasets', '900 b', '0 b alone, 900 b with its copies');
  expect(await ada.api('/api/users/current')).toMatchObject({ total_disk_usage: 400 });
});
