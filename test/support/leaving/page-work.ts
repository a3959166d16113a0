/** The kinds of unsaved work that a page of Galaxy's client can hold: uploads in either dialog, forms and editors. */
import type { Page } from 'playwright-core';
import { expect } from 'vitest';
import type { SimulatedUser } from '../../../bin/demo/simulated-user.js';

export interface WorkScene {
  page: Page;
  origin: string;
  /** The same user with her API key, at the network's address. */
  user: SimulatedUser;
  /** A workflow with one input and the parameter `lines`. */
  workflow: string;
  /** A word that no other scene uses. */
  word: string;
}

/** Types into a form, and returns the function that saves the result and checks that the node has it. */
export type Editor = (scene: WorkScene) => Promise<() => Promise<void>>;

export async function pressForJson<T>(page: Page, button: string, path: RegExp): Promise<T> {
  const [response] = await Promise.all([
    page.waitForResponse((one) => one.request().method() === 'POST' && path.test(one.url())),
    page.click(button),
  ]);
  expect(response.status()).toBe(200);
  return (await response.json()) as T;
}

export const EDITORS = {
  async 'tool form'({ page, origin, user, word }) {
    await page.goto(`${origin}/?tool_id=addValue`);
    await page.locator('#form-element-exp input').fill(word);
    return async () => {
      await page.locator('#form-element-exp input').pressSequentially('s');
      const { jobs } = await pressForJson<{ jobs: [{ id: string }] }>(page, '#execute', /\/api\/tools$/);
      expect(JSON.stringify(await user.api(`/api/jobs/${jobs[0].id}`))).toContain(`${word}s`);
    };
  },
  async 'workflow editor'({ page, origin, user, word }) {
    await page.goto(`${origin}/workflows/edit`);
    await page.locator('#workflow-name').fill('');
    await page.locator('#workflow-name').pressSequentially(word);
    return async () => {
      await page.click('#activity-workflow-editor-inputs');
      await page.getByText('Input Dataset', { exact: true }).first().click();
      await page.locator('#node-0-output-output').waitFor();
      await page.click('#workflow-save-button');
      await expect
        .poll(() => user.api('/api/workflows'))
        .toContainEqual(expect.objectContaining({ name: word, number_of_steps: 1 }));
    };
  },
  async 'page editor'({ page, origin, user, word }) {
    const json = { title: word, slug: word, content_format: 'markdown', content: '' };
    const { id } = await user.api<{ id: string }>('/api/pages', { method: 'POST', json });
    await page.goto(`${origin}/pages/editor?id=${id}`);
    await page.locator('.markdown-textarea').fill(`# ${word}`);
    return async () => {
      await page.click('[data-description="page save button"]');
      await expect.poll(() => user.api(`/api/pages/${id}`)).toMatchObject({ content: `# ${word}` });
    };
  },
  async 'run form'({ page, origin, user, workflow }) {
    await page.goto(`${origin}/workflows/run?id=${workflow}`);
    await page.locator('input[type=number]').fill('17');
    return async () => {
      const [run] = [await pressForJson<{ id: string }>(page, '#run-workflow', /\/invocations$/)].flat();
      expect(await user.api(`/api/invocations/${run?.id}`)).toMatchObject({
        input_step_parameters: { lines: { parameter_value: 17 } },
      });
    };
  },
} satisfies Record<string, Editor>;

/** Each starts to upload the files. The dialog sends a request for each file, and the panel one for all. */
export const UPLOADERS = {
  async dialog(page: Page, origin: string, paths: string[]) {
    await page.goto(origin);
    await page.click('#activity-upload');
    await page.locator('.upload-dialog input[type=file]').first().setInputFiles(paths);
    await page.locator('#btn-start:visible').first().click();
  },
  async panel(page: Page, origin: string, paths: string[]) {
    await page.goto(`${origin}/upload/local-file`);
    await page.locator('#center input[type=file]').first().setInputFiles(paths);
    await page.locator('#center').getByRole('button', { name: 'Start', exact: true }).click();
  },
};
