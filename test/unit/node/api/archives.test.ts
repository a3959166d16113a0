import { gzipSync } from 'node:zlib';
import { afterEach, describe, expect, it } from 'vitest';
import type { NodeOptions } from '../../../../node/options.js';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { tar } from '../../../support/tar.js';
import { textsInZip } from '../../../support/zip.js';

afterEach(closeTestApis);

const packed = (files: Record<string, string>) =>
  gzipSync(tar(Object.entries(files).map(([path, text]) => ({ path, text }))));
const HISTORY = JSON.stringify({ name: 'x' });

async function world(options: Partial<NodeOptions> = {}) {
  const api = await openTestApi(options);
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'reads / of ana' })).body.id;
  await ana.put(`/api/histories/${history}`, { annotation: 'why' });
  const paste = async (text: string) => (await ana.paste(history, text)).body.outputs[0].id;
  const hda = async (name: string, text: string) => ({ name, src: 'hda', id: await paste(text) });
  const pair = { name: 's/1', src: 'new_collection', collection_type: 'paired' };
  const made = await ana.post('/api/dataset_collections', {
    name: 'pairs',
    collection_type: 'list:paired',
    history_id: history,
    element_identifiers: [
      { ...pair, element_identifiers: [await hda('forward', 'one\n'), await hda('reverse', 'two\n')] },
    ],
    hide_source_items: true,
  });
  const bytes = async (user: TestUser, url: string) => {
    const answer = await api.server.app.inject({ method: 'GET', url, headers: { 'x-api-key': user.key } });
    return { status: answer.statusCode, headers: answer.headers, bytes: answer.rawPayload };
  };
  const send = (user: TestUser, archive: Buffer) => {
    const head = '--x\r\ncontent-disposition: form-data; name="archive_file"; filename="a.tar.gz"\r\n\r\n';
    const body = Buffer.concat([Buffer.from(head), archive, Buffer.from('\r\n--x--\r\n')]);
    return user.request('POST', '/api/histories', body, { 'content-type': 'multipart/form-data; boundary=x' });
  };
  return { ...api, ana, history, paste, collection: made.body.id, bytes, send };
}

describe('downloads', () => {
  it('a collection is one zip with a folder for each list, and nobody else gets it', async () => {
    const { ana, user, collection, history, bytes } = await world();
    for (const url of [
      `/api/dataset_collections/${collection}/download`,
      `/api/histories/${history}/contents/dataset_collections/${collection}/download`,
    ]) {
      const zip = await bytes(ana, url);
      expect(zip.headers).toMatchObject({ 'content-type': 'application/zip', 'x-content-type-options': 'nosniff' });
      expect(await textsInZip(zip.bytes)).toEqual({
        'pairs/s_1/forward.txt': 'one\n',
        'pairs/s_1/reverse.txt': 'two\n',
      });
    }
    const bob = await user('bob');
    expect((await bytes(bob, `/api/dataset_collections/${collection}/download`)).status).toBe(403);
    expect((await bytes(bob, `/api/histories/${history}/contents/archive?dry_run=false`)).status).toBe(403);
  });

  it('what a query finds in a history is one zip, or a list of what would be in it', async () => {
    const { ana, history, paste, bytes } = await world();
    await paste('three\n');
    const dry = (await ana.get(`/api/histories/${history}/contents/archive`)).body;
    expect(dry).toEqual([
      'reads _ of ana/3 pairs/s_1/forward.txt',
      'reads _ of ana/3 pairs/s_1/reverse.txt',
      expect.stringMatching(/^reads _ of ana\/4 .*\.txt$/),
    ]);
    const url = `/api/histories/${history}/contents/archive?dry_run=false&q=history_content_type&qv=dataset`;
    expect(Object.values(await textsInZip((await bytes(ana, url)).bytes))).toEqual(['three\n']);
  });
});

