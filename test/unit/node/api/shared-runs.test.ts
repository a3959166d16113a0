/** Tests access to a workflow run that its owner shares by link (docs/design/decisions/105-shared-runs.md). */
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { getSharingLinkKey, mayReadItem } from '../../../../node/data/sharing/access.js';
import { findShareableRun, getRunLinkKey } from '../../../../node/data/sharing/invocation-links.js';
import { toSharedInvocation } from '../../../../node/data/sharing/withheld.js';
import type { InvocationRecord } from '../../../../protocol/account/records.js';
import { redactSecrets } from '../../../../protocol/runtime/logging/redaction.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let api: TestApi;
let anna: TestUser;
let bert: TestUser;

beforeAll(async () => {
  api = await openTestApi();
  [anna, bert] = [await api.user('anna'), await api.user('bert')];
});
afterAll(closeTestApis);

/** Runs a workflow twice in one history. */
async function createRuns() {
  const history: string = (await anna.post('/api/histories', { name: 'results' })).body.id;
  const dataset: string = (await anna.paste(history, 'a\n')).body.outputs[0].id;
  const steps = { wait: { type: 'pause', in: { input: 'text' } } };
  const definition = {
    class: 'GalaxyWorkflow',
    label: 'waits',
    inputs: { text: 'data', url: 'text', note: 'text' },
    steps,
  };
  const workflow: string = (await anna.post('/api/workflows', { workflow: definition })).body.id;
  const inputs = { text: { src: 'hda', id: dataset }, url: 'https://data.example/a?token=secret', note: '<script>' };
  const invoke = async (): Promise<string> =>
    (await anna.post(`/api/workflows/${workflow}/invocations`, { history_id: history, inputs, inputs_by: 'name' })).body
      .id;
  return { history, dataset, workflow, run: await invoke(), other: await invoke() };
}

const share = async (run: string): Promise<string> =>
  (await anna.put(`/api/invocations/${run}/enable_link_access`)).body.url;
const statusOf = async (path: string) => (await bert.get(path)).status;

it('a run is readable only with its own link, and is in no list', async () => {
  const { history, workflow, run, other } = await createRuns();
  const link = await share(run);
  expect(await share(run)).toBe(link);
  expect(await statusOf(`/api/invocations/${run}`)).toBe(404);
  expect(await statusOf('/u/anna/h/results')).toBe(404);
  expect(await statusOf(link.replace(/.$/, 'x'))).toBe(404);
  expect(await statusOf(link.replace(run, other))).toBe(404);
  expect(await statusOf(link)).toBe(302);
  const shown = await bert.get(`/api/invocations/${run}`);
  expect(shown.body).toMatchObject({
    read_only: true,
    input_step_parameters: { url: { parameter_value: '' }, note: { parameter_value: '&lt;script>' } },
  });
  expect(await statusOf(`/api/invocations/steps/${shown.body.steps[0].id}`)).toBe(200);
  expect(await statusOf(`/api/invocations/${other}`)).toBe(404);
  for (const list of ['invocations', `invocations?history_id=${history}`, `workflows/${workflow}/invocations`])
    expect((await bert.get(`/api/${list}`)).body, list).toEqual([]);
});

it('sharing a history and a workflow shares none of their runs', async () => {
  const { history, workflow, run } = await createRuns();
  for (const [path, letter] of Object.entries({ [`histories/${history}`]: 'h', [`workflows/${workflow}`]: 'w' })) {
    await anna.put(`/api/${path}/publish`);
    expect(await statusOf(`/u/anna/${letter}/${(await anna.get(`/api/${path}`)).body.slug}`)).toBe(302);
  }
  expect(await statusOf(`/api/invocations/${run}`)).toBe(404);
});

it('a reader of a run needs access to both its history and its workflow', async () => {
  const { run } = await createRuns();
  await share(run);
  const view = await api.core.log.view(anna.account);
  const parts = findShareableRun(view, run);
  if (parts === undefined) throw new Error('the run cannot be shared');
  const { root, history, workflow } = parts;
  const readerView = await api.core.log.view(bert.account);
  const policy = {
    rolesOf: () => new Set<string>(),
    isInstitutionRole: () => false,
    isUnconfirmed: () => false,
    admitsVisitors: false,
    isReadById: () => false,
    isLocalOnly: () => false,
    isForeign: () => false,
    findUnsharedPageIds: vi.fn(),
    onRead: undefined,
  };
  // Opening a run's link opens all three links, so requests alone cannot separate them.
  const mayReadWith = (...opened: (typeof history | typeof workflow)[]) => {
    const links = new Set([getRunLinkKey(root), ...opened.map(getSharingLinkKey)]);
    return mayReadItem({ view: readerView, admin: false, links }, view, 'invocation', run, policy);
  };
  expect([mayReadWith(history, workflow), mayReadWith(history), mayReadWith(workflow)]).toEqual([true, false, false]);
});

