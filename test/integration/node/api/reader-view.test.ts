/** Tests what readers other than the owner see of shared items. Entries are stored unfiltered, as in every release. */

import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { HistoryIndexRowsByHidBlock } from '../../../../node/data/histories/row-blocks.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

const SECRET = 'confidential';
const SIGNED_URL = `https://example.org/reads.txt?signature=${SECRET}`;

async function setUp() {
  const api = await openTestApi();
  const [ana, bob, root] = [await api.user('ana'), await api.user('bob'), await api.user('root', { admin: true })];
  const newHistory = async (user: TestUser) => (await user.post('/api/histories', { name: 'Reads' })).body.id;
  const history = await newHistory(ana);
  const url = `/api/histories/${history}`;
  const paste = async (name: string, into = history, text = 'ACGT\n') =>
    (await ana.paste(into, text, { 'files_0|NAME': name })).body.outputs[0].id;
  const store = (user: TestUser, type: string, payload: JsonObject) =>
    api.core.log.append(user.account, () => [{ type, payload }]);
  /** Stores a dataset with the given fields and content, and returns its id. */
  const storeDataset = async (user: TestUser, fields: JsonObject, more: JsonObject) => {
    const id = api.core.ids.next();
    const content = { state: 'ok', extension: 'txt', files: [], size: 0, peek: '', blurb: '', info: '', metadata: {} };
    const base = { id, history, hid: 90, uuid: id, createdAt: 1, name: 'stored', extension: 'txt' };
    await store(user, 'dataset.created', { ...base, ...fields, content: { ...content, ...more } });
    return id;
  };
  const collect = async (name: string, elements: Record<string, string>) => {
    const element_identifiers = Object.entries(elements).map(([name, id]) => ({ name, src: 'hda', id }));
    const list = { name, history_id: history, collection_type: 'list', element_identifiers };
    return (await ana.post('/api/dataset_collections', list)).body.id;
  };
  const share = () => ana.put(`${url}/share_with_users`, { user_ids: [bob.account], share_option: 'no_changes' });
  /** Returns all that a user gets of a history: its list, its export and the details of its datasets. */
  const readAll = async (user: TestUser, path = url) => {
    const list = await user.get(`${path}/contents?details=all`);
    const { storage_request_id: name } = JSON.parse(
      (await user.post(`${path}/prepare_store_download`, { model_store_format: 'tar', include_deleted: true })).text,
    );
    const archive = await user.get(`/api/short_term_storage/${name}`);
    expect([list.status, archive.status]).toEqual([200, 200]);
    const texts = [list.text, archive.text];
    for (const { creating_job: job } of list.body)
      if (job) texts.push((await user.get(`/api/jobs/${job}?full=true`)).text);
    return texts.join('\n');
  };
  const importHistory = async () =>
    `/api/histories/${(await bob.post('/api/histories', { history_id: history })).body.id}`;
  const newLibrary = async () => (await root.post('/api/libraries', { name: 'Open' })).body.root_folder_id;
  const helpers = { newHistory, paste, store, storeDataset, collect, share, readAll, importHistory, newLibrary };
  return { ...api, ...helpers, ana, bob, root, history, url };
}

