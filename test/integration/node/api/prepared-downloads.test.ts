/** A prepared download gives what was prepared or an error, and every archive names what it lacks. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { readZipTexts } from '../../../support/zip.js';

const NOTE = 'NOT_INCLUDED.txt';
const CRATE = { model_store_format: 'rocrate.zip' };
const RECORDS = { accept: 'application/vnd.galaxy.task.export+json' };

let api: TestApi;
let ana: TestUser;
let bob: TestUser;
beforeAll(async () => {
  api = await openTestApi({}, createDatatypes(), await createCollectionToolbox());
  [ana, bob] = [await api.user('ana'), await api.user('bob')];
});
afterAll(closeTestApis);
afterAll(removeCollectionTools);

/** A history with the datasets "first" and "second", and a list of the first. */
async function setUp() {
  const history = (await ana.post('/api/histories', { name: 'reads' })).body.id;
  const url = `/api/histories/${history}`;
  const paste = async (name: string) => {
    const { id } = (await ana.paste(history, `the ${name} data\n`, { file_type: 'txt' })).body.outputs[0];
    await ana.put(`${url}/contents/${id}`, { name });
    return id;
  };
  const collect = async (ids: string[], more = {}) => {
    const elements = ids.map((id, index) => ({ name: `e${index}`, src: 'hda', id }));
    const body = { name: 'list', collection_type: 'list', history_id: history, element_identifiers: elements };
    return (await ana.post('/api/dataset_collections', { ...body, copy_elements: false, ...more })).body.id;
  };
  const [first, second] = [await paste('first'), await paste('second')];
  const purge = (id: string) => ana.delete(`${url}/contents/${id}?purge=true`);
  return { history, url, paste, collect, purge, first, second, list: await collect([first]) };
}
type Scene = Awaited<ReturnType<typeof setUp>>;

async function prepare(path: string, user = ana, body: object = CRATE) {
  const { status, text } = await user.post(path, body);
  expect(status, text).toBe(200);
  return `/api/short_term_storage/${JSON.parse(text).storage_request_id}`;
}

async function readZip(url: string, user = ana) {
  const response = await api.server.app.inject({ url, headers: { 'x-api-key': user.key } });
  expect(response.statusCode, response.body.slice(0, 300)).toBe(200);
  const texts = await readZipTexts(response.rawPayload);
  return {
    note: texts[NOTE],
    data: Object.values(texts).flatMap((text) => /^the (\w+) data\n$/.exec(text)?.[1] ?? []),
  };
}

async function expectRejected(link: string, user = ana) {
  for (const url of [link, `${link}/ready`])
    expect(await user.get(url), url).toMatchObject({
      status: 409,
      text: expect.stringMatching(/longer available|purged/),
    });
}

const toOldLink = (link: string) => link.replace(/[0-9a-f]{12}$/, '0'.repeat(12));

describe.each<[string, (scene: Scene) => string]>([
  ['a history', ({ url }) => `${url}/prepare_store_download`],
  ['a dataset', ({ url, first }) => `${url}/contents/datasets/${first}/prepare_store_download`],
  ['a collection', ({ url, list }) => `${url}/contents/dataset_collections/${list}/prepare_store_download`],
  ["a collection's files", ({ list }) => `/api/dataset_collections/${list}/prepare_download`],
])('the download of %s', (_, getPath) => {
  it.each<[string, (scene: Scene) => Promise<unknown>]>([
    ['a dataset is purged', ({ purge, first }) => purge(first)],
    ['the history is purged', ({ url }) => ana.delete(`${url}?purge=true`)],
  ])('is an error once %s, also with an id from 0.5.0', async (_name, change) => {
    const scene = await setUp();
    const link = await prepare(getPath(scene));
    for (const one of [link, toOldLink(link)]) expect((await readZip(one)).data).toContain('first');
    await change(scene);
    for (const one of [link, toOldLink(link)]) await expectRejected(one);
  });

  it('survives additions and new names, but not another datatype', async () => {
    const scene = await setUp();
    const link = await prepare(getPath(scene));
    const { data } = await readZip(link);
    await scene.purge(await scene.paste('mistaken'));
    await scene.collect([await scene.paste('later'), scene.second], { hide_source_items: true });
    await ana.put(`${scene.url}/contents/${scene.first}`, { name: 'renamed', tags: ['done'] });
    expect((await readZip(link)).data).toEqual(data);
    await ana.put(`${scene.url}/contents/${scene.first}`, { datatype: 'tabular' });
    await expectRejected(link);
  });
});

