import { gzipSync } from 'node:zlib';
import { afterEach, describe, expect, it } from 'vitest';
import type { NodeOptions } from '../../../../node/options.js';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { buildTarArchive } from '../../../support/tar.js';
import { readZipTexts } from '../../../support/zip.js';

afterEach(closeTestApis);

const createTarGz = (files: Record<string, string>) =>
  gzipSync(buildTarArchive(Object.entries(files).map(([path, text]) => ({ path, text }))));
const HISTORY = JSON.stringify({ name: 'x' });

async function setUp(options: Partial<NodeOptions> = {}) {
  const api = await openTestApi(options);
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'reads / of ana' })).body.id;
  await ana.put(`/api/histories/${history}`, { annotation: 'why' });
  const paste = async (text: string) => (await ana.paste(history, text)).body.outputs[0].id;
  const hda = async (name: string, text: string) => ({ name, src: 'hda', id: await paste(text) });
  const pair = { name: 's/1', src: 'new_collection', collection_type: 'paired' };
  const created = await ana.post('/api/dataset_collections', {
    name: 'pairs',
    collection_type: 'list:paired',
    history_id: history,
    element_identifiers: [
      { ...pair, element_identifiers: [await hda('forward', 'one\n'), await hda('reverse', 'two\n')] },
    ],
    hide_source_items: true,
  });
  const bytes = async (user: TestUser, url: string) => {
    const response = await api.server.app.inject({ method: 'GET', url, headers: { 'x-api-key': user.key } });
    return { status: response.statusCode, headers: response.headers, bytes: response.rawPayload };
  };
  /** Imports an archive, and returns its job. */
  const send = async (user: TestUser, archive: Buffer) => {
    const head = '--x\r\ncontent-disposition: form-data; name="archive_file"; filename="a.tar.gz"\r\n\r\n';
    const body = Buffer.concat([Buffer.from(head), archive, Buffer.from('\r\n--x--\r\n')]);
    const sent = await user.request('POST', '/api/histories', body, {
      'content-type': 'multipart/form-data; boundary=x',
    });
    expect(sent, sent.text).toMatchObject({
      status: 200,
      body: { tool_id: '__IMPORT_HISTORY__', message: expect.stringContaining("from source 'a.tar.gz'") },
    });
    return (await user.get(`/api/jobs/${sent.body.id}?full=true`)).body;
  };
  return { ...api, ana, history, paste, collection: created.body.id, bytes, send };
}

describe('downloads', () => {
  it('a collection downloads as a zip with a folder per nested collection, and other users are denied', async () => {
    const { ana, user, collection, history, bytes } = await setUp();
    for (const url of [
      `/api/dataset_collections/${collection}/download`,
      `/api/histories/${history}/contents/dataset_collections/${collection}/download`,
    ]) {
      const zip = await bytes(ana, url);
      expect(zip.headers).toMatchObject({ 'content-type': 'application/zip', 'x-content-type-options': 'nosniff' });
      expect(await readZipTexts(zip.bytes)).toEqual({
        'pairs/s_1/forward.txt': 'one\n',
        'pairs/s_1/reverse.txt': 'two\n',
      });
    }
    const bob = await user('bob');
    expect((await bytes(bob, `/api/dataset_collections/${collection}/download`)).status).toBe(403);
    expect((await bytes(bob, `/api/histories/${history}/contents/archive?dry_run=false`)).status).toBe(403);
  });

  it('matching history items download as one zip, and a dry run lists its paths', async () => {
    const { ana, history, paste, bytes } = await setUp();
    await paste('three\n');
    const dry = (await ana.get(`/api/histories/${history}/contents/archive`)).body;
    expect(dry).toEqual([
      'reads _ of ana/3 pairs/s_1/forward.txt',
      'reads _ of ana/3 pairs/s_1/reverse.txt',
      expect.stringMatching(/^reads _ of ana\/4 .*\.txt$/),
    ]);
    const url = `/api/histories/${history}/contents/archive?dry_run=false&q=history_content_type&qv=dataset`;
    expect(Object.values(await readZipTexts((await bytes(ana, url)).bytes))).toEqual(['three\n']);
  });
});