describe('console text', () => {
  async function withResult() {
    const fixture = await setUp();
    const { ana, history, paste, newHistory, jobs } = fixture;
    const privateHistory = await newHistory(ana);
    const input = await paste('table', privateHistory);
    const inputs = { input1: { src: 'hda', id: input } };
    const run = (await ana.post('/api/tools', { tool_id: 'cat1', history_id: history, inputs })).body;
    const finish = (failed?: { message: string }) =>
      jobs.finish(ana.account, run.jobs[0].id, { out_file1: 'x\n' }, failed, {
        out_file1: { info: `Skipped ${SECRET}` },
      });
    await fixture.share();
    return { ...fixture, privateHistory, finish, job: run.jobs[0].id, result: run.outputs[0].id };
  }

  it.each([undefined, { message: `Failed at ${SECRET}` }])(
    'is in no list, export or copy until the reader may read the input (%o)',
    async (failed) => {
      const { ana, bob, finish, readAll, importHistory, privateHistory } = await withResult();
      await finish(failed);
      expect(await readAll(ana)).toContain(SECRET);
      expect((await readAll(bob)) + (await readAll(bob, await importHistory()))).not.toContain(SECRET);
      await ana.put(`/api/histories/${privateHistory}/publish`);
      expect(await readAll(bob)).toContain(SECRET);
      expect(await readAll(bob, await importHistory())).toContain(SECRET);
    },
  );

  it('is withheld from the reason why a job waits', async () => {
    const { ana, bob, jobs, job, readAll } = await withResult();
    jobs.setLocal(ana.account, job, { state: 'paused', reason: `the input "${SECRET}" failed` });
    expect(await readAll(ana)).toContain(SECRET);
    expect(await readAll(bob)).not.toContain(SECRET);
  });

  it("says where a job runs and ran, and names a volunteer only to the job's owner", async () => {
    const { ana, bob, jobs, job, result, store, readAll, importHistory, privateHistory } = await withResult();
    await ana.put(`/api/histories/${privateHistory}/publish`);
    const placeFor = async (user: TestUser) => JSON.parse((await user.get(`/api/jobs/${job}`)).text).place;
    expect(await placeFor(ana)).toBeUndefined();
    jobs.setLocal(ana.account, job, { state: 'running', reason: `running on the volunteer ${SECRET}` });
    expect(await placeFor(ana)).toBe(`The job is running on the volunteer ${SECRET}.`);
    expect(await placeFor(bob)).toBe('The job is running on a volunteer.');
    jobs.setLocal(ana.account, job, { state: 'running', reason: `receiving the outputs from the volunteer ${SECRET}` });
    expect(await placeFor(ana)).toBe(`Receiving the outputs from the volunteer ${SECRET}.`);
    expect(await readAll(bob)).not.toContain(SECRET);

    const run = { id: job, epoch: 0, attempt: 1, executor: 'node', state: 'ok', exitCode: 0, startedAt: 1, endedAt: 2 };
    const metrics = { node: 'Lyon', volunteer: SECRET, volunteer_check: 'passed' };
    await store(ana, 'job.outcome', { ...run, commandLine: '', stdout: '', stderr: '', outputs: {}, metrics });
    const checked = 'The result was checked: a node ran the job again and got the same result.';
    expect(await placeFor(ana)).toBe(
      `The job ran on the volunteer ${SECRET}, a computer that works for Lyon. ${checked}`,
    );
    expect(await placeFor(bob)).toBe(`The job ran on a volunteer, a computer that works for Lyon. ${checked}`);
    const metricsPath = `/api/datasets/${result}/metrics`;
    expect((await ana.get(metricsPath)).body.slice(-2)).toMatchObject([
      { title: 'Ran on Volunteer', value: SECRET },
      { name: 'volunteer_check', value: checked, raw_value: 'passed' },
    ]);
    const read = [(await bob.get(metricsPath)).text, await readAll(bob), await readAll(bob, await importHistory())];
    expect(read.join()).not.toContain(SECRET);
  });

  it('is withheld from an Info that the owner saved with a note', async () => {
    const { ana, bob, finish, result } = await withResult();
    await finish();
    await ana.put(`/api/datasets/${result}`, { info: `Skipped ${SECRET}\nChecked by hand` });
    expect((await bob.get(`/api/datasets/${result}`)).body).toMatchObject({ misc_info: 'Checked by hand' });
  });

  it('is withheld in a library', async () => {
    const { ana, root, anonymous, finish, result, newLibrary } = await withResult();
    await finish();
    const folder = await newLibrary();
    await root.post(`/api/folders/${folder}/permissions`, { action: 'set_permissions', 'add_ids[]': [ana.account] });
    const { id } = (await ana.post(`/api/folders/${folder}/contents`, { from_hda_id: result })).body;
    for (const path of [`folders/${folder}/contents`, `libraries/datasets/${id}`, `datasets/${id}`]) {
      const { text } = await anonymous.get(`/api/${path}`);
      expect([text.includes(id), text.includes(SECRET)], path).toEqual([true, false]);
    }
  });

  it('is withheld in a library even if the tool named an original file, unlike the Info of an upload', async () => {
    const { ana, root, anonymous, finish, job, storeDataset, newLibrary } = await withResult();
    await finish();
    const folder = await newLibrary();
    await root.post(`/api/folders/${folder}/permissions`, { action: 'set_permissions', 'add_ids[]': [ana.account] });
    const isShown = async (fields: JsonObject) => {
      const from_hda_id = await storeDataset(ana, fields, { info: SECRET, createdFrom: 'table.csv' });
      const { id } = (await ana.post(`/api/folders/${folder}/contents`, { from_hda_id })).body;
      const { status, text } = await anonymous.get(`/api/datasets/${id}`);
      expect(status).toBe(200);
      return text.includes(SECRET);
    };
    expect([await isShown({ job, output: 'out_file1' }), await isShown({})]).toEqual([false, true]);
  });

  it('is withheld from a copy that 0.3.0 made', async () => {
    const { bob, finish, result, importHistory, storeDataset } = await withResult();
    await finish();
    const copy = await importHistory();
    const { creating_job: job } = (await bob.get(`${copy}/contents?details=all`)).body[0];
    const fields = { history: copy.slice(-16), copiedFrom: result, job, output: 'out_file1' };
    const old = await storeDataset(bob, fields, { info: SECRET });
    expect((await bob.get(`/api/datasets/${old}`)).body).toMatchObject({ id: old, misc_info: '' });
  });
});

