/** A study with two bad samples and a late one, on the page of its samples and on the command line. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { CliWorkflowRunResult } from '../../bin/node-commands/workflow/reporter.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { buildStudyCommand, getStudyReads, STUDY_PROGRAMS, writeStudyReads } from '../support/sample-study.js';
import { getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const scratch = scratchFolder();
const folder = join(scratch.path, 'node');
const command = (...words: string[]) => runProgramToExit('galaxy-node', [...words, '--data', folder]);
let browser: TestBrowser | undefined;

afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

itWithPrograms('chromium', ...STUDY_PROGRAMS)(
  'one bad sample is repaired, another left out, and a late one added',
  async () => {
    const { url } = await startStandaloneTestNode({ folder, listen: getLoopbackAddress(3, 33) });
    const { visitor, history } = await signUpTestUser(url, 'ada');
    const reads = writeStudyReads(join(scratch.path, 'reads'), { liver: 4, lung: 5, skin: 6 }, ['lung', 'skin']);
    const first = JSON.parse((await command(...buildStudyCommand(reads), '--json')).stdout) as CliWorkflowRunResult;
    const run = first.invocation;
    expect(first).toMatchObject({ ok: false, failedSamples: ['lung', 'skin'] });
    expect((await command('job', 'list', '--state', 'error')).stdout).toContain('sample lung: ');
    await visitor.paste(history, getStudyReads(2, 5), { ext: 'fastqsanger' });

    browser = await TestBrowser.open('samples');
    const { page } = browser;
    const press = (name: string) => page.getByRole('button', { name, exact: true }).first().press('Enter');
    await browser.signIn(url, 'ada', getTestPassword('ada'));
    await page.goto(`${url}/user/notifications`);
    await page.getByText('2 samples failed: lung, skin.').waitFor();
    await page.getByRole('link', { name: 'Open the samples' }).click();
    await press('Failed (2)');
    await page.locator('[data-sample="liver"]').waitFor({ state: 'detached' });
    await page.getByRole('button', { name: /^lung, trim.*ERROR: / }).press('Enter');
    await page.getByRole('link', { name: 'Open the job' }).waitFor();
    await page.keyboard.press('Escape');

    await press("Replace this sample's files");
    await page.getByLabel('Reverse dataset').selectOption({ index: 1 });
    await press('Replace and run');
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    await page.locator('[data-sample="lung"]').waitFor({ state: 'detached' });
    await page.locator('[data-sample="skin"]').getByRole('button', { name: 'Continue without it' }).press('Enter');
    await page.getByLabel('Reason').fill('<b>too few</b> reads');
    await page.keyboard.press('Enter');
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    await press('All (3)');
    await page.locator('[data-run-state="ok"]').waitFor();
    await page.getByText(/by ada, .*: <b>too few<\/b> reads/).waitFor();
    await press('Methods paragraph');
    expect(await page.getByRole('textbox', { name: 'Methods paragraph' }).inputValue()).toContain('skin');
    await page.keyboard.press('Escape');
    await page.getByRole('button', { name: /^Free .* of intermediates/ }).waitFor();
    await browser.screenshot('repaired');

    const [late, output] = [writeStudyReads(join(scratch.path, 'late'), { heart: 7 }), join(scratch.path, 'results')];
    expect(
      await command('workflow', 'add-samples', run, '--input', `samples=${late}`, '--output', output),
    ).toMatchObject({ code: 0 });
    expect(readFileSync(join(output, 'counts.tabular'), 'utf8').match(/^lambda\t/gm)).toHaveLength(3);
    const table = (await command('workflow', 'samples', run, '--tsv')).stdout.trim().split('\n');
    expect(table.map((line) => line.split('\t').slice(0, 2).join(' ')).slice(1)).toEqual([
      'liver ok',
      'lung ok',
      'heart ok',
      'skin left_out',
    ]);

    await page.goto(`${url}/workflows/invocations`);
    await page.locator('td').getByText('Samples', { exact: true }).click();
    await page.getByRole('link', { name: 'Overview' }).click();
    await page.getByRole('link', { name: 'Samples', exact: true }).click();
    await page.getByRole('button', { name: /^Free .* of intermediates/ }).press('Enter');
    await press('Purge permanently');
    await page.getByText(/were freed/).waitFor();
    expect(browser.unexpected()).toEqual([]);
  },
);
