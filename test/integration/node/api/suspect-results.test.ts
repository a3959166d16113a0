/** Tests how the warning about a faulty volunteer follows data on one node, and the page that runs the jobs again. */
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished } from 'vitest';
import { SUSPECT_NOTICE, SUSPECT_RESULTS_PATH, SUSPECT_TAG } from '../../../../node/data/provenance/suspect-tag.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { getRerunId } from '../../../../node/jobs/volunteers/suspects/rerun.js';
import { SuspectResults } from '../../../../node/jobs/volunteers/suspects/suspects.js';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';
import { InProcessBrowser } from '../../../support/browser.js';
import { HANG_MS } from '../../../support/deadlines.js';

let toolbox: Toolbox;

beforeAll(async () => {
  toolbox = await createCollectionToolbox({
    wrappers: {
      send: `<command>python '$script'</command>
    <configfiles><configfile name="script">requests.post(server, open('$one'))</configfile></configfiles>
    <inputs><param name="one" type="data" format="txt"/></inputs>
    <outputs><data name="out" format="txt"/></outputs>`,
    },
  });
});
afterEach(closeTestApis);
afterAll(removeCollectionTools);

type Item = { src: string; id: string };

async function setUp({ isLocalOnly = false } = {}) {
  const { core, jobs, server, ...api } = await openTestApi({}, createDatatypes(), toolbox);
  jobs.toolbox = toolbox;
  const notified = new Set<string>();
  const start = async ({ isHome = true } = {}) => {
    const suspects = new SuspectResults({
      ...core.runtime,
      accountLog: core.log,
      store: core.store,
      notifications: { send: async (account) => notified.add(account).size > 0 },
      isHome: () => isHome,
      isLocalOnly: () => isLocalOnly,
      onHomeChange: () => () => {},
    });
    await suspects.start();
    onTestFinished(() => suspects.stop());
    return suspects;
  };
  const signUp = async (name: string) => {
    const user = await api.user(name);
    const { account } = user;
    const history_id: string = (await user.post('/api/histories', { name: '<b>work' })).body.id;
    await user.put(`/api/histories/${history_id}/publish`);
    const view = await core.log.view(account);
    const isTagged = ({ src, id }: Item) =>
      view.get(src === 'hda' ? 'dataset' : 'collection', id)?.tags?.includes(SUSPECT_TAG) ?? false;
    const browser = new InProcessBrowser((request) => server.app.inject(request));
    browser.cookies.set('galaxysession', (await core.accounts.openSession(account)).token);
    const readPage = async () => (await browser.get(SUSPECT_RESULTS_PATH)).body;
    return {
      ...user,
      view,
      isTagged,
      readPage,
      edit: ({ id }: Item, change: JsonObject) =>
        core.log.append(account, () => [{ type: 'dataset.updated', payload: { id, ...change } }]),
      /** Writes a record that the fake job manager cannot produce. */
      async write(type: string, fields: JsonObject, id = core.ids.next()) {
        const item = type !== 'job.submitted' && { hid: view.nextHid(history_id), name: 'made' };
        const common = { id, history: history_id, createdAt: 1, ...item };
        await core.log.append(account, () => [{ type, payload: { ...common, ...fields } }]);
        return id;
      },
      async refusalOf(job_id: string) {
        const session_csrf_token = /name="session_csrf_token" value="(\w+)"/.exec(await readPage())?.[1];
        return (
          await browser.send({ method: 'POST', url: SUSPECT_RESULTS_PATH, payload: { job_id, session_csrf_token } })
        ).body;
      },
      input: { src: 'hda', id: (await user.paste(history_id, 'same\n', { file_type: 'txt' })).body.outputs[0].id },
      untilTagged: (...items: Item[]) =>
        expect.poll(() => items.filter((item) => !isTagged(item)), { timeout: HANG_MS }).toEqual([]),
      /** All outputs have the same bytes, so only their provenance tells them apart. */
      async run(tool_id: string, inputs: object) {
        const { body } = await user.post('/api/tools', { history_id, tool_id, inputs });
        await jobs.finish(account, body.jobs[0].id, { out: 'same\n' });
        return { job: body.jobs[0].id as string, out: { src: 'hda', id: body.outputs[0].id as string } };
      },
      async copy({ id }: Item): Promise<Item> {
        const { body } = await user.post(`/api/histories/${history_id}/contents`, { source: 'hda', content: id });
        return { src: 'hda', id: body.id };
      },
      async list(...items: Item[]): Promise<Item> {
        const element_identifiers = items.map((item, index) => ({ ...item, name: `e${index}` }));
        const { body } = await user.post('/api/dataset_collections', {
          name: 'list',
          collection_type: 'list',
          history_id,
          element_identifiers,
        });
        return { src: 'hdca', id: body.id };
      },
      async click(job: string, token?: string) {
        const session_csrf_token = token ?? /name="session_csrf_token" value="(\w+)"/.exec(await readPage())?.[1];
        return (
          await browser.send({
            method: 'POST',
            url: SUSPECT_RESULTS_PATH,
            payload: { job_id: job, session_csrf_token },
          })
        ).statusCode;
      },
    };
  };
  const ana = await signUp('ana');
  const wrong = await ana.run('double', { one: ana.input });
  /** The warning comes before the volunteer's outcome, as it can for a borrowed job. */
  const catchVolunteer = async (...alsoNamed: string[]) => {
    const suspects = await start();
    await suspects.warn({ account: ana.account, volunteer: 'pc', jobs: [wrong.job, ...alsoNamed] });
    await reportOutcome();
    return suspects;
  };
  const reportOutcome = async () => {
    const outcome = ana.view.get('job', wrong.job)?.outcome as JsonObject;
    const payload = { ...outcome, id: wrong.job, epoch: 1, metrics: { volunteer: 'pc' } };
    await core.log.append(ana.account, () => [{ type: 'job.outcome', payload }]);
  };
  const { uuid } = ana.view.get('dataset', wrong.out.id) ?? {};
  const content = ana.view.get('job', wrong.job)?.outcome?.outputs.out;
  const madeFields = { uuid, content, extension: 'txt', made: { epoch: 1, attempt: 1 } } as JsonObject;
  return { ana, wrong, signUp, start, catchVolunteer, reportOutcome, madeFields, notified, jobs, ids: core.ids };
}

