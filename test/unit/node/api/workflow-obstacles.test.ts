/** Tests what stops a workflow before its first job: a sample sheet with other columns, and the checks of the command line. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { generateWorkflowObstacles } from '../../../../node/workflows/invocations/obstacles.js';
import { readWorkflow } from '../../../../node/workflows/read.js';
import { runAtOnce } from '../../../../protocol/runtime/event-loop-yielder.js';
import { closeTestApis } from '../../../fixtures/node/api/data-api.js';
import { scratchFolder } from '../../../support/processes.js';
import { openToolApi } from './tool-api.js';

const scratch = scratchFolder();
let api: Awaited<ReturnType<typeof openToolApi>>;

beforeAll(async () => {
  writeFileSync(
    join(scratch.path, 'count.xml'),
    `<tool id="count" name="Count" version="2" profile="23.0"><command>true</command><inputs>
      <param name="input" type="data" format="txt"/><param name="n" type="integer" value="1" max="9"/>
    </inputs><outputs><data name="out" format="txt"/></outputs></tool>`,
  );
  api = await openToolApi(scratch.path);
});
afterAll(async () => {
  await closeTestApis();
  scratch.remove();
});

it('accepts a sample sheet only with the columns of the input', async () => {
  const ada = await api.user('ada');
  const history_id = (await ada.post('/api/histories', { name: 'Livers' })).body.id;
  const { id } = (await ada.paste(history_id, 'a\n', { file_type: 'txt' })).body.outputs[0];
  const define = (...names: string[]) => ({
    collection_type: 'sample_sheet',
    column_definitions: names.map((name) => ({ name, type: 'string', optional: false })),
  });
  const inputs = { sheet: { type: 'collection', ...define('condition', 'batch') } };
  const workflow = await ada.post('/api/workflows', { workflow: { class: 'GalaxyWorkflow', inputs, steps: {} } });
  const invoke = async (...names: string[]) => {
    const elements = { element_identifiers: [{ name: 'a', src: 'hda', id }], rows: { a: ['x', 'y'] } };
    const sheet = await ada.post('/api/dataset_collections', {
      history_id,
      name: 's',
      ...define(...names),
      ...elements,
    });
    const request = { history_id, inputs: { 0: { src: 'hdca', id: sheet.body.id } } };
    return ada.post(`/api/workflows/${workflow.body.id}/invocations`, request);
  };
  expect(await invoke('batch', 'condition')).toMatchObject({
    status: 400,
    body: { err_msg: expect.stringContaining('columns "condition" (string), "batch" (string) in this order') },
  });
  expect(await invoke('condition', 'batch')).toMatchObject({ status: 200 });

  // Planemo sends rows without column definitions.
  const invokeWithRow = async (row: unknown[]) => {
    const elements = { element_identifiers: [{ name: 'a', src: 'hda', id }], rows: { a: row } };
    const request = { history_id, name: 's', collection_type: 'sample_sheet', ...elements };
    const { body: sheet } = await ada.post('/api/dataset_collections', request);
    expect(sheet).toMatchObject({ column_definitions: null, elements: [{ columns: row }] });
    const inputs = { 0: { src: 'hdca', id: sheet.id } };
    return (await ada.post(`/api/workflows/${workflow.body.id}/invocations`, { history_id, inputs })).body;
  };
  expect(await invokeWithRow(['x', 'y'])).toMatchObject({ state: 'new' });
  expect((await invokeWithRow(['x'])).err_msg).toContain('differs from the number of columns (2)');
  expect((await invokeWithRow(['x', 5])).err_msg).toContain('"batch" of "a"');
});

it('finds invalid values, unknown outputs and missing programs without any data', () => {
  const context = { dataset: () => undefined, collection: () => undefined, choices: () => [], historyId: '' };
  const find = (second: object, options = {}, lack?: string) => {
    const first = { tool_id: 'count', in: { input: 'reads', n: 'n' }, when: '$(true)' };
    const steps = { first, second: { tool_id: 'count', in: { input: 'first/out' }, ...second } };
    const definition = readWorkflow({ class: 'GalaxyWorkflow', inputs: { reads: 'data', n: 'int' }, steps });
    const toolbox = { ...api.toolbox, lacks: () => lack };
    return runAtOnce(generateWorkflowObstacles({ toolbox, view: undefined, context }, definition, options));
  };
  expect(find({})).toEqual([]);
  const older = { tool_version: '1', state: { gone: 'x' } };
  expect(find(older)).toEqual([expect.stringMatching(/^step 4 .* version 1 .* unknown parameter "gone"/)]);
  expect(find(older, { isCorrected: true })).toEqual([]);
  expect(find({ in: { input: 'reads', n: 'n' } }, { inputs: { 1: 10 } })).toEqual([expect.stringContaining('"n"')]);
  expect(find({ in: { input: 'first/other' } })).toEqual([expect.stringContaining('output "other" of step 3')]);
  expect(find({}, {}, 'wc is not installed')).toEqual([
    'step 4 ("second") cannot run on this node: wc is not installed',
  ]);
});
