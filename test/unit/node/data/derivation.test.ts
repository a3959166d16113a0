/** Tests the roles that new datasets inherit, with the entries that the node plans and those that 0.3.0 stored. */
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { createShareableItemDeps } from '../../../../node/app/data-services.js';
import { MissedRoleRepair } from '../../../../node/data/sharing/role-repair.js';
import { buildOutcomeEntries } from '../../../../node/jobs/handover/outcome-entries.js';
import type { JobSubmission, UploadJobSubmission } from '../../../../node/jobs/job.js';
import { getRequiredConversions, planConversion } from '../../../../node/jobs/submit/conversions.js';
import { addInheritedDatasetPermissions } from '../../../../node/jobs/submit/new-access.js';
import { planFailedJobReplacement } from '../../../../node/jobs/submit/replacement.js';
import { planUploadJob } from '../../../../node/jobs/submit/submission.js';
import { type DraftLogEntry, formatSegmentKey } from '../../../../protocol/account/entry.js';
import type { JobRecord } from '../../../../protocol/account/records.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { deriveEntityId } from '../../../../protocol/wire/ids.js';
import { closeTestApis, fakeToolbox, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { MemoryStore } from '../../../support/memory-store.js';

const api = await openTestApi();
const [ada, root] = [await api.user('ada'), await api.user('root', { admin: true })];
afterAll(closeTestApis);

async function setUp() {
  const publish = async (user = ada) => {
    const { id } = (await user.post('/api/histories', { name: 'Open' })).body;
    await user.put(`/api/histories/${id}/publish`);
    return id;
  };
  const history = await publish();
  const view = await api.core.log.view(ada.account);
  const write = (drafts: DraftLogEntry[]) => api.core.log.append(ada.account, () => drafts);
  const elements = [{ src: 'url', url: `https://data.example/${history}.txt`, deferred: true, ext: 'txt' }];
  const targets = [{ destination: { type: 'hdas' }, elements }];
  const deferred = (await ada.post('/api/tools/fetch', { history_id: history, targets })).body.outputs[0].id;
  const permit = async (id: string, action: string, user: TestUser = ada) =>
    expect((await user.put(`/api/datasets/${id}/permissions`, { action })).status).toBe(200);
  const status = async (id = '') => (await api.anonymous.get(`/api/datasets/${id}`)).status;
  const submission = (input: string): JobSubmission => ({
    tool: 'cat1',
    toolVersion: '1.0.0',
    history,
    state: { input1: { src: 'hda', id: input } },
    inputs: { input1: [{ kind: 'dataset', id: input }] },
    outputs: [{ name: 'out', label: 'result', extension: 'txt', hidden: false }],
  });
  /** Plans the download that `cat1` needs, or a conversion of the same dataset. 0.3.0 wrote no `derivedFrom`. */
  const convert = async (tool: string, isOld: boolean) => {
    const deps = { toolbox: fakeToolbox([]), blobs: api.core.blobs, tables: { table: () => undefined } };
    const [wanted] = getRequiredConversions(deps, view, { ...submission(deferred), params: {}, createdAt: 0 });
    const planned = planConversion({ ...wanted!, tool }, deps, view.nextHid(history), Date.now(), 'node');
    if (isOld) for (const { payload } of planned.drafts) delete payload.derivedFrom;
    await write(addInheritedDatasetPermissions(view, planned.drafts));
    return Object.values(planned.submitted.outputs)[0] as string;
  };
  const paste = async () => (await ada.paste(history, 'ACGT\n')).body.outputs[0].id;
  const submit = async (job: JobSubmission) => (await api.jobs.submit(ada.account, [job]))[0]!;
  const helpers = { publish, write, permit, status, submission, convert, paste, submit };
  return { ...api, ...helpers, ada, root, history, view, deferred };
}

describe.each([
  ['download', '__DATA_FETCH__', false],
  ['download of 0.3.0', '__DATA_FETCH__', true],
  ['conversion', 'CONVERTER_fasta_to_len', false],
  ['conversion of 0.3.0', 'CONVERTER_fasta_to_len', true],
])('a hidden %s', (_, tool, isOld) => {
  it('is restricted like its source, also in a copy of the history', async () => {
    const { ada, history, deferred, permit, convert, status, view } = await setUp();
    await permit(deferred, 'make_private');
    const hidden = await convert(tool, isOld);
    expect(await status(hidden)).toBe(403);
    const copy = (await ada.post('/api/histories', { history_id: history })).body.id;
    expect(view.items(copy).datasets.map(({ access }) => access)).toEqual([[ada.account], [ada.account]]);
    await permit(hidden, 'remove_restrictions');
    expect([await status(hidden), await status(deferred)]).toEqual([200, 403]);
  });

  it('gets the roles that a node of 0.3.0 adds to its source later', async () => {
    const { ada, deferred, write, convert, status, paste } = await setUp();
    const [hidden, unrelated] = [await convert(tool, isOld), await paste()];
    expect(await status(hidden)).toBe(200);
    await write([{ type: 'dataset.updated', payload: { id: deferred, access: [ada.account], grants: true } }]);
    expect([await status(hidden), await status(unrelated)]).toEqual([403, 200]);
  });

  it('stores the roles that are added later, so that a node of 0.3.0 applies them', async () => {
    const { ada, deferred, permit, convert, view } = await setUp();
    const hidden = await convert(tool, isOld);
    await permit(deferred, 'make_private');
    expect(view.get('dataset', hidden)?.access).toEqual([ada.account]);
  });
});

it('a materialised dataset gets the earlier and later roles of the deferred one', async () => {
  const { ada, deferred, permit, publish, status, view } = await setUp();
  const materialise = async () => {
    const body = { source: 'hda', content: deferred };
    const { id } = (await ada.post(`/api/histories/${await publish()}/materialize`, body)).body;
    return view.get('job', id)?.outputs.output0;
  };
  const early = await materialise();
  expect(await status(early)).toBe(200);
  await permit(deferred, 'make_private');
  expect([await status(early), await status(await materialise())]).toEqual([403, 403]);
});

it('every way out of a restricted library makes the new dataset private', async () => {
  const { ada, root, deferred, publish, status, core } = await setUp();
  const createLibrary = async (name: string) => (await root.post('/api/libraries', { name })).body;
  const [closed, open] = [await createLibrary('closed'), await createLibrary('open')];
  const add = async (folder: string, id: string) =>
    (await root.post(`/api/folders/${folder}/contents`, { from_hda_id: id })).body.id;
  const content = await add(closed.root_folder_id, deferred);
  const roles = { action: 'set_permissions', 'access_ids[]': [ada.account, root.account] };
  expect((await root.post(`/api/libraries/${closed.id}/permissions`, roles)).status).toBe(200);
  const history = await publish();
  const copy = async (source: string) =>
    (await ada.post(`/api/histories/${history}/contents`, { source, content })).body.id;
  const job = (await ada.post(`/api/histories/${history}/materialize`, { source: 'ldda', content })).body.id;
  const own = await publish(root);
  const run = { history_id: own, tool_id: 'cat1', inputs: { input1: { src: 'hda', id: content } } };
  const made = [
    await copy('library'),
    await copy('hda'),
    (await core.log.view(ada.account)).get('job', job)?.outputs.output0,
    await add(open.root_folder_id, content),
    (await root.post('/api/tools', run)).body.outputs[0].id,
  ];
  expect(await Promise.all(made.map(status))).toEqual([403, 403, 403, 403, 403]);
});

describe('an output', () => {
  it('that replaces a failed one is restricted like the new input, and so are the results that waited', async () => {
    const { ada, jobs, core, view, paste, permit, submission, submit, write, status } = await setUp();
    const [open, secret] = [await paste(), await paste()];
    await permit(secret, 'make_private');
    const failed = await submit(submission(open));
    const waiting = await submit(submission(failed.outputs.out as string));
    await jobs.finish(ada.account, failed.job, { out: '' }, { message: 'It failed.' });
    const job = core.ids.next();
    const identity = { job, output: (name: string) => deriveEntityId(job, name) };
    const planned = planFailedJobReplacement(view, failed.job, submission(secret), identity, 9, Date.now());
    await write(addInheritedDatasetPermissions(view, planned.drafts));
    const outcome = (view.get('job', failed.job) as JobRecord).outcome!;
    await write(buildOutcomeEntries(view, { ...outcome, id: waiting.job, state: 'ok' }, undefined));
    expect([await status(failed.outputs.out), await status(waiting.outputs.out)]).toEqual([403, 403]);
  });

  it('from the job cache is restricted like the output that it reuses', async () => {
    const { paste, permit, submission, submit, status } = await setUp();
    const job = submission(await paste());
    const first = await submit(job);
    await permit(first.outputs.out as string, 'make_private');
    const [cached, fresh] = [await submit({ ...job, copiedFrom: first.job }), await submit(job)];
    expect([await status(cached.outputs.out), await status(fresh.outputs.out)]).toEqual([403, 200]);
  });
});

describe('the roles that 0.3.0 did not pass on', () => {
  const repair = (store = new MemoryStore()) =>
    new MissedRoleRepair({
      ...createShareableItemDeps(api.core),
      leases: api.core.leases,
      store,
      logger: silentLogger,
    }).search(new AbortController().signal);
  const newIdentity = () => {
    const job = api.core.ids.next();
    return { job, output: (name: string) => deriveEntityId(job, name) };
  };

  it('reach a materialised dataset and its results, but no upload of the same URL', async () => {
    const { history, deferred, permit, publish, write, status, view, submit, submission } = await setUp();
    const url = `https://data.example/${history}.txt`;
    const fetch = async (target: string, { isOld = true, name = view.get('dataset', deferred)?.name ?? '' } = {}) => {
      const options = { toPosixLines: false, spaceToTab: false, autoDecompress: false };
      const item = { name, extension: 'txt', genomeBuild: '?', source: { kind: 'url', url }, ...options } as const;
      const upload: UploadJobSubmission = { history: target, tool: '__DATA_FETCH__', items: [{ ...item, tags: [] }] };
      const { drafts, submitted } = planUploadJob(upload, newIdentity(), view.nextHid(target), Date.now(), 'node');
      if (isOld) for (const { payload } of drafts) delete payload.isDirect;
      await write(drafts);
      await api.jobs.finish(ada.account, submitted.job, { output0: 'A' }, undefined, {
        output0: { origin: { uri: url } },
      });
      return submitted.outputs.output0 as string;
    };
    await permit(deferred, 'make_private');
    const [here, elsewhere, chosen] = [await fetch(history), await fetch(await publish()), await fetch(history)];
    const result = (await submit(submission(elsewhere))).outputs.out;
    const uploads = [await fetch(history, { isOld: false }), await fetch(history, { name: 'mine' })];
    await permit(chosen, 'remove_restrictions');
    expect(await Promise.all([here, elsewhere, result].map(status))).toEqual([403, 200, 200]);
    await repair();
    expect(await Promise.all([here, elsewhere, result].map(status))).toEqual([403, 403, 403]);
    expect(await Promise.all([chosen, ...uploads].map(status))).toEqual([200, 200, 200]);
  });

  it('reach what was taken from another user’s library while it was restricted, unless its owner opened it', async () => {
    const { history, publish, permit, write, status, view, submit, submission } = await setUp();
    const library = (await root.post('/api/libraries', { name: 'old' })).body;
    const from_hda_id = (await root.paste(await publish(root), 'secret\n')).body.outputs[0].id;
    const copiedFrom = (await root.post(`/api/folders/${library.root_folder_id}/contents`, { from_hda_id })).body.id;
    const take = async (target = history, fields = {}) => {
      const [id, hid] = [api.core.ids.next(), view.nextHid(target)];
      const copy = { id, history: target, hid, uuid: id, createdAt: Date.now(), name: 'copy', extension: 'txt' };
      await write([{ type: 'dataset.created', payload: { ...copy, copiedFrom, isFromLibrary: true, ...fields } }]);
      return id;
    };
    const early = await take();
    const roles = { action: 'set_permissions', 'access_ids[]': [ada.account, root.account] };
    await root.post(`/api/libraries/${library.id}/permissions`, roles);
    const later = (await ada.post('/api/histories', { name: 'Published later' })).body.id;
    const [leaked, chosen, published] = [await take(), await take(), await take(later)];
    await permit(chosen, 'remove_restrictions');
    await ada.put(`/api/histories/${later}/publish`);
    const result = (await submit(submission(leaked))).outputs.out;
    const all = () => Promise.all([leaked, result, early, chosen, published].map(status));
    const imported = await take(history, { access: [], hasImportedRoles: true });
    expect(await all()).toEqual([200, 200, 200, 200, 200]);
    await repair();
    expect([...(await all()), await status(imported)]).toEqual([403, 403, 200, 200, 200, 200]);
    await permit(leaked, 'remove_restrictions');
    await repair();
    expect(await all()).toEqual([200, 403, 200, 200, 200]);
  });

  it('reach an output that was rerun in place, if its input was restricted by then', async () => {
    const { view, paste, permit, submission, submit, write, status } = await setUp();
    const rerun = async (input: string) => {
      const failed = await submit(submission(await paste()));
      await api.jobs.finish(ada.account, failed.job, { out: '' }, { message: 'It failed.' });
      await write(planFailedJobReplacement(view, failed.job, submission(input), newIdentity(), 9, Date.now()).drafts);
      return failed.outputs.out;
    };
    const secret = await paste();
    const early = await rerun(secret);
    await permit(secret, 'make_private');
    const leaked = await rerun(secret);
    expect(await status(leaked)).toBe(200);
    const store = new MemoryStore();
    await repair(store);
    expect([await status(early), await status(leaked)]).toEqual([200, 403]);
    // After a restart, a repaired account is not loaded again.
    const load = vi.spyOn(api.core.log, 'view');
    onTestFinished(() => load.mockRestore());
    await paste();
    load.mockClear();
    await repair(store);
    expect(load).not.toHaveBeenCalled();
    // An earlier home's entries can arrive late.
    const late = await rerun(secret);
    const segment = formatSegmentKey({ account: ada.account, epoch: 7, writer: '00000000000000aa' });
    const vector = vi.spyOn(api.core.log, 'vector').mockResolvedValue({ [segment]: { seq: 1, hash: '' } });
    onTestFinished(() => vector.mockRestore());
    await repair(store);
    expect(await status(late)).toBe(403);
  });
});