describe('a restricted dataset', () => {
  async function withRestricted() {
    const fixture = await setUp();
    const { ana, paste, collect, share } = fixture;
    const [closed, open] = [await paste('closed', undefined, 'a longer text\n'), await paste('open')];
    await ana.put(`/api/datasets/${closed}`, {
      annotation: SECRET,
      tags: [SECRET],
      dbkey: SECRET,
      datatype: 'tabular',
    });
    const list = await collect('both', { closed, open });
    await ana.put(`/api/datasets/${closed}/permissions`, { action: 'make_private' });
    await share();
    return { ...fixture, closed, open, list };
  }

  it('matches no filter but those on its name, number and state', async () => {
    const { ana, bob, url, history, closed } = await withRestricted();
    const hidden = [`annotation-contains&qv=${SECRET}`, `tag&qv=${SECRET}`, `dbkey&qv=${SECRET}`, 'size-gt&qv=10'];
    for (const base of [`${url}/contents?v=dev`, `/api/datasets?history_id=${history}`]) {
      const finds = async (user: TestUser, filter: string) => (await user.get(`${base}&q=${filter}`)).body.length > 0;
      for (const filter of [...hidden, 'extension-contains&qv=tabular']) {
        expect([await finds(ana, filter), await finds(bob, filter)], filter).toEqual([true, false]);
      }
      const { body } = await bob.get(`${base}&q=name&qv=closed&q=hid&qv=1&q=state&qv=ok`);
      expect(body).toMatchObject([{ id: closed, accessible: false }]);
    }
  });

  it('adds nothing to sizes and their order, as long as it is restricted', async () => {
    const { ana, bob, url, closed, open } = await withRestricted();
    const read = async () => [
      JSON.parse((await bob.get(url)).text).size,
      JSON.parse((await bob.get('/api/histories/shared_with_me?keys=size')).text)[0].size,
      (await bob.get(`${url}/contents?order=size-dsc`)).body[0].id,
    ];
    expect(await read()).toEqual([5, 5, open]);
    await ana.put(`/api/datasets/${closed}/permissions`, { action: 'remove_restrictions' });
    expect(await read()).toEqual([19, 19, closed]);
  });

  it("makes a reader's page rebuild only the rows near it, and leaves those of the owner alone", async () => {
    const { ana, bob, url, storeDataset } = await withRestricted();
    for (let hid = 1000; hid < 1020; hid++) await storeDataset(ana, { hid }, {});
    const read = async (user: TestUser) => [(await user.get(url)).body, (await user.get(`${url}/contents`)).body];
    const before = await read(ana);
    const add = vi.spyOn(HistoryIndexRowsByHidBlock.prototype, 'add');
    onTestFinished(() => add.mockRestore());
    expect((await bob.get(`${url}/contents?v=dev&order=hid-asc&offset=2&limit=2`)).body).toMatchObject([
      { hid: 3 },
      { hid: 1000 },
    ]);
    expect(add.mock.calls.map(([{ hid }]) => hid).sort()).toEqual([1, 2, 3]);
    expect(await read(ana)).toEqual(before);
    await storeDataset(ana, { hid: 1020 }, {});
    expect([(await ana.get(url)).body, (await bob.get(url)).body]).toMatchObject([{ size: 19 }, { size: 5 }]);
  });

  it('shows only its name, number and state in a collection', async () => {
    const { bob, list, open } = await withRestricted();
    const base = `/api/dataset_collections/${list}`;
    const element = { object: { name: 'closed', hid: 1, state: 'ok', accessible: false, file_size: 0 } };
    expect((await bob.get(base)).body.elements[0]).toMatchObject(element);
    const paths = [base, `${base}/attributes`, `${base}/contents/${list}`, `/api/datasets/${open}/collections`];
    for (const path of paths) {
      const { status, text } = await bob.get(path);
      expect([status, /confidential|tabular/.test(text)], path).toEqual([200, false]);
    }
  });
});

