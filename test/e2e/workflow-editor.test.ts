/**
 * Builds a workflow in Galaxy's editor, runs it on a list, follows its progress, and reruns it with another parameter.
 */

import { join } from 'node:path';
import type { Route } from 'playwright-core';
import { afterAll, beforeAll, describe, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const it = itWithPrograms('chromium');
const scratch = scratchFolder();
let url: string;
let browser: TestBrowser;
let ada: SimulatedUser;

const output = (step: number, name = 'output') => browser.page.locator(`#node-${step}-output-${name}`);
const input = (step: number, name: string) => browser.page.locator(`#node-${step}-input-${name}`);

/** Adds a workflow input from the panel. The label is typed key by key, because the client listens for key events. */
async function addInput(kind: string, label: string, step: number): Promise<void> {
  const { page } = browser;
  await page.getByText(kind, { exact: true }).first().click();
  await output(step).waitFor();
  await page.locator('#__label').pressSequentially(label);
  await page
    .getByText(`${step + 1}: ${label}`)
    .first()
    .waitFor();
}

/** Runs the workflow from its form and returns the output text for each list element. */
async function runWith(lines: string): Promise<string[]> {
  const { page } = browser;
  await page.locator('input[type=number]').fill(lines);
  const response = await browser.answerTo(/\/invocations$/, 'POST', () => page.click('#run-workflow'));
  const [{ id }] = [await response.json()].flat() as [{ id: string }];
  await eventually('its jobs have ended', async () => {
    const { states } = await ada.api<{ states: { ok?: number } }>(`/api/invocations/${id}/jobs_summary`);
    return states.ok === 2;
  });
  type Invocation = { output_collections: { out_file1: { id: string } } };
  const { output_collections: collections } = await ada.api<Invocation>(`/api/invocations/${id}`);
  type List = { elements: { object: { id: string } }[] };
  const { elements } = await ada.api<List>(`/api/dataset_collections/${collections.out_file1.id}`);
  const texts = elements.map(({ object }) => ada.fetch(`/api/datasets/${object.id}/display?to_ext=data`));
  return (await Promise.all(texts)).map(({ body }) => body.toString());
}

beforeAll(async () => {
  ({ url } = await startStandaloneTestNode({ folder: join(scratch.path, 'node'), listen: getLoopbackAddress(3, 32) }));
  await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
  const { visitor, history } = await signUpTestUser(url, 'ada');
  ada = visitor;
  const parts = await Promise.all(['a\nb\nc\n', 'd\ne\nf\n'].map((text) => ada.paste(history, text)));
  const element_identifiers = parts.map(({ id }, index) => ({ src: 'hda', id, name: `part ${index}` }));
  const list = { type: 'history', history_id: history, collection_type: 'list', name: 'parts', element_identifiers };
  await ada.api('/api/dataset_collections', { method: 'POST', json: list });
  browser = await TestBrowser.open('workflow-editor');
  await browser.signIn(url, 'ada', getTestPassword('ada'));
});

afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

describe('the workflow editor', () => {
  it('creates a workflow that runs on a list, and again with another parameter', async () => {
    const { page } = browser;
    await page.goto(`${url}/workflows/edit`);
    await page.click('#activity-workflow-editor-inputs');
    await addInput('Input Dataset Collection', 'parts', 0);
    await addInput('Integer Input', 'lines', 1);
    await page.click('#activity-workflow-editor-tools');
    await page.fill('input[placeholder="search tools"]', 'Select first');
    await page.locator('a', { hasText: 'Select first' }).first().click();
    await page.click('#form-element-lineNum button[data-connected]');
    await input(2, 'lineNum').waitFor();
    await page.click('#auto-layout-button');
    // Wait for the auto-layout animation to finish, or a drag could miss its step and pan the canvas.
    let before = '';
    await eventually('the boxes stand still', async () => {
      const last = before;
      before = JSON.stringify([await output(0).boundingBox(), await input(2, 'lineNum').boundingBox()]);
      await page.waitForTimeout(300);
      return before === last;
    });

    await output(0).hover();
    await page.mouse.down();
    await input(2, 'lineNum').hover();
    await input(2, 'lineNum').hover();
    await page.getByText('Cannot attach a data parameter to a integer input').waitFor();
    await page.mouse.up();
    await output(0).dragTo(input(2, 'input'));
    await output(1).dragTo(input(2, 'lineNum'));
    await page.locator('[data-title^="Checked outputs"], [title^="Checked outputs"]').first().click();
    await page.click('#activity-workflow-editor-attributes');
    await page.locator('#workflow-name').fill('');
    await page.locator('#workflow-name').pressSequentially('First lines');
    await browser.screenshot('1-drawn');
    await page.click('#workflow-save-button');
    await page.getByText("Created new workflow 'First lines' with 3 steps.").waitFor();

    await page.click('#activity-workflow-run');
    expect(await runWith('1')).toEqual(['a\n', 'd\n']);
    await page.getByText('2 of 2 jobs complete.').waitFor();
    await page.getByText('2 jobs successful').waitFor();
    await browser.screenshot('2-ran');
    await page.click('[data-button-rerun]');
    expect(await page.locator('input[type=number]').inputValue()).toBe('1');
    expect(await runWith('2')).toEqual(['a\nb\n', 'd\ne\n']);
    expect(browser.unexpected()).toEqual([]);
  });

  it('changes the mode of a pick_value step, which keeps its connections and output, and runs it', async () => {
    const { page } = browser;
    const workflow = {
      class: 'GalaxyWorkflow',
      inputs: { reads: { default: { class: 'File', format: 'txt', location: `base64://${btoa('a\n')}` } } },
      outputs: { picked: 'best/output' },
      steps: {
        best: { type: 'pick_value', in: { input_0: 'reads', input_1: 'reads' }, position: { left: 280, top: 100 } },
      },
    };
    const stored = await ada.api<{ id: string }>('/api/workflows', { method: 'POST', json: { workflow } });
    await page.goto(`${url}/workflows/edit?id=${stored.id}`);
    await page.click('[node-label="best"] .node-title');
    await page.click('#form-element-mode .multiselect');
    await browser.answerTo(/build_module$/, 'POST', () => page.getByRole('option', { name: /as collection/ }).click());
    await page.getByText('unsaved changes').filter({ visible: true }).waitFor();
    await browser.answerTo(/workflows\//, 'PUT', () => page.click('#workflow-save-button'));
    await page.click('#activity-workflow-run');
    const response = await browser.answerTo(/\/invocations$/, 'POST', () => page.click('#run-workflow'));
    const [{ id }] = [await response.json()].flat() as [{ id: string }];
    type Invocation = { output_collections: { picked?: { id: string } } };
    const findList = async () => (await ada.api<Invocation>(`/api/invocations/${id}`)).output_collections.picked?.id;
    await eventually('the step has picked', async () => (await findList()) !== undefined);
    expect(await ada.api(`/api/dataset_collections/${await findList()}`)).toMatchObject({ element_count: 2 });
    expect(browser.unexpected()).toEqual([]);
  });
});

describe("a run's page", () => {
  it('follows jobs that begin after a pause, and draws their end even if that comes during a drawing', async () => {
    const { page } = browser;
    const workflow = {
      class: 'GalaxyWorkflow',
      inputs: { reads: 'data' },
      steps: {
        review: { type: 'pause', in: { input: 'reads' } },
        join: { tool_id: 'cat1', in: { input1: 'review/output' } },
      },
    };
    const stored = await ada.api<{ id: string }>('/api/workflows', { method: 'POST', json: { workflow } });
    const history = await ada.api<{ id: string }>('/api/histories', { method: 'POST', json: { name: 'Paused' } });
    const reads = await ada.paste(history.id, 'a\n');
    const json = { history_id: history.id, inputs: { 0: { src: 'hda', id: reads.id } } };
    const run = await ada.api<{ id: string }>(`/api/workflows/${stored.id}/invocations`, { method: 'POST', json });
    const path = `/api/invocations/${run.id}`;
    type Steps = { steps: { id: string }[] };
    const pause = await eventually('the run has paused', async () => (await ada.api<Steps>(path)).steps[1] ?? false);

    // The graph's first drawing waits for the input's details.
    const drawing = new Promise<Route>(
      (resolve) => void page.route(`**/api/datasets/${reads.id}?*`, resolve, { times: 1 }),
    );
    await page.goto(`${url}/workflows/invocations/${run.id}`);
    const heldRequest = await drawing;
    await browser.answerTo(/\/jobs_summary$/, 'GET', async () => {});
    await ada.api(`${path}/steps/${pause.id}`, { method: 'PUT', json: { action: true } });
    await page.getByText('1 of 1 jobs complete.').waitFor();
    await heldRequest.continue();
    await page.getByText('1 job successful').waitFor();
  });
});

describe('the run form', () => {
  it('offers the choices of a connected select, runs on the default file, and validates the output', async () => {
    const { page } = browser;
    const location = `base64://${btoa('@a\nACGT\n+\nIIII\n')}`;
    const workflow = {
      class: 'GalaxyWorkflow',
      inputs: {
        reads: { default: { class: 'File', format: 'fastqsanger', location, deferred: true } },
        mode: { type: 'text', restrictOnConnections: true },
      },
      outputs: { kept: 'select/out_file1' },
      steps: {
        select: {
          tool_id: 'Grep1',
          state: { pattern: 'absent' },
          in: { input: 'reads', invert: 'mode' },
          post_job_actions: [{ action_type: 'ValidateOutputsAction' }],
        },
      },
    };
    const stored = await ada.api<{ id: string }>('/api/workflows', { method: 'POST', json: { workflow } });
    await page.goto(`${url}/workflows/run?id=${stored.id}`);
    await page.locator('[data-label="mode"] .multiselect').click();
    await page.getByRole('option', { name: /not match/i }).click();
    const response = await browser.answerTo(/\/invocations$/, 'POST', () => page.click('#run-workflow'));
    const [{ id }] = [await response.json()].flat() as [{ id: string }];
    await eventually('its job has ended', async () => (await ada.api(`/api/invocations/${id}/completion`)) !== null);
    type Items = Record<string, { id: string }>;
    const { inputs, outputs } = await ada.api<{ inputs: Items; outputs: Items }>(`/api/invocations/${id}`);
    expect(await ada.api(`/api/datasets/${outputs.kept?.id}`)).toMatchObject({
      state: 'ok',
      file_size: 15,
      validated_state: 'ok',
    });
    expect(await ada.api(`/api/datasets/${inputs[0]?.id}`)).toMatchObject({ state: 'deferred' });
  });

  it.for(['simple', 'expanded'])('keeps only the marked outputs if that is chosen in the %s form', async (form) => {
    const { page } = browser;
    const location = `base64://${btoa(`${form}\n2\n3\n4\n`)}`;
    const head = (input: string, lineNum: number) => ({
      tool_id: 'Show beginning1',
      state: { lineNum },
      in: { input },
    });
    const zip = (one: string) => ({ tool_id: '__ZIP_COLLECTION__', in: { input_forward: one, input_reverse: one } });
    const inner = {
      class: 'GalaxyWorkflow',
      inputs: { lines: 'data' },
      outputs: { short: 'second/out_file1', port: 'first/out_file1' },
      steps: { first: head('lines', 3), second: head('first/out_file1', 2) },
    };
    const workflow = {
      class: 'GalaxyWorkflow',
      inputs: { reads: { default: { class: 'File', format: 'txt', location } } },
      outputs: { kept: 'pair/output' },
      steps: { inner: { run: inner, in: { lines: 'reads' } }, pair: zip('inner/short'), unused: zip('inner/port') },
    };
    const stored = await ada.api<{ id: string }>('/api/workflows', { method: 'POST', json: { workflow } });
    await page.goto(`${url}/workflows/run?id=${stored.id}`);
    const settings = page.locator('[data-test-id="workflow-run-settings-button"]');
    await settings.waitFor();
    // The client remembers that the panel was open.
    if (!(await page.locator('.workflow-runtime-settings-panel').isVisible())) await settings.click();
    if (form === 'simple') await page.getByText('Keep only the marked outputs').click();
    else {
      await page.click('.workflow-expand-form-link');
      await page.click('#form-element-keep-only-marked .custom-control-label');
    }
    await browser.screenshot(`kept-outputs-${form}`);
    const response = await browser.answerTo(/\/invocations$/, 'POST', () => page.click('#run-workflow'));
    const [run] = [await response.json()].flat() as [{ history_id: string; create_time: string }];
    type Item = { purged: boolean; create_time: string };
    const listPurged = async () => {
      const query = 'v=dev&keys=purged,create_time&q=history_content_type&qv=dataset';
      const items = await ada.api<Item[]>(`/api/histories/${run.history_id}/contents?${query}`);
      return items.filter((one) => one.create_time >= run.create_time && one.purged).length;
    };
    // The subworkflow's first output, and its two copies in the unmarked pair.
    await eventually('the intermediates are purged', async () => (await listPurged()) === 3);
  });
});