it('tags what was made from a wrong result in every account, and nothing that only has the same bytes', async () => {
  const { ana, wrong, signUp, catchVolunteer, notified } = await setUp();
  const [bo, cy, di] = [await signUp('bob'), await signUp('cyd'), await signUp('dia')];
  const sound = await ana.run('double', { one: ana.input });
  const list = await ana.list(sound.out, wrong.out);
  const later = await ana.run('gather', { parts: list });
  const imported = await bo.copy(later.out);
  const third = await cy.copy((await bo.run('double', { one: imported })).out);
  expect((await bo.delete(`/api/datasets/${imported.id}?purge=true`)).status).toBeLessThan(300);
  const innocent = await di.copy(ana.input);
  await ana.put(`/api/datasets/${ana.input.id}`, { tags: [SUSPECT_TAG] });

  await catchVolunteer(sound.job);
  await ana.untilTagged(wrong.out, list, later.out, ana.input);
  await cy.untilTagged(third);
  expect([ana.isTagged(sound.out), di.isTagged(innocent), bo.isTagged(bo.input)]).toEqual([false, false, false]);
  expect(notified).toEqual(new Set([ana.account, bo.account, cy.account]));
  expect((await cy.get(`/api/datasets/${third.id}`)).body).toMatchObject({ state: 'ok', misc_info: SUSPECT_NOTICE });
  expect((await ana.get(`/api/jobs/${later.job}`)).body).toMatchObject({ state: 'ok', warning: SUSPECT_NOTICE });
});