describe('the query of a source URL', () => {
  const uploaded = { origin: { uri: SIGNED_URL }, createdFrom: SIGNED_URL, info: `Could not read ${SIGNED_URL}: 404` };

  it('is shown only to the owner, also in names and element identifiers', async () => {
    const { ana, bob, url, storeDataset, collect, share, readAll, importHistory } = await setUp();
    const id = await storeDataset(ana, { name: SIGNED_URL }, uploaded);
    await collect('list', { [SIGNED_URL]: id, [`${SIGNED_URL}2`]: id });
    await share();
    expect(await readAll(ana)).toContain(SIGNED_URL);
    const bare = 'https://example.org/reads.txt';
    expect((await bob.get(`/api/datasets/${id}`)).body).toMatchObject({
      name: bare,
      sources: [{ source_uri: bare }],
      misc_info: `Could not read ${bare}: 404`,
    });
    expect((await bob.get(`${url}/contents?q=name-contains&qv=${SECRET}`)).body).toEqual([]);
    const copy = await readAll(bob, await importHistory());
    expect(copy).toContain(`${bare} (2)`);
    expect((await readAll(bob)) + copy).not.toContain(SECRET);
  });

  it('is not shown on a copy that 0.3.0 made, or on its download', async () => {
    const { ana, bob, storeDataset, newHistory, readAll } = await setUp();
    const history = await newHistory(bob);
    const copiedFrom = await storeDataset(ana, {}, uploaded);
    const derivedFrom = await storeDataset(bob, { name: SIGNED_URL, history, copiedFrom }, uploaded);
    await storeDataset(bob, { history, derivedFrom }, uploaded);
    const text = await readAll(bob, `/api/histories/${history}`);
    expect([text.includes('reads.txt'), text.includes(SECRET)]).toEqual([true, false]);
  });

  it('still selects the content of a deferred dataset for its readers', async () => {
    const { ana, bob, jobs, storeDataset, share, readAll, importHistory } = await setUp();
    const deferred = { extension: 'txt', toPosixLines: true, spaceToTab: false, autoDecompress: true };
    const original = await storeDataset(ana, {}, { origin: { uri: SIGNED_URL }, deferred });
    await share();
    const copy = await importHistory();
    expect((await readAll(bob)) + (await readAll(bob, copy))).not.toContain(SECRET);
    for (const content of [original, (await bob.get(`${copy}/contents`)).body[0].id]) {
      await bob.post(`${copy}/materialize`, { source: 'hda', content });
    }
    expect(jobs.fetched.map(({ items }) => items[0]?.source)).toMatchObject([{ url: SIGNED_URL }, { url: SIGNED_URL }]);
  });

  it('is exported with a deferred copy if it is public, and otherwise its absence is explained', async () => {
    const { ana, bob, storeDataset, share, readAll, importHistory } = await setUp();
    const deferred = { extension: 'txt', toPosixLines: true, spaceToTab: false, autoDecompress: true };
    const uri = 'https://example.org/reads.txt?download=1';
    await storeDataset(ana, {}, { origin: { uri }, deferred });
    await storeDataset(ana, { hid: 91 }, { origin: { uri: SIGNED_URL }, deferred });
    await share();
    const text = await readAll(bob, await importHistory());
    expect(text).toContain(`"model_class":"DatasetSource","source_uri":"${uri}"`);
    expect(text.match(/exported without its URL/g)).toHaveLength(1);
  });

  it('is withheld from the parameters of a job', async () => {
    const { core, ana, bob, history, store, storeDataset, share, readAll, importHistory } = await setUp();
    const job = core.ids.next();
    const outputs = { out_file1: await storeDataset(ana, { job, output: 'out_file1' }, {}) };
    const params = { source: { address: SIGNED_URL }, pattern: 'https?://(www)?x' };
    const submitted = { id: job, tool: 'cat1', toolVersion: '1.0.0', history, createdAt: 1 };
    await store(ana, 'job.submitted', { ...submitted, params, inputs: {}, outputs });
    const ended = { id: job, epoch: 0, attempt: 1, state: 'ok', executor: 'node', startedAt: 1, endedAt: 2 };
    await store(ana, 'job.outcome', { ...ended, exitCode: 0, commandLine: '', stdout: '', stderr: '', outputs: {} });
    await share();
    expect(await readAll(ana)).toContain(SECRET);
    for (const text of [await readAll(bob), await readAll(bob, await importHistory())]) {
      expect([text.includes(params.pattern), text.includes(SECRET)]).toEqual([true, false]);
    }
  });
});