describe('archives of histories', () => {
  it.each(['tgz', 'rocrate.zip'])('a history comes back from %s as it went, at another user too', async (format) => {
    const { ana, user, history, bytes, send } = await world();
    const body = { model_store_format: format };
    const asked = await ana.post(`/api/histories/${history}/prepare_store_download`, body);
    const { storage_request_id: id } = asked.body;
    expect((await ana.get(`/api/short_term_storage/${id}/ready`)).text).toBe('true');
    const bob = await user('bob');
    expect((await bob.get(`/api/short_term_storage/${id}`)).status).toBe(404);
    const archive = await bytes(ana, `/api/short_term_storage/${id}`);
    expect(archive.status).toBe(200);
    const sent = await send(bob, archive.bytes);
    expect(sent, sent.text).toMatchObject({ status: 200, body: { state: 'ok', message: /reads/ } });
    expect((await bob.get(`/api/jobs/${sent.body.id}`)).body).toMatchObject({ state: 'ok' });
    const [made] = (await bob.get('/api/histories')).body;
    expect(made).toMatchObject({ name: 'reads / of ana', annotation: 'why' });
    const items = (await bob.get(`/api/histories/${made?.id}/contents?v=dev`)).body;
    expect(items.map((item) => [item.hid, item.history_content_type, item.visible])).toEqual([
      [1, 'dataset', false],
      [2, 'dataset', false],
      [3, 'dataset_collection', true],
    ]);
    const [first] = items;
    // As it was made, though by nobody here.
    const jobOf = async (who: typeof bob, dataset: string | undefined) => {
      const { creating_job: id } = (await who.get(`/api/datasets/${dataset}`)).body;
      return { id, body: (await who.get(`/api/jobs/${id}`)).body };
    };
    const maker = await jobOf(bob, first?.id);
    const original = (await ana.get(`/api/histories/${history}/contents?v=dev`)).body[0];
    const theirs = await jobOf(ana, original?.id);
    expect(maker.id).not.toBe(theirs.id);
    expect(maker.body).toMatchObject({
      tool_id: theirs.body.tool_id,
      state: 'ok',
      outputs: { output0: { id: first?.id } },
    });
    expect((await bob.get(`/api/datasets/${first?.id}/display`)).text).toBe('one\n');
    const pairs = (await bob.get(`/api/dataset_collections/${items[2].id}`)).body;
    expect(pairs).toMatchObject({
      collection_type: 'list:paired',
      elements: [{ element_identifier: 's/1', object: { elements: [{ element_identifier: 'forward' }, {}] } }],
    });
  });

  it('the older way to export gives the same', async () => {
    const { ana, user, history, bytes } = await world();
    // The client offers what is first in this list.
    const [usual] = (await ana.get(`/api/histories/${history}/exports`)).body;
    const { download_url: url } = (await ana.put(`/api/histories/${history}/exports`, { gzip: true })).body;
    expect(usual).toMatchObject({ ready: true, up_to_date: true, download_url: url });
    expect((await bytes(ana, url)).bytes.subarray(0, 2)).toEqual(Buffer.from([0x1f, 0x8b]));
    expect((await bytes(await user('bob'), url)).status).toBe(404);
  });

  it('what is no archive, or leads out of it, makes nothing', async () => {
    const { ana, send } = await world();
    const whole = packed({ 'history_attrs.txt': HISTORY, 'datasets_attrs.txt': '[]' });
    for (const [archive, reason] of [
      [Buffer.from('no archive at all'), /neither a zip nor a tar/],
      [whole.subarray(0, whole.length - 20), /ends too early/],
      [packed({ 'datasets_attrs.txt': '[]' }), /history_attrs/],
      [packed({ 'history_attrs.txt': HISTORY, 'datasets_attrs.txt': '{' }), /not JSON/],
      [packed({ 'history_attrs.txt': HISTORY, 'datasets_attrs.txt': '[{"hid":"x"}]' }), /0\.hid/],
      // The next number in that history would be none.
      [packed({ 'history_attrs.txt': HISTORY, 'datasets_attrs.txt': '[{"hid":9007199254740991}]' }), /0\.hid/],
    ] as const) {
      const answer = await send(ana, archive);
      expect([answer.status, answer.body.err_msg]).toEqual([400, expect.stringMatching(reason)]);
    }
    const lines = JSON.stringify([{ name: 'secret', extension: 'txt', file_name: '../../../../etc/passwd' }]);
    const sly = await send(ana, packed({ 'history_attrs.txt': HISTORY, 'datasets_attrs.txt': lines }));
    expect(sly.status).toBe(200);
    const [made] = (await ana.get('/api/histories')).body;
    const [item] = (await ana.get(`/api/histories/${made?.id}/contents`)).body;
    expect(item).toMatchObject({ name: 'secret', state: 'discarded' });
  });

  it('a report of hundreds of files comes whole, and is copied whole', async () => {
    const { ana, send } = await world();
    // With such long names they take more than an entry has room for.
    const prefix = `datasets/report_files/${'pictures'.repeat(16)}`;
    const files = Array.from({ length: 180 }, (_, at) => ({ prefix, path: `${at}.png`.padStart(99, '0'), text: 'x' }));
    const report = {
      ...{ name: 'report', extension: 'html', hid: 1 },
      ...{ file_name: 'datasets/report.html', extra_files_path: 'datasets/report_files' },
    };
    const lists = { 'history_attrs.txt': HISTORY, 'datasets_attrs.txt': JSON.stringify([report]) };
    const plain = Object.entries({ ...lists, 'datasets/report.html': '<html>' });
    await send(ana, gzipSync(tar([...plain.map(([path, text]) => ({ path, text })), ...files])));
    const [made] = (await ana.get('/api/histories')).body;
    const copy = (await ana.post('/api/histories', { history_id: made?.id })).body.id;
    for (const history of [made?.id, copy]) {
      const [item] = (await ana.get(`/api/histories/${history}/contents`)).body;
      const extra = (await ana.get(`/api/histories/${history}/contents/${item?.id}/extra_files`)).body;
      expect(extra.filter((one) => JSON.stringify(one).includes('.png'))).toHaveLength(180);
    }
  });

  it('what is more than the node takes is refused, though it comes packed small', async () => {
    const { ana, user, send } = await world({ 'uploads.sizeMaxBytes': 100_000 });
    const lists = { 'history_attrs.txt': HISTORY, 'datasets_attrs.txt': '[]' };
    const half = '0'.repeat(60_000);
    expect((await send(ana, packed({ ...lists, 'datasets/a': half }))).status).toBe(200);
    const large = await send(ana, packed({ ...lists, 'datasets/a': half, 'datasets/b': half }));
    expect(large).toMatchObject({ status: 413, body: { err_msg: expect.stringContaining('100000 bytes') } });

    const root = await user('root', { admin: true });
    await root.post('/api/quotas', { name: 'tiny', description: '', amount: '50 KB', default: 'registered' });
    const over = await send(await user('eve'), packed({ ...lists, 'datasets/a': half }));
    expect(over).toMatchObject({ status: 403, body: { err_msg: expect.stringContaining('disk quota') } });
  });
});