it.each(['deleted', 'visible'])(
  "rejects a history's download while a change of `%s` would leave a dataset out",
  async (flag) => {
    const { url, second, paste } = await setUp();
    const link = await prepare(`${url}/prepare_store_download`);
    await paste('replacement');
    await ana.put(`${url}/contents/${second}`, { [flag]: flag === 'deleted' });
    await expectRejected(link);
    await ana.put(`${url}/contents/${second}`, { [flag]: flag !== 'deleted' });
    expect(await readZip(link)).toEqual({
      data: ['first', 'second'],
      note: expect.stringMatching(/added after.*: 1\n/),
    });
  },
);

it('includes the results of jobs that were unfinished, and names them until then', async () => {
  const { url, history, first } = await setUp();
  const inputs = { one: { src: 'hda', id: first } };
  const { jobs } = (await ana.post('/api/tools', { history_id: history, tool_id: 'double', inputs })).body;
  const link = await prepare(`${url}/prepare_store_download`);
  expect((await readZip(link)).note).toMatch(/Dataset 4 .*its state is "(new|queued)"/);
  await api.jobs.finish(ana.account, jobs[0].id, {
    out: 'the late data\n',
  });
  expect(await readZip(link)).toEqual({ data: ['first', 'second', 'late'], note: undefined });
});

it("rejects a reader's download that has lost a dataset, and gives a reader the open part of the owner's", async () => {
  const { url, first, second, collect } = await setUp();
  const both = await collect([first, second]);
  await ana.put(`${url}/publish`);
  const path = `${url}/prepare_store_download`;
  const [owners, ...readers] = [
    await prepare(path),
    await prepare(path, bob),
    await prepare(`/api/dataset_collections/${both}/prepare_download`, bob),
  ];
  await ana.put(`/api/datasets/${second}/permissions`, { action: 'make_private' });
  for (const link of readers) await expectRejected(link, bob);
  for (const link of [owners, `/api/dataset_collections/${both}/download`, `${url}/contents/archive?dry_run=false`]) {
    const { data, note } = await readZip(link, bob);
    expect([new Set(data), note], link).toEqual([new Set(['first']), expect.stringContaining('may not read')]);
    expect(note).not.toContain('second');
  }
});

it('counts a dataset that was closed to its reader before the download was prepared', async () => {
  const { url, second } = await setUp();
  await ana.put(`${url}/publish`);
  await ana.put(`/api/datasets/${second}/permissions`, { action: 'make_private' });
  expect(await readZip(await prepare(`${url}/prepare_store_download`, bob), bob)).toEqual({
    data: ['first'],
    note: expect.stringContaining('may not read: 1'),
  });
});

it("shows the error in the history's export records, and as a sentence in a browser", async () => {
  const { url, second, paste, purge } = await setUp();
  const link = await prepare(`${url}/prepare_store_download`);
  const list = async () => (await ana.get(`${url}/exports`, RECORDS)).body;
  expect(await list()).toMatchObject([{ ready: true, up_to_date: true }]);
  await paste('later');
  expect(await list()).toMatchObject([{ ready: true, up_to_date: false }]);
  await purge(second);
  const result = { success: false, error: expect.stringContaining('no longer available') };
  expect(await list()).toMatchObject([{ ready: false, preparing: false, export_metadata: { result_data: result } }]);
  await ana.put(`${url}/publish`);
  const page = await api.server.app.inject({
    url: `${url}/exports/${link.split('/').at(-1)}`,
    headers: { 'sec-fetch-dest': 'document' },
  });
  expect([page.statusCode, page.body]).toEqual([409, expect.stringMatching(/^This download is no longer available/)]);
});

