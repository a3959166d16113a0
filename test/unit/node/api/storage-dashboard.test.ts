/** Tests that the storage dashboard offers what is discarded and not needed, and that its sizes are those of the usage. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis } from '../../../fixtures/node/api/data-api.js';
import { openStorageAccount, openStorageApi, type StorageAccount } from '../../../fixtures/node/api/storage-account.js';
import { datasetCreated, toHexEntityId } from '../../../fixtures/protocol/log/fixture.js';

let api: Awaited<ReturnType<typeof openStorageApi>>;
let ada: StorageAccount;
let count = 0;

beforeAll(async () => {
  api = await openStorageApi();
});
beforeEach(async () => {
  ada = await openStorageAccount(api, `ada${++count}`);
});
afterAll(async () => {
  await closeTestApis();
  removeCollectionTools();
});

const pathOf = (collection: string) => `histories/${ada.history}/contents/dataset_collections/${collection}`;
const bulk = (operation: string, id: string) =>
  ada.put(`histories/${ada.history}/contents/bulk`, {
    operation,
    items: [{ id, history_content_type: 'dataset_collection' }],
  });
const elementsOf = (list: { elements: { object: { id: string } }[] }) => list.elements.map(({ object }) => object.id);
const addFiles = (id: string, files: { role: string; path: string; blob: string; size: number }[]) =>
  api.core.log.append(ada.user.account, () => [
    { type: 'dataset.files', payload: { id, part: 0, epoch: 0, attempt: 1, files } },
  ]);

describe('the size that is offered and freed', () => {
  it('is nothing for a copy, and that of the file for the last dataset that has it', async () => {
    const original = await ada.upload(200);
    await ada.remove(`datasets/${await ada.copy(original, await ada.addHistory())}`);
    expect(await ada.list()).toMatchObject([{ size: 0, shared_size: 0 }]);
    expect(await ada.clear()).toBe(0);
    await ada.remove(`datasets/${original}`);
    expect(await ada.list()).toMatchObject([{ size: 200, shared_size: 0 }]);
    expect(await ada.clear()).toBe(200);
  });

  it('counts a file once that several deleted histories have', async () => {
    const [first, second] = [await ada.addHistory(), await ada.addHistory()];
    await ada.copy(await ada.upload(200, first), second);
    await ada.copy(await ada.upload(4000), second);
    await ada.upload(30, second);
    for (const id of [first, second]) await ada.remove(`histories/${id}`);
    expect(await ada.list('histories/discarded')).toMatchObject([
      { id: second, size: 30, shared_size: 200 },
      { id: first, size: 0, shared_size: 200 },
    ]);
    expect(await ada.clear('histories/discarded')).toBe(230);
  });

  it('includes indexes, extra files and conversions', async () => {
    const [source, conversion] = [await ada.upload(200), toHexEntityId(0x7000)];
    const fileOf = (role: string, path: string, size: number) => ({ role, path, blob: path.repeat(20), size });
    await addFiles(source, [fileOf('metadata', 'i', 30), fileOf('extra', 'e', 4)]);
    const content = { ...ada.view.get('job', ada.view.get('dataset', source)?.job ?? '')?.outcome?.outputs.output0 };
    const fields = { history: ada.history, visible: false, derivedFrom: source };
    await api.core.log.append(ada.user.account, () => [
      datasetCreated(conversion, 9, { ...fields, content: { ...content, files: [fileOf('primary', 'c', 1000)] } }),
    ]);
    await ada.remove(`datasets/${source}`);
    expect(await ada.list()).toMatchObject([{ id: source, size: 1234 }]);
    expect(await ada.clear()).toBe(1234);
  });

  it('leaves out library data, and counts a file in each quota source that has it', async () => {
    const { root_folder_id: folder } = await ada.post('libraries', { name: 'Reads' });
    const reads = await ada.upload(200);
    const shelved = (await ada.post(`folders/${folder}/contents`, { from_hda_id: reads })).id;
    const imported = await ada.post(`histories/${ada.history}/contents`, { source: 'library', content: shelved });
    await ada.remove(`libraries/datasets/${shelved}`);
    await ada.remove(`datasets/${imported.id}`);
    expect(await ada.listIds()).toEqual([imported.id]);
    expect(await ada.clear()).toBe(0);

    const [own, scratch] = [await ada.upload(30), toHexEntityId(0x7001)];
    const content = ada.view.get('job', ada.view.get('dataset', own)?.job ?? '')?.outcome?.outputs.output0 ?? {};
    await api.core.log.append(ada.user.account, () => [
      datasetCreated(scratch, 9, { history: ada.history, content, quotaSource: 'scratch', deleted: true }),
    ]);
    expect(await ada.clear()).toBe(30);
  });

  it('is listed for more than 1000 items at once, as "select all" asks', async () => {
    expect(await ada.get('storage/datasets/discarded?limit=100000')).toEqual([]);
  });
});

describe('the hidden datasets of a deleted collection', () => {
  const deletions: Record<string, (id: string) => Promise<unknown>> = {
    'its own button': (id) => ada.remove(`${pathOf(id)}?recursive=true`),
    'a deletion of only the collection': (id) => ada.remove(pathOf(id)),
    'an update': (id) => ada.put(pathOf(id), { deleted: true }),
    'a bulk operation': (id) => bulk('delete', id),
  };

  it.each(Object.entries(deletions))('are offered after %s, until it is restored', async (_, remove) => {
    const originals = [await ada.upload(900), await ada.upload(900)];
    const list = await ada.collect(originals);
    await remove(list.id);
    expect(await ada.listIds()).toEqual([...originals, ...elementsOf(list)].sort());
    expect((await ada.list())[0]).toMatchObject({ size: 0, shared_size: 900 });
    await ada.put(pathOf(list.id), { deleted: false });
    expect(await ada.listIds()).toEqual([]);
    await remove(list.id);
    expect(await ada.clear()).toBe(1800);
    expect(await ada.readUsage()).toBe(0);
  });

  it('include the originals whose copies were purged earlier, but not those that the user shows or hid herself', async () => {
    const [hidden, shown, hiddenLater] = [await ada.upload(900), await ada.upload(80), await ada.upload(7)];
    const list = await ada.collect([hidden, shown, hiddenLater]);
    await ada.put(`datasets/${shown}`, { visible: true });
    for (const visible of [true, false]) await ada.put(`datasets/${hiddenLater}`, { visible });
    await bulk('purge', list.id);
    expect(await ada.listIds()).toEqual([hidden]);
    expect(await ada.clear()).toBe(900);
  });

  it("are found in a tool's collection and in a nested one", async () => {
    const reads = await ada.upload(900);
    const element_identifiers = ['forward', 'reverse'].map((name) => ({ name, src: 'hda', id: reads }));
    const pair = { name: 'liver', src: 'new_collection', collection_type: 'paired', element_identifiers };
    const pairs = await ada.collect([], { collection_type: 'list:paired', element_identifiers: [pair] });
    const inputs = { one: { batch: true, values: [{ src: 'hdca', id: pairs.id }] } };
    const run = await ada.post('tools', { history_id: ada.history, tool_id: 'double', inputs });
    await ada.finishJobs(40);
    await ada.put(pathOf(run.implicit_collections[0].id), { deleted: true });
    expect(await ada.clear()).toBe(80);
    await ada.remove(pathOf(pairs.id));
    expect(await ada.clear()).toBe(900);
  });
});

describe('a discarded dataset is neither offered nor purged while it is needed by', () => {
  const uses: Record<string, (id: string) => Promise<() => Promise<unknown>>> = {
    'a collection in another history': async (id) => {
      const history_id = await ada.addHistory();
      await ada.collect([id], { history_id, copy_elements: false, hide_source_items: false });
      return () => ada.remove(`histories/${history_id}?purge=true`);
    },
    'an unfinished job': async (id) => {
      const history_id = await ada.addHistory();
      await ada.post('tools', { history_id, tool_id: 'double', inputs: { one: { src: 'hda', id } } });
      return () => ada.finishJobs(5);
    },
    'a page': async (id) => {
      const content = `\`\`\`galaxy\nhistory_dataset_display(history_dataset_id=${id})\n\`\`\`\n`;
      const page = await ada.post('pages', { title: 'Paper', slug: 'paper', content_format: 'markdown', content });
      return () => ada.remove(`pages/${page.id}`);
    },
  };

  it.each(Object.entries(uses))('%s, and nor is its history', async (_, use) => {
    const list = await ada.collect([await ada.upload(900)], { copy_elements: false });
    const [element = ''] = elementsOf(list);
    const release = await use(element);
    await ada.remove(pathOf(list.id));
    await ada.remove(`histories/${ada.history}`);
    expect([await ada.listIds(), await ada.listIds('histories/discarded')]).toEqual([[], []]);
    for (const [path, id] of Object.entries({ datasets: element, histories: ada.history }))
      expect(await ada.remove(`storage/${path}`, { item_ids: [id] })).toMatchObject({ errors: [{ item_id: id }] });
    await release();
    expect([await ada.listIds(), await ada.listIds('histories/discarded')]).toEqual([[element], [ada.history]]);
  });
});

it('divides the usage among the histories, so that the deleted ones show what they free', async () => {
  const [deleted, archived] = [await ada.addHistory(), await ada.addHistory()];
  const shared = await ada.upload(5000, deleted);
  for (const history of [archived, ada.history]) await ada.copy(shared, history);
  await ada.upload(400, deleted);
  await ada.upload(30, archived);
  await ada.remove(pathOf((await ada.collect([await ada.upload(2)])).id));
  await ada.remove(`histories/${deleted}`);
  await ada.post(`histories/${archived}/archive`);
  expect(await ada.get('storage/usage')).toMatchObject({
    total_size: await ada.readUsage(),
    histories: [
      { id: ada.history, size: 5002, discarded_size: 2 },
      { id: deleted, deleted: true, size: 400 },
      { id: archived, archived: true, size: 30 },
    ],
  });
});