it('tags later results, also after a restart, restores a removed tag, and keeps them out of the job cache', async () => {
  const { ana, wrong, signUp, start, catchVolunteer } = await setUp();
  const reuse = () => ana.run('double', { one: wrong.out, use_cached_job: true });
  const first = await reuse();
  expect(ana.view.get('job', (await reuse()).job)?.copiedFrom).toBe(first.job);
  const suspects = await catchVolunteer();
  await ana.untilTagged(first.out);
  const after = await reuse();
  expect(ana.view.get('job', after.job)?.copiedFrom).toBeUndefined();
  await ana.untilTagged(after.out, await ana.list(after.out));
  await ana.put(`/api/datasets/${after.out.id}`, { tags: ['mine'] });
  await ana.untilTagged(after.out);
  expect(ana.view.get('dataset', after.out.id)?.tags).toContain('mine');

  const bo = await signUp('bob');
  const { out } = await bo.run('double', { one: await bo.copy(after.out) });
  await bo.untilTagged(out);
  await suspects.stop();
  const missed = await bo.run('double', { one: out });
  await start();
  await bo.untilTagged(missed.out);
});

it('one click repeats a job and those before it once, for its owner only, and never one that sends data', async () => {
  const { ana, wrong, signUp, catchVolunteer, jobs } = await setUp();
  const later = await ana.run('gather', { parts: await ana.list(ana.input, wrong.out) });
  const sent = await ana.run('double', { one: later.out, label: 'https://archive.example/upload' });
  const bo = await signUp('bob');
  const foreign = await bo.run('double', { one: await bo.copy(wrong.out) });
  await catchVolunteer();
  await bo.untilTagged(foreign.out);
  expect(await ana.readPage()).toContain('&lt;b&gt;work');
  const countJobs = () => [...ana.view.list('job'), ...bo.view.list('job')].length;
  const before = countJobs();
  expect([
    await ana.click(later.job, 'wrong'),
    await bo.click(later.job),
    await bo.click(foreign.job),
    await ana.click(sent.job),
  ]).toEqual([403, 404, 409, 409]);
  expect(countJobs()).toBe(before);

  for (const job of [later.job, later.job, 'all'])
    expect([await ana.click(job), countJobs()]).toEqual([303, before + 2]);
  const [first, second] = [wrong, later].map(({ job }) => ana.view.get('job', getRerunId(ana.view, job)));
  const elements = ana.view.get('collection', second?.inputs.parts?.[0]?.id ?? '')?.elements;
  expect(elements?.[1]?.id).toBe(first?.outputs.out);
  for (const job of [first, second]) await jobs.finish(ana.account, job?.id ?? '', { out: 'same\n' });
  await ana.untilTagged(wrong.out, (await ana.run('double', { one: wrong.out })).out);
  expect([first, second].map((job) => ana.isTagged({ src: 'hda', id: job?.outputs.out ?? '' }))).toEqual([
    false,
    false,
  ]);
});

it('a rerun keeps metadata edits, and is refused if it would lose a restriction or another edit', async () => {
  const { ana, wrong, catchVolunteer, madeFields } = await setUp();
  const metadata = { data_lines: 7 };
  const access = [ana.account];
  await ana.edit(wrong.out, { metadata });
  await catchVolunteer();
  const expectLoss = async ({ job, out }: typeof wrong, what: string) => {
    await ana.untilTagged(out);
    expect(await ana.refusalOf(job)).toContain(`would not have its ${what}`);
    expect(ana.view.get('job', getRerunId(ana.view, job))).toBeUndefined();
  };
  for (const [what, change] of Object.entries<JsonObject>({
    access: { access },
    datatype: { extension: 'tabular' },
    genome: { genomeBuild: 'hg38' },
    metadata: { metadata: { data_lines: 8 } },
    name: { name: 'other' },
    group: { tags: ['group:treated'] },
  })) {
    const one = await ana.copy(wrong.out);
    await ana.edit(one, change);
    await expectLoss(await ana.run('double', { one }), what);
  }
  const restricted = await ana.run('double', { one: wrong.out });
  await ana.edit(restricted.out, { access });
  await expectLoss(restricted, 'access');
  const finder = await ana.run('double', { one: wrong.out });
  await ana.edit(
    { src: 'hda', id: await ana.write('dataset.created', { ...madeFields, job: finder.job }) },
    { metadata },
  );
  await expectLoss(finder, 'metadata');
  const rerun = ana.view.get('job', getRerunId(ana.view, wrong.job));
  expect(ana.view.get('dataset', rerun?.outputs.out ?? '')?.metadata).toEqual(metadata);
});