describe('history archives', () => {
  it.each(['tgz', 'rocrate.zip'])(
    'a history exported as %s can be imported unchanged by another user',
    async (format) => {
      const { ana, user, history, bytes, send } = await setUp();
      const body = { model_store_format: format };
      const prepared = await ana.post(`/api/histories/${history}/prepare_store_download`, body);
      const { storage_request_id: id } = prepared.body;
      expect((await ana.get(`/api/short_term_storage/${id}/ready`)).text).toBe('true');
      const bob = await user('bob');
      expect((await bob.get(`/api/short_term_storage/${id}`)).status).toBe(404);
      const archive = await bytes(ana, `/api/short_term_storage/${id}`);
      expect(archive.status).toBe(200);
      const job = await send(bob, archive.bytes);
      const [created] = (await bob.get('/api/histories')).body;
      expect(job).toMatchObject({ state: 'ok', history_id: created?.id });
      expect(created).toMatchObject({ name: 'imported from archive: reads / of ana', annotation: 'why' });
      const items = (await bob.get(`/api/histories/${created?.id}/contents?v=dev`)).body;
      expect(items.map((item) => [item.hid, item.history_content_type, item.visible])).toEqual([
        [1, 'dataset', false],
        [2, 'dataset', false],
        [3, 'dataset_collection', true],
      ]);
      const [first] = items;
      // The creating job is imported too, under a new id.
      const jobOf = async (caller: typeof bob, dataset: string | undefined) => {
        const { creating_job: id } = (await caller.get(`/api/datasets/${dataset}`)).body;
        return { id, body: (await caller.get(`/api/jobs/${id}`)).body };
      };
      const importedJob = await jobOf(bob, first?.id);
      const original = (await ana.get(`/api/histories/${history}/contents?v=dev`)).body[0];
      const originalJob = await jobOf(ana, original?.id);
      expect(importedJob.id).not.toBe(originalJob.id);
      expect(importedJob.body).toMatchObject({
        tool_id: originalJob.body.tool_id,
        state: 'ok',
        outputs: { output0: { id: first?.id } },
      });
      expect((await bob.get(`/api/datasets/${first?.id}/display`)).text).toBe('one\n');
      const pairs = (await bob.get(`/api/dataset_collections/${items[2].id}`)).body;
      expect(pairs).toMatchObject({
        collection_type: 'list:paired',
        elements: [{ element_identifier: 's/1', object: { elements: [{ element_identifier: 'forward' }, {}] } }],
      });
    },
  );

  it('the legacy export endpoint also returns an archive', async () => {
    const { ana, user, history, bytes } = await setUp();
    // The client offers the first export in this list for download.
    const [usual] = (await ana.get(`/api/histories/${history}/exports`)).body;
    const { download_url: url } = (await ana.put(`/api/histories/${history}/exports`, { gzip: true })).body;
    expect(usual).toMatchObject({ ready: true, up_to_date: true, download_url: url });
    expect((await bytes(ana, url)).bytes.subarray(0, 2)).toEqual(Buffer.from([0x1f, 0x8b]));
    expect((await bytes(await user('bob'), url)).status).toBe(404);
  });

  it('rejects invalid archives, and discards datasets whose paths point outside the archive', async () => {
    const { ana, send } = await setUp();
    const whole = createTarGz({ 'history_attrs.txt': HISTORY, 'datasets_attrs.txt': '[]' });
    for (const [archive, reason] of [
      [Buffer.from('no archive at all'), /not a zip, tar, tar\.gz or tar\.bz2 archive/],
      [whole.subarray(0, whole.length - 20), /ends too early/],
      [createTarGz({ 'datasets_attrs.txt': '[]' }), /history_attrs/],
      [createTarGz({ 'history_attrs.txt': HISTORY, 'datasets_attrs.txt': '{' }), /not a JSON list/],
      [createTarGz({ 'history_attrs.txt': HISTORY, 'datasets_attrs.txt': '[{"hid":"x"}]' }), /0\.hid/],
      // The next hid in this history would not be a safe integer.
      [createTarGz({ 'history_attrs.txt': HISTORY, 'datasets_attrs.txt': '[{"hid":9007199254740991}]' }), /0\.hid/],
    ] as const) {
      expect(await send(ana, archive)).toMatchObject({ state: 'error', stderr: expect.stringMatching(reason) });
    }
    expect((await ana.get('/api/histories/deleted')).body).toEqual([]);
    const lines = JSON.stringify([{ name: 'secret', extension: 'txt', file_name: '../../../../etc/passwd' }]);
    const traversal = await send(ana, createTarGz({ 'history_attrs.txt': HISTORY, 'datasets_attrs.txt': lines }));
    expect(traversal).toMatchObject({ state: 'ok' });
    const [created] = (await ana.get('/api/histories')).body;
    const [item] = (await ana.get(`/api/histories/${created?.id}/contents`)).body;
    expect(item).toMatchObject({ name: 'secret', state: 'discarded' });
  });

  it('imports and copies a dataset with 180 extra files', async () => {
    const { ana, send } = await setUp();
    // With names this long, the file list does not fit in one log entry.
    const prefix = `datasets/report_files/${'pictures'.repeat(16)}`;
    const files = Array.from({ length: 180 }, (_, at) => ({ prefix, path: `${at}.png`.padStart(99, '0'), text: 'x' }));
    const report = {
      ...{ name: 'report', extension: 'html', hid: 1 },
      ...{ file_name: 'datasets/report.html', extra_files_path: 'datasets/report_files' },
    };
    const lists = { 'history_attrs.txt': HISTORY, 'datasets_attrs.txt': JSON.stringify([report]) };
    const plain = Object.entries({ ...lists, 'datasets/report.html': '<html>' });
    await send(ana, gzipSync(buildTarArchive([...plain.map(([path, text]) => ({ path, text })), ...files])));
    const [created] = (await ana.get('/api/histories')).body;
    const copy = (await ana.post('/api/histories', { history_id: created?.id })).body.id;
    for (const history of [created?.id, copy]) {
      const [item] = (await ana.get(`/api/histories/${history}/contents`)).body;
      const extra = (await ana.get(`/api/histories/${history}/contents/${item?.id}/extra_files`)).body;
      expect(extra.filter((one) => JSON.stringify(one).includes('.png'))).toHaveLength(180);
    }
  });

  it('rejects an archive whose uncompressed size exceeds the upload limit or the quota', async () => {
    const { ana, user, send } = await setUp({ 'uploads.sizeMaxBytes': 100_000 });
    const lists = { 'history_attrs.txt': HISTORY, 'datasets_attrs.txt': '[]' };
    const half = '0'.repeat(60_000);
    expect(await send(ana, createTarGz({ ...lists, 'datasets/a': half }))).toMatchObject({ state: 'ok' });
    const large = await send(ana, createTarGz({ ...lists, 'datasets/a': half, 'datasets/b': half }));
    expect(large).toMatchObject({ state: 'error', stderr: expect.stringContaining('100000 bytes') });

    const root = await user('root', { admin: true });
    await root.post('/api/quotas', { name: 'tiny', description: '', amount: '50 KB', default: 'registered' });
    const over = await send(await user('eve'), createTarGz({ ...lists, 'datasets/a': half }));
    expect(over).toMatchObject({ state: 'error', stderr: expect.stringContaining('disk quota') });
  });

  it('rejects an uploaded archive that does not fit into the free quota itself', async () => {
    const { user } = await setUp();
    const root = await user('root', { admin: true });
    await root.post('/api/quotas', { name: 'tiny', description: '', amount: '50 KB', default: 'registered' });
    const head = '--x\r\ncontent-disposition: form-data; name="archive_file"; filename="a.tar"\r\n\r\n';
    const body = Buffer.from(`${head}${'0'.repeat(60_000)}\r\n--x--\r\n`);
    const eve = await user('eve');
    const sent = await eve.request('POST', '/api/histories', body, {
      'content-type': 'multipart/form-data; boundary=x',
    });
    expect(sent.body).toMatchObject({ err_msg: expect.stringContaining('disk quota') });
    expect((await eve.get('/api/jobs')).body).toEqual([]);
  });
});
