/** A request whose body names another user's private item gets `403`, as in Galaxy 26.1 and as reading the item does. */
import { afterAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterAll(closeTestApis);

it('tells an item that is not shared from one that does not exist, and creates nothing', async () => {
  const api = await openTestApi();
  const [ana, bob] = [await api.user('ana'), await api.user('bob')];
  const theirs = (await ana.post('/api/histories', {})).body.id;
  const history_id = (await bob.post('/api/histories', {})).body.id;
  const dataset = (await ana.paste(theirs, 'a\n')).body.outputs[0].id;
  const listOf = (src: string, id: string) => ({
    collection_type: 'list',
    element_identifiers: [{ name: 'a', src, id }],
  });
  const list = (await ana.post('/api/dataset_collections', { history_id: theirs, ...listOf('hda', dataset) })).body.id;
  const workflow = { class: 'GalaxyWorkflow', label: 'Copy', inputs: { reads: 'collection' }, steps: {} };
  const runs = `/api/workflows/${(await bob.post('/api/workflows', { workflow })).body.id}/invocations`;

  const requests: [string, string, (id: string) => object][] = [
    ['/api/dataset_collections', dataset, (id) => ({ history_id, ...listOf('hda', id) })],
    ['/api/dataset_collections', list, (id) => ({ history_id, ...listOf('hdca', id) })],
    [runs, list, (id) => ({ history_id, inputs_by: 'name', inputs: { reads: { src: 'hdca', id } } })],
    ['/api/pages', theirs, (id) => ({ history_id: id, content: 'Notes', content_format: 'markdown' })],
  ];
  for (const [path, id, body] of requests) {
    const statuses = [(await bob.post(path, body(id))).status, (await bob.post(path, body('00000000000000ff'))).status];
    expect(statuses, path).toEqual([403, 404]);
  }
  for (const path of [`/api/histories/${history_id}/contents`, '/api/invocations', '/api/pages'])
    expect((await bob.get(path)).body, path).toEqual([]);
});