it('a rerun inherits the restrictions of its inputs, and does not repeat a config file that sends data', async () => {
  const { ana, wrong, catchVolunteer } = await setUp();
  for (const item of [ana.input, wrong.out]) await ana.edit(item, { access: [ana.account] });
  const sent = await ana.run('send', { one: wrong.out });
  await catchVolunteer();
  await ana.untilTagged(sent.out);
  expect(await ana.refusalOf(sent.job)).toContain('may send data elsewhere');
  expect(await ana.click(wrong.job)).toBe(303);
  const rerun = ana.view.get('job', getRerunId(ana.view, wrong.job));
  expect(ana.view.get('dataset', rerun?.outputs.out ?? '')?.access).toEqual([ana.account]);
});

it.each(['__RELABEL_FROM_FILE__', '__FILTER_EMPTY_DATASETS__'])('follows a result that %s has read', async (tool) => {
  const { ana, wrong, signUp, catchVolunteer, madeFields, ids } = await setUp();
  const inputs: JsonObject =
    tool === '__RELABEL_FROM_FILE__'
      ? { 'how|labels': [{ kind: 'dataset', id: wrong.out.id }] }
      : { input: [{ kind: 'collection', id: (await ana.list(ana.input, wrong.out)).id }] };
  const output = ids.next();
  const job = await ana.write('job.submitted', {
    tool,
    toolVersion: '1',
    params: {},
    inputs,
    outputs: {},
    outputCollections: { output },
  });
  const id = await ana.write('dataset.created', { ...madeFields, copiedFrom: ana.input.id });
  const elements = [{ identifier: 'label', kind: 'dataset', id }];
  await ana.write('collection.created', { collectionType: 'list', job, output: 'output', elements }, output);
  const later = await ana.run('double', { one: { src: 'hda', id } });
  const [bo, cy] = [await signUp('bob'), await signUp('cyd')];
  const distant = await cy.copy(await bo.copy({ src: 'hda', id }));
  await catchVolunteer();
  await ana.untilTagged(later.out);
  await cy.untilTagged(distant);
  expect(ana.isTagged(ana.input)).toBe(false);
  expect(await ana.refusalOf(later.job)).toContain('labelled using an affected result');
});

it.each([false, true])(
  'one mark covers copies of copies, and is shared unless local-only (%s)',
  async (isLocalOnly) => {
    const { wrong, signUp, start, catchVolunteer } = await setUp({ isLocalOnly });
    const [bo, cy] = [await signUp('bob'), await signUp('cyd')];
    const distant = await cy.copy(await bo.copy(await bo.copy(wrong.out)));
    const suspects = await catchVolunteer();
    await cy.untilTagged(distant);
    await suspects.stop();
    for (const { marks } of [suspects, await start()])
      expect([marks.all.length, marks.shared.length]).toEqual([1, isLocalOnly ? 0 : 1]);
  },
);

it("a sponsor's own record of a warning marks the results of an account at another home", async () => {
  const { ana, wrong, start, reportOutcome } = await setUp();
  await reportOutcome();
  const sponsor = await start({ isHome: false });
  await sponsor.record({ account: ana.account, volunteer: 'pc', jobs: [wrong.job] });
  await expect.poll(() => sponsor.marks.shared.length, { timeout: HANG_MS }).toBe(1);
  await sponsor.stop();
  await start();
  await ana.untilTagged(wrong.out);
});
