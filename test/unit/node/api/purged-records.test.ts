/** Tests that requests about live data do not read an account's purged records, and that others still find them. */
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../../protocol/log/namespaces.js';
import type { MaterialisedAccountView } from '../../../../protocol/log/view.js';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let api: Awaited<ReturnType<typeof openTestApi>>;
let user: TestUser;
const ids = { live: '', deleted: '', purged: '', annotated: '', kept: '', gone: '', collection: '', emptied: '' };

beforeAll(async () => {
  api = await openTestApi();
  user = await api.user('aged');
  const createHistory = async () => (await user.post('/api/histories', { name: 'run' })).body.id;
  const paste = async (history: string) => (await user.paste(history, 'some text')).body.outputs[0].id;
  [ids.kept, ids.gone, ids.emptied] = [await createHistory(), await createHistory(), await createHistory()];
  [ids.live, ids.deleted] = [await paste(ids.kept), await paste(ids.kept)];
  [ids.purged, ids.annotated] = [await paste(ids.gone), await paste(ids.gone)];
  await user.put(`/api/histories/${ids.gone}/contents/${ids.annotated}`, { annotation: 'has no summary' });
  const element_identifiers = [{ name: 'one', src: 'hda', id: ids.live }];
  const list = { history_id: ids.emptied, collection_type: 'list', name: 'list', element_identifiers };
  ids.collection = (await user.post('/api/dataset_collections', { ...list, copy_elements: false })).body.id;
  await user.delete(`/api/datasets/${ids.deleted}`);
  await user.delete(`/api/histories/${ids.gone}?purge=true`);
});
afterAll(closeTestApis);

/** Returns a response, and the names of the purged records that were read from the disk for it. */
async function getWithPurgedReads(path: string, method: 'get' | 'delete' = 'get') {
  ((await api.core.log.view(user.account)) as MaterialisedAccountView).forgetSaved();
  const spy = vi.spyOn(api.core.store, 'getSync');
  const { body } = await user[method](path);
  const keys = spy.mock.calls.flatMap(([ns, key]) => (ns === ACCOUNT_LOG_DB_NAMESPACES.record ? key : []));
  spy.mockRestore();
  const reads = (['purged', 'annotated', 'gone'] as const).filter((name) =>
    keys.some((key) => key.endsWith(ids[name])),
  );
  return { body, reads };
}

const namesOf = (items: { id: string }[]) =>
  items.map(({ id }) => Object.entries(ids).find(([, one]) => one === id)?.[0]);

it.each([
  ['/api/storage/datasets/discarded', ['deleted']],
  ['/api/storage/histories/discarded', []],
  ['/api/histories', ['emptied', 'kept']],
  ['/api/histories?order=size&q=purged&qv=False', ['emptied', 'kept']],
  ['/api/histories?search=is:deleted', []],
  ['/api/datasets?q=deleted&qv=false', ['collection', 'live']],
  ['/api/datasets?q=purged-eq&qv=false', ['collection', 'deleted', 'live']],
])('%s reads no purged record', async (path, names) => {
  const { body, reads } = await getWithPurgedReads(path);
  expect(namesOf(body).sort()).toEqual(names);
  expect(reads).toEqual([]);
});

it.each([
  ['/api/histories?deleted=true', ['gone']],
  ['/api/histories?q=deleted&qv=any', ['emptied', 'gone', 'kept']],
  ['/api/datasets?q=deleted&qv=true', ['annotated', 'deleted', 'purged']],
  ['/api/datasets', ['annotated', 'collection', 'deleted', 'live', 'purged']],
])('%s still lists purged records', async (path, names) => {
  const { body, reads } = await getWithPurgedReads(path);
  expect(namesOf(body).sort()).toEqual(names);
  expect(reads).not.toEqual([]);
});

it('purges a dataset without reading a purged history', async () => {
  const { body, reads } = await getWithPurgedReads(`/api/datasets/${ids.deleted}?purge=true`, 'delete');
  expect(body).toMatchObject({ purged: true });
  expect(reads).toEqual([]);
});