describe('what was removed', () => {
  it('is in no list, count, export or copy of a history, whether it was deleted before or after the sharing began', async () => {
    const { ana, bob, url, paste, collect, share, readAll, importHistory } = await setUp();
    const [early, late] = [await paste(SECRET, undefined, `${SECRET}\n`), await paste('late')];
    const [deletedList, list] = [await collect(SECRET, { late }), await collect('list', { early })];
    const items = [
      { id: early, history_content_type: 'dataset' },
      { id: deletedList, history_content_type: 'dataset_collection' },
    ];
    const remove = () => ana.put(`${url}/contents/bulk`, { operation: 'delete', items });
    await remove();
    await share();
    await remove();
    await ana.put(`/api/datasets/${early}`, { deleted: true });
    await ana.delete(`${url}/contents/dataset_collections/${deletedList}`);
    await ana.delete(`/api/datasets/${late}`);
    expect((await bob.get(`${url}/contents`)).body).toMatchObject([{ id: list }]);
    expect((await bob.get(url)).body).toMatchObject({ size: 0, contents_active: { active: 1, deleted: 0 } });
    const paths = [`datasets/${late}`, `datasets/${early}`, `dataset_collections/${deletedList}`];
    expect(await Promise.all(paths.map(async (path) => (await bob.get(`/api/${path}`)).status))).toEqual([
      403, 403, 403,
    ]);
    expect((await readAll(bob)) + (await readAll(bob, await importHistory()))).not.toContain(SECRET);
    await ana.put(`/api/datasets/${early}`, { deleted: false });
    expect(await readAll(bob)).toContain(SECRET);
  });

  it('includes the hidden datasets that belong to a deleted collection or dataset', async () => {
    const { ana, bob, url, paste, collect, storeDataset, share, readAll } = await setUp();
    const source = await paste('source');
    const hidden = { name: SECRET, visible: false };
    await storeDataset(ana, { ...hidden, derivedFrom: source }, {});
    const [element, reused] = [await storeDataset(ana, hidden, {}), await storeDataset(ana, { visible: false }, {})];
    await ana.delete(`/api/datasets/${source}`);
    await ana.delete(`${url}/contents/dataset_collections/${await collect('deleted', { element, reused })}`);
    const list = await collect('list', { reused });
    await share();
    expect((await bob.get(`${url}/contents`)).body).toMatchObject([{ id: reused }, { id: list }]);
    expect(await readAll(bob)).not.toContain(SECRET);
  });

  it('leaves a discarded element in the copies and exports of a collection', async () => {
    const { ana, bob, url, paste, collect, share, readAll, importHistory } = await setUp();
    const [gone, kept] = [await paste(SECRET, undefined, `${SECRET}\n`), await paste('kept')];
    await collect('samples', { gone, kept });
    await ana.delete(`/api/datasets/${gone}`);
    await share();
    const copy = await importHistory();
    const [list] = (await bob.get(`${copy}/contents?types=dataset_collection`)).body;
    expect((await bob.get(`/api/dataset_collections/${list?.id}`)).body.elements).toMatchObject([
      { element_identifier: 'gone', object: { state: 'discarded', deleted: true } },
      { element_identifier: 'kept', object: { state: 'ok' } },
    ]);
    for (const text of [await readAll(bob, url), await readAll(bob, copy)]) {
      expect(text).toContain('"display_name":"samples"');
      expect(text).toMatch(/"name":"Deleted dataset","extension":"data",[^{}]*"state":"discarded"/);
      expect(text).not.toContain(SECRET);
    }
  });

  it('does not include a page’s revisions since it was shared, when a sharing setting is repeated', async () => {
    const { ana, anonymous, url } = await setUp();
    const page = `/api/pages/${(await ana.post('/api/pages', { title: 'Results', content: 'first' })).body.id}`;
    for (const path of [url, page]) await ana.put(`${path}/publish`);
    await ana.put(page, { content: 'second' });
    for (const path of [url, page]) {
      await ana.put(`${path}/publish`);
      expect((await ana.put(path, { published: true, importable: true, deleted: false })).status).toBe(200);
    }
    expect((await anonymous.get(`${page}/revisions`)).body).toHaveLength(2);
  });

  it('is closed whenever each reader got access', async () => {
    const { ana, bob, anonymous, url, paste, share } = await setUp();
    const id = await paste('withdrawn');
    await share();
    await ana.delete(`/api/datasets/${id}`);
    await ana.put(`${url}/publish`);
    const path = `/api/datasets/${id}`;
    expect([(await bob.get(path)).status, (await anonymous.get(path)).status]).toEqual([403, 403]);
  });

  it('includes the earlier revisions and titles of a page', async () => {
    const { ana, anonymous, browser } = await setUp();
    const { id } = (await ana.post('/api/pages', { title: SECRET, content: SECRET })).body;
    const page = `/api/pages/${id}`;
    await ana.put(page, { content: 'first' });
    await ana.put(page, { title: 'Results' });
    await ana.put(`${page}/publish`);
    await ana.put(page, { content: 'second' });
    const all = (await ana.get(`${page}/revisions`)).body.map((revision) => revision.id);
    expect((await anonymous.get(page)).body).toMatchObject({ revision_ids: all.slice(1), slug: id });
    expect((await anonymous.get(`/u/ana/p/${id}`)).status).toBe(302);
    expect((await anonymous.get('/api/pages')).body).toMatchObject([{ revision_ids: all.slice(1) }]);
    expect(await Promise.all(all.map((revision) => anonymous.get(`${page}/revisions/${revision}`)))).toMatchObject([
      { status: 404 },
      { body: { title: 'Results', content: 'first' } },
      { body: { title: 'Results', content: 'second' } },
    ]);
    await ana.put(`${page}/unpublish`);
    expect((await browser().get(`/u/ana/p/${id}`)).status).toBe(404);
  });

  it('includes the earlier revisions of a visualisation', async () => {
    const { ana, bob } = await setUp();
    const { id } = (await ana.post('/api/visualizations', { title: SECRET, type: 'igv', config: { a: 1 } })).body;
    const path = `/api/visualizations/${id}`;
    const { revision } = JSON.parse((await ana.put(path, { title: 'Plot' })).text);
    await ana.put(`${path}/share_with_users`, { user_ids: [bob.account] });
    expect((await bob.get(path)).body).toMatchObject({ revisions: [revision] });
  });

  it('includes the earlier versions of a workflow, without renumbering the others', async () => {
    const { ana, bob, newHistory } = await setUp();
    const workflow = { a_galaxy_workflow: 'true', 'format-version': '0.1', name: SECRET, steps: {} };
    const path = `/api/workflows/${(await ana.post('/api/workflows', { workflow })).body.id}`;
    await ana.put(path, { name: 'First', published: true });
    await ana.put(path, { name: 'Second' });
    expect((await bob.get(`${path}/versions`)).body).toMatchObject([{ version: 1 }, { version: 2 }]);
    const download = (user: TestUser, version: number) => user.get(`${path}/download?version=${version}`);
    expect([await download(ana, 0), await download(bob, 0), await download(bob, 1)]).toMatchObject([
      { body: { name: SECRET } },
      { status: 404 },
      { body: { name: 'First' } },
    ]);
    const run = await bob.post(`${path}/invocations`, { version: 0, history_id: await newHistory(bob) });
    expect(run.status).toBe(404);
  });

  it('includes a deleted library folder and the folders below it', async () => {
    const { root, anonymous, newLibrary } = await setUp();
    const top = await newLibrary();
    const outer = (await root.post(`/api/folders/${top}`, { name: SECRET })).body.id;
    const inner = (await root.post(`/api/folders/${outer}`, { name: 'inner' })).body.id;
    const paths = [outer, `${outer}/contents`, inner, `${inner}/contents`].map((path) => `/api/folders/${path}`);
    const statuses = (user: TestUser) => Promise.all(paths.map(async (path) => (await user.get(path)).status));
    expect(await statuses(anonymous)).toEqual([200, 200, 200, 200]);
    await root.delete(`/api/folders/${outer}`);
    expect([await statuses(anonymous), await statuses(root)]).toEqual([Array(4).fill(404), Array(4).fill(200)]);
    expect((await anonymous.get(`/api/folders/${top}`)).body).toMatchObject({ item_count: 0 });
  });
});
