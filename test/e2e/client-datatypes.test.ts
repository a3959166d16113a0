/** Clicks the eye of a dataset of each datatype family. client-basics.test.ts checks that no family is left out. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DATATYPE_SAMPLES } from '../support/client-walk/datatype-samples.js';
import { clickItemButton } from '../support/client-walk/history-panel.js';
import { waitForWebClient } from '../support/client-walk/walk-node.js';
import { ClientWalker } from '../support/client-walk/walker.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const scratch = scratchFolder();
const it = itWithPrograms('chromium');
let walker: ClientWalker;

beforeAll(async () => {
  const { url } = await startStandaloneTestNode({
    folder: join(scratch.path, 'node'),
    listen: getLoopbackAddress(3, 9),
  });
  await waitForWebClient(url);
  const { visitor, history } = await signUpTestUser(url, 'ada');
  walker = await ClientWalker.open('datatypes', url, {}, 'ada');
  const blankPage = await walker.browser.context.newPage();
  const uploads = [];
  for (const [ext, { content }] of Object.entries(DATATYPE_SAMPLES)) {
    const file = join(scratch.path, `sample.${ext}`);
    writeFileSync(file, typeof content === 'function' ? await content(blankPage) : content);
    uploads.push(await visitor.uploadFile(history, file, `sample.${ext}`, { ext }));
  }
  await blankPage.close();
  for (const { id } of uploads) await visitor.waitForDataset(id);
});
afterAll(async () => {
  await walker?.browser.close();
  await killAllPrograms();
  scratch.remove();
});

for (const [extension, { shows, embeds }] of Object.entries(DATATYPE_SAMPLES)) {
  const name = `sample.${extension}`;
  const clickEye = (page: Page) => clickItemButton(page, name, 'display');
  const openViewer = async (page: Page) => {
    const response = await walker.browser.answerTo(/^\/datasets\/\w+\/display/, 'GET', () => clickEye(page));
    expect(response.headers()['content-type']).toBe(embeds);
    expect(response.headers()['content-disposition'] ?? '').not.toContain('attachment');
  };
  // The client has a page of its own for reports, without the dataset's heading.
  const heading = extension === 'tool_markdown' ? name : `${name} ok`;
  it(`the eye shows a dataset of the type ${extension}`, () =>
    walker.visit(
      '/about',
      { act: embeds ? openViewer : clickEye, shows: [heading, ...shows], lacksViewer: embeds !== undefined },
      extension,
    ));
}