it('a reader can neither change a run nor read its restricted datasets', async () => {
  const { dataset, run } = await createRuns();
  await anna.put(`/api/datasets/${dataset}/permissions`, { action: 'make_private' });
  await bert.get(await share(run));
  const path = `/api/invocations/${run}`;
  const { body, text } = await bert.get(path);
  const { steps } = body;
  expect(text).not.toContain(dataset);
  expect(await statusOf(`/api/datasets/${dataset}/display`)).toBe(403);
  expect(await statusOf(`${path}/request`)).toBe(403);
  expect((await bert.delete(path)).status).toBe(403);
  expect((await bert.put(`${path}/steps/${steps.at(-1)?.id}`, { action: true })).status).toBe(403);
  expect((await bert.put(`${path}/enable_link_access`)).status).toBe(404);
  expect((await anna.get(path)).body.state).toBe('ready');
});

it('a local-only account’s run stays closed to other accounts', async () => {
  const { run } = await createRuns();
  const link = await share(run);
  await bert.get(link);
  const spy = vi.spyOn(api.core.placement, 'isLocalOnly').mockImplementation((account) => account === anna.account);
  onTestFinished(() => spy.mockRestore());
  expect([await statusOf(`/api/invocations/${run}`), await statusOf(link)]).toEqual([404, 404]);
});

it('a reader gets the version that ran, but no other that was replaced before the sharing', async () => {
  const { workflow, run } = await createRuns();
  for (const name of ['second', 'third']) await anna.put(`/api/workflows/${workflow}`, { name });
  await bert.get(await share(run));
  const { workflow_id: version } = (await bert.get(`/api/invocations/${run}`)).body;
  expect((await bert.get(`/api/workflows/${version}?instance=true`)).body).toMatchObject({ id: workflow, version: 0 });
  expect((await bert.get(`/api/workflows/${workflow}/versions`)).body).toMatchObject([{ version: 0 }, { version: 2 }]);
});

it.each(['histories', 'workflows'] as const)(
  'withdrawing one of the %s ends its runs’ links for good',
  async (kind) => {
    const { history, workflow, run } = await createRuns();
    const path = `/api/${kind}/${kind === 'histories' ? history : workflow}`;
    const withdrawals = [
      [() => anna.put(`${path}/disable_link_access`), () => anna.put(`${path}/enable_link_access`)],
      [
        () => anna.delete(path),
        () => (kind === 'histories' ? anna.put(path, { deleted: false }) : anna.post(`${path}/undelete`)),
      ],
      [() => anna.put(`${path}/slug`, { new_slug: 'changed' })],
    ];
    for (const changes of withdrawals) {
      const link = await share(run);
      await bert.get(link);
      expect(await statusOf(`/api/invocations/${run}`)).toBe(200);
      for (const change of changes) {
        expect((await change()).status).toBeLessThan(300);
        expect([await statusOf(`/api/invocations/${run}`), await statusOf(link)]).toEqual([404, 404]);
      }
      expect(await share(run)).not.toBe(link);
      expect(await statusOf(`/api/invocations/${run}`)).toBe(404);
    }
  },
);

it('sharing a run revives no link that was withdrawn, and survives saving an unchanged slug', async () => {
  const { history, workflow, run } = await createRuns();
  await anna.put(`/api/histories/${history}/enable_link_access`);
  const old = `/u/anna/h/${(await anna.get(`/api/histories/${history}`)).body.slug}`;
  expect(await statusOf(old)).toBe(302);
  await anna.put(`/api/histories/${history}/disable_link_access`);
  const link = await share(run);
  expect([await statusOf(old), await statusOf(`/api/histories/${history}/contents`)]).toEqual([404, 403]);
  const { slug } = (await anna.get(`/api/workflows/${workflow}`)).body;
  await anna.put(`/api/workflows/${workflow}/slug`, { new_slug: slug });
  expect(await statusOf(link)).toBe(302);
  expect(redactSecrets(link)).not.toContain(link.split('/').at(-1));
});

it('a reader gets a subworkflow’s value of unknown origin only if the outer run shows it', () => {
  const withValues = (...values: string[]) =>
    ({ inputs: { ...values.map((value) => ({ kind: 'value', value })) } }) as unknown as InvocationRecord;
  const inner = { ...withValues('typed', 'read from a file'), parent: { invocation: 'outer', step: 1 } };
  expect(toSharedInvocation(inner, () => true, withValues('typed')).inputs).toEqual(withValues('typed', '').inputs);
});

it('scripts are told that runs can be exported, and can also download a BioCompute object directly', async () => {
  const { run } = await createRuns();
  expect((await anna.get('/api/configuration')).body).toMatchObject({ enable_celery_tasks: true });
  const { body } = await anna.get(`/api/invocations/${run}/biocompute/download`);
  expect(body).toEqual((await anna.get(`/api/invocations/${run}/biocompute`)).body);
});