it('binds the older kind of export too, and stores an id that 0.5.0 can read', async () => {
  const { url, first, second, paste, purge } = await setUp();
  const exportNow = async () => JSON.parse((await ana.put(`${url}/exports`, { gzip: false })).text);
  const { download_url: link, job_id: job } = await exportNow();
  expect((await api.core.log.view(ana.account)).get('job', job)?.params.export).toMatch(/-0{12}$/);
  const later = await paste('later');
  expect((await ana.get(link)).text).not.toContain('the later data');
  expect((await ana.get(`${url}/exports/latest`)).text).toContain('the later data');
  await purge(second);
  for (const one of [link, `${url}/exports/latest`]) expect((await ana.get(one)).status).toBe(409);
  expect((await ana.get(`${url}/exports`)).body).toMatchObject([{ ready: false, up_to_date: false }]);
  for (const one of [toOldLink(link), (await exportNow()).download_url, `${url}/exports/latest`])
    expect((await ana.get(one)).text).toMatch(/Dataset 2 \(second\): it was purged.*the first data/s);
  await Promise.all([purge(first), purge(later)]);
  expect((await ana.get(toOldLink(link))).status).toBe(409);
});

it('names every item that an archive or a zip file lacks', async () => {
  const { url, history, first, second, paste, collect, purge, list } = await setUp();
  const [hidden, deleted] = [await paste('hidden'), await paste('deleted')];
  const run = async (tool: string) =>
    (await ana.post('/api/tools', { history_id: history, tool_id: tool, inputs: { one: { src: 'hda', id: first } } }))
      .body;
  const [failed, waiting] = [await run('double'), await run('double')];
  const mixed = await collect([first, second, failed.outputs[0].id, waiting.outputs[0].id]);
  await run('pieces');
  await api.jobs.finish(ana.account, failed.jobs[0].id, {}, { message: 'no space left' });
  await ana.put(`${url}/contents/${hidden}`, { visible: false });
  await ana.put(`${url}/contents/${deleted}`, { deleted: true });
  await ana.put(`${url}/contents/dataset_collections/${list}`, { deleted: true });
  await purge(second);

  const path = `${url}/prepare_store_download`;
  const unrequested = [
    /Collection 3 \(list\): it is deleted/,
    /4 \(hidden\): it is hidden/,
    /5 \(deleted\): it is deleted/,
  ];
  const notes: [string, RegExp[]][] = [
    [
      await prepare(path),
      [...unrequested, /2 \(second\): it was purged/, /6 .*"error"/, /7 .*"(new|queued)"/, /Collection 9 .*unknown/],
    ],
    [
      `${url}/contents/archive?dry_run=false`,
      [...unrequested, /"error".*\n\nreads\/6 /, /not finished.*\n\nreads\/7 /, /Collection 9 /],
    ],
    [
      `/api/dataset_collections/${mixed}/download`,
      [/purged.*\n\nlist\/e1/, /"error".*\n\nlist\/e2/, /not finished.*\n\nlist\/e3/],
    ],
    [await prepare(path, ana, { ...CRATE, include_files: false }), [/requested without files/]],
  ];
  for (const [link, patterns] of notes) {
    const { note } = await readZip(link);
    for (const pattern of patterns) expect(note, link).toMatch(pattern);
  }
});

it('lists the downloads that a user has prepared among the exports, newest first and only for that user', async () => {
  const cleo = await api.user('cleo');
  const ids = [];
  for (const name of ['first', 'second']) {
    const { id } = (await cleo.post('/api/histories', { name })).body;
    await prepare(`/api/histories/${id}/prepare_store_download`, cleo);
    ids.unshift(id);
  }
  const records = ids.map((id) => ({ ready: true, export_metadata: { request_data: { object_id: id } } }));
  expect((await cleo.get('/api/exports')).body).toMatchObject(records);
  expect((await cleo.get('/api/exports?limit=1')).body).toMatchObject(records.slice(0, 1));
  expect((await bob.get('/api/exports')).text).not.toContain(ids[0]);
});
