/** A workflow's rename action uses the names of its input's datasets, so a run must not replace them. */
import { afterEach, expect, it } from 'vitest';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

const WORKFLOW = { class: 'GalaxyWorkflow', label: 'Samples', inputs: { samples: 'collection' }, steps: {} };

it("keeps the names of a list's datasets in a run's new history for the web client and for scripts", async () => {
  const api = await openTestApi();
  const ana = await api.user('ana');
  const page = api.browser();
  page.cookies.set('galaxysession', api.core.accounts.sessions.issue(ana.account).token);
  const history = (await ana.post('/api/histories', {})).body.id;
  const { id } = (await ana.paste(history, 'ACGT\n', { 'files_0|NAME': 'run7.txt' })).body.outputs[0];
  const element_identifiers = [{ name: 'liver', src: 'hda', id }];
  const list = { history_id: history, name: 'list', collection_type: 'list', element_identifiers };
  const samples = { src: 'hdca', id: (await ana.post('/api/dataset_collections', list)).body.id };
  const workflow = (await ana.post('/api/workflows', { workflow: WORKFLOW })).body.id;

  for (const caller of [page, ana]) {
    const request = { new_history_name: 'Results', inputs_by: 'name', inputs: { samples } };
    const run = JSON.parse((await caller.post(`/api/workflows/${workflow}/invocations`, request)).text);
    expect((await ana.get(`/api/histories/${run.history_id}/contents?types=dataset`)).body).toMatchObject([
      { name: 'run7.txt' },
    ]);
  }
});
