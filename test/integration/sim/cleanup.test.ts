/** Clean-up rules on simulated nodes. The random runs combine them with other features (incidents/cleanup.ts). */
import { describe, expect, it, onTestFinished } from 'vitest';
import { buildEmailUnverifiedDraft } from '../../../node/accounts/admission/admission.js';
import type { MailMessage } from '../../../node/accounts/mail/mail.js';
import type { CleanupDryRun, CleanupStatus } from '../../../node/commands/cleanup.js';
import { DAY_MS } from '../../../protocol/deletion/decision.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { getFirstHistoryId, SimScenarioDriver } from '../../sim/mutations/scenario.js';
import { submitTool } from '../../sim/requests.js';
import { HISTORY_USE_TASK } from '../../sim/task-faults.js';
import { SimHttpServers } from '../../sim/web.js';
import { SimCluster } from '../../sim/world.js';
import { createTimedSimApiClient } from '../../support/scene-api.js';

const MINUTE_MS = 60_000;
const RULES = { purgeDeleted: '2min', expireUnused: '4min', notice: '2min', force: true };

async function setUp(nodes: number) {
  const world = await SimCluster.create({ seed: 'clean-up', nodes });
  onTestFinished(() => world.end());
  const scene = new SimScenarioDriver(world, new SimHttpServers(world));
  await world.found();
  const home = scene.node('Uppsala');
  const ada = await scene.user('ada', home);
  const account = ada.account as string;
  const [history, dataset] = [getFirstHistoryId(ada), await scene.dataset(ada, 'twelve byte\n')];
  const client = await createTimedSimApiClient(scene, ada);
  const serving = () => world.nodes.find((node) => node.isHomeOf(account)) ?? home;
  const call = async (method: string, path: string, body?: object, at = serving()) => {
    const response = await client(at, method, path, body);
    expect(response.status, JSON.stringify(response.body)).toBeLessThan(300);
    return response.body;
  };
  const view = () => world.until(serving().parts.log.view(account));
  const notices = async () => (await call('GET', '/api/notifications')) as unknown as { id: string; source: string }[];
  return {
    ...{ world, scene, home, ada, account, history, dataset, call, view, notices, client },
    command: <T>(name: string, args = {}) => world.until(home.command(`cleanup-${name}`, args)) as Promise<T>,
    pass: (minutes: number) => world.pass(minutes * MINUTE_MS),
    setDeleted: (deleted: boolean, at = serving()) =>
      call('PUT', `/api/histories/${history}/contents/${dataset}`, { deleted }, at),
    async see() {
      const ids = (await notices()).map(({ id }) => id);
      await call('PUT', '/api/notifications', { notification_ids: ids, changes: { seen: true } });
    },
    /** Reads the log, because a request would count as use. */
    async stateOf(id: string) {
      const now = await view();
      const { purged, deleted } = now.get('history', id) ?? now.get('dataset', id) ?? {};
      return purged ? 'purged' : deleted ? 'deleted' : 'kept';
    },
  };
}

describe('purge-deleted', () => {
  it('counts from when it is switched on, is not restarted by the same command, and is audited', async () => {
    const { world, home, account, dataset, command, pass, setDeleted, stateOf } = await setUp(1);
    await setDeleted(true);
    await pass(3);
    await command('set', RULES);
    await pass(1.9);
    await command('set', RULES);
    expect(await stateOf(dataset)).toBe('deleted');
    await pass(0.5);
    expect(await stateOf(dataset)).toBe('purged');
    expect(await world.until(home.services.core.audit.find({ limit: 9, types: ['cleanup'] }))).toMatchObject([
      { action: 'purge-deleted', owner: account, details: { datasets: [dataset] } },
    ]);
  });

  it('goes on after an outage and a move, and starts again after a restore', async () => {
    const { world, scene, home, ada, dataset, command, pass, setDeleted, stateOf } = await setUp(2);
    await command('set', { purgeDeleted: '10min', force: true });
    await setDeleted(true);
    await pass(9);
    scene.putBack(home, home.backUp());
    home.rejoin();
    await scene.restart(home);
    await pass(6);
    for (const machine of world.machines) machine.kill();
    await world.pass(20 * DAY_MS);
    for (const machine of [world.coordinator, ...world.nodes]) await scene.restart(machine);
    await pass(1);
    await scene.rehome(ada, scene.node('Freiburg'));
    await pass(2.5);
    expect(await stateOf(dataset)).toBe('deleted');
    await pass(4);
    expect(await stateOf(dataset)).toBe('purged');
  });

  it('waits for members that are cut off, where the owner restores the dataset at a temporary home', async () => {
    const { world, scene, home, dataset, command, pass, setDeleted, stateOf } = await setUp(3);
    await command('set', RULES);
    await setDeleted(true);
    await pass(0.3);
    const mends = world.nodes.slice(1).map((node) => scene.cutOff(node, [home, world.coordinator]));
    await pass(1);
    await setDeleted(false, scene.node('Lyon'));
    await pass(3);
    expect(await stateOf(dataset)).toBe('deleted');
    expect((await command<CleanupStatus>('show')).warnings.join()).toContain('Lyon');
    for (const mend of mends) mend();
    await pass(3);
    expect(await stateOf(dataset)).toBe('kept');
  });

  it('counts no time while nobody can sign the user in', async () => {
    const { world, scene, home, ada, account, dataset, command, pass, setDeleted, stateOf } = await setUp(2);
    await setDeleted(true);
    const payload = { id: account, state: 'active', source: 'ldap', subject: '', handle: '', granted: [] };
    await world.until(home.services.core.institutions.append(() => [{ type: 'vouched_user.saved', payload }]));
    await scene.rehome(ada, scene.node('Freiburg'));
    await command('set', RULES);
    await pass(0.3);
    await world.until(home.stop());
    await pass(3);
    await scene.restart(home);
    await pass(1);
    expect(await stateOf(dataset)).toBe('deleted');
    await pass(2);
    expect(await stateOf(dataset)).toBe('purged');
  });

  it("is suspended by a standalone node's restore, and does not reach the institution that the node joins", async () => {
    const { world, scene, dataset, command, pass, setDeleted, stateOf } = await setUp(1);
    await setDeleted(true);
    const lab = world.addNode({ institution: 'Uppsala' });
    const set = () => world.until(lab.command('cleanup-set', { purgeDeleted: '5s', force: true }));
    await scene.restart(lab);
    await set();
    scene.putBack(lab, lab.backUp());
    lab.rejoin();
    await scene.restart(lab);
    expect(await world.until(lab.command('cleanup-show'))).toMatchObject({ rules: [{ isSuspended: true }] });
    expect(await set()).toMatchObject({ rules: [{ isSuspended: false }] });
    await command('set', { purgeDeleted: '90' });
    await world.until(world.join(lab));
    await pass(0.5);
    expect(await command('show')).toMatchObject({ rules: [{ days: 90, isSuspended: false }] });
    await pass(0.5);
    expect(await stateOf(dataset)).toBe('deleted');
  });

  it('spares what a page, chart, collection, library or paused run needs, as the API stores them', async () => {
    const { world, scene, home, ada, account, history, dataset, call, command, pass, setDeleted, stateOf } =
      await setUp(1);
    await world.until(home.ask(({ accounts }) => accounts.grantAdmin(account)));
    const post = (path: string, body: object) => call('POST', `/api/${path}`, body);
    const page = (format: string, content: string) =>
      post('pages', { title: format, slug: format, content_format: format, content });
    const { id: other } = await post('histories', { name: 'other' });
    const steps = { wait: { type: 'pause', in: { input: 'reads' } } };
    const workflow = await post('workflows', {
      workflow: { class: 'GalaxyWorkflow', name: 'w', inputs: { reads: 'data' }, steps },
    });
    const list = { history_id: other, collection_type: 'list', name: 'list', copy_elements: false };
    const referrers: ((id: string) => Promise<unknown>)[] = [
      (id) => page('markdown', ['```galaxy', `history_dataset_display(history_dataset_id=${id})`, '```'].join('\n')),
      (id) => page('html', `<div class="embedded-item" id="HistoryDatasetAssociation-${id}"></div>`),
      (id) => post('visualizations', { title: 'chart', type: 'chart', config: { dataset_id: id } }),
      (id) => post('dataset_collections', { ...list, element_identifiers: [{ src: 'hda', id, name: 'a' }] }),
      (id) =>
        post(`workflows/${workflow.id}/invocations`, {
          history_id: other,
          no_add_to_history: true,
          inputs: { 0: { src: 'hda', id } },
        }),
    ];
    const spared: string[] = [];
    for (const refer of referrers) {
      const id = await scene.dataset(ada, `${spared.length}\n`);
      await refer(id);
      await call('PUT', `/api/histories/${history}/contents/${id}`, { deleted: true });
      spared.push(id);
    }
    const library = await post('libraries', { name: 'library' });
    const copy = await post(`folders/${library.root_folder_id}/contents`, { from_hda_id: dataset });
    await call('DELETE', `/api/libraries/datasets/${copy.id}`);
    await setDeleted(true);
    await call('DELETE', `/api/histories/${history}`);
    await command('set', RULES);
    await pass(3);
    expect(await stateOf(dataset)).toBe('purged');
    for (const [index, id] of [...spared, history].entries())
      expect(await stateOf(id), `item ${index}`).toBe('deleted');
    await call('DELETE', `/api/libraries/datasets/${copy.id}?undelete=true`);
    expect(await call('GET', `/api/libraries/datasets/${copy.id}`)).toMatchObject({ deleted: false, state: 'ok' });
  });

  it('spares a user who was exempt before her node joined, also after the rules were off', async () => {
    const { world, scene, command, pass } = await setUp(1);
    const lab = world.addNode({ institution: 'Uppsala' });
    await scene.restart(lab);
    const { accounts } = lab.services.core;
    const { histories } = lab.services.domain;
    await world.until(accounts.signUp({ email: 'bea@example.org', username: 'bea', password: 'a long password' }));
    const account = (await world.until(accounts.byLogin('bea')))?.account as string;
    const { id: history } = await world.until(histories.current(account));
    await world.until(
      lab.parts.log.append(account, () => [{ type: 'history.updated', payload: { id: history, deleted: true } }]),
    );
    await world.until(lab.command('cleanup-set', { user: 'bea', purgeDeleted: '36500' }));
    await world.until(world.join(lab));
    await pass(0.5);
    await command('set', { user: 'ada', purgeDeleted: '90' });
    expect((await command<CleanupStatus>('off')).warnings[0]).toContain('(90 days) was removed');
    await world.until(lab.command('cleanup-set', RULES));
    const isPurged = async () => (await world.until(lab.parts.log.view(account))).get('history', history)?.purged;
    await pass(3);
    expect(await isPurged()).toBe(false);
    await command('off', { user: 'bea' });
    await pass(3);
    expect(await isPurged()).toBe(true);
  });

  it('purges a large history in batches, and stops when its owner restores it', async () => {
    const { home, account, history, dataset, call, command, pass, view, stateOf } = await setUp(1);
    for (let count = 0; count < 160; count++)
      await call('POST', `/api/histories/${history}/contents`, { source: 'hda', content: dataset });
    await call('DELETE', `/api/histories/${history}`);
    await command('set', RULES);
    const stop = home.parts.log.onApplied(({ entries }) => {
      if (entries.some(({ type }) => type === 'cleanup.applied'))
        void home.services.domain.histories.undelete(account, history);
    });
    await pass(3);
    stop();
    expect([...(await view()).list('dataset')].filter(({ purged }) => purged)).toHaveLength(50);
    await call('DELETE', `/api/histories/${history}`);
    await pass(2.4);
    expect(await stateOf(history)).toBe('purged');
    expect((await view()).usage().bytes).toBe(0);
  });
});

describe('expire-unused', () => {
  it('starts a notice only when the mail server has accepted it, and its link restores the history', async () => {
    const { world, home, history, call, command, pass, stateOf } = await setUp(1);
    const { mail } = home.services.domain;
    await world.until(mail.use({ carry: () => Promise.reject(new Error('the mail server is down')) }));
    await command('set', RULES);
    await pass(6);
    const letters: MailMessage[] = [];
    await world.until(mail.use({ carry: async (letter) => (letters.push(letter) ? 'accepted' : 'refused') }));
    await pass(1.9);
    expect(await stateOf(history)).toBe('kept');
    const [notice] = (await call('GET', '/api/cleanup/notices')) as unknown as { seconds_left: number }[];
    expect(notice?.seconds_left).toSatisfy((seconds) => seconds >= 5 && seconds < 20);
    await pass(0.6);
    expect(await stateOf(history)).toBe('deleted');
    expect(letters).toHaveLength(1);
    await call('GET', /\/cleanup\S+/.exec(letters[0]?.text ?? '')?.[0] ?? '');
    await pass(3);
    expect(await stateOf(history)).toBe('kept');
  });

  it('does not rely on mail to an address that awaits confirmation', async () => {
    const { world, home, account, history, command, pass, stateOf } = await setUp(1);
    await world.until(home.services.domain.mail.use({ carry: async () => 'accepted' }));
    await world.until(home.parts.log.append(account, () => [buildEmailUnverifiedDraft(account, true)]));
    await command('set', RULES);
    await pass(6);
    expect(await stateOf(history)).toBe('kept');
  });

  it('takes a download, a copy and a job input as use, but not a list or a rejected request', async () => {
    const { scene, home, history, dataset, call, command, pass, see, stateOf } = await setUp(1);
    const stranger = await createTimedSimApiClient(scene, await scene.user('bea', home));
    const { id: other } = await call('POST', '/api/histories', { name: 'other' });
    await call('PUT', `/api/datasets/${dataset}`, { datatype: 'wig' });
    const viewer = { dataset_id: dataset, app_name: 'igv_wig', link_name: 'local_default' };
    const { resource } = await call('POST', '/api/display_applications/create_link', viewer);
    const viewed = new URL(String(new URL(String(resource)).searchParams.get('file'))).pathname;
    await command('set', RULES);
    const inputs = { input1: { src: 'hda', id: dataset } };
    for (const use of [
      async () => expect((await stranger(home, 'GET', viewed)).status).toBe(200),
      () => call('GET', `/api/drs_download/hda-${dataset}`),
      () => call('GET', `/api/datasets/${dataset}/display?to_ext=txt`),
      () => call('POST', `/api/histories/${other}/contents`, { source: 'hda', content: dataset }),
      () => call('POST', '/api/tools', { tool_id: 'cat1', history_id: other, inputs }),
      async () => {
        await call('GET', '/api/histories');
        await stranger(home, 'GET', `/api/histories?ignored=${history}`);
        expect((await stranger(home, 'GET', `/api/histories/${history}`)).status).toBeGreaterThanOrEqual(400);
      },
    ]) {
      await call('GET', `/api/histories/${other}`);
      await pass(2.5);
      await see();
      await pass(1);
      expect(await stateOf(history)).toBe('kept');
      await use();
    }
    await pass(1.5);
    expect(await stateOf(history)).toBe('deleted');
  });

  it.each(['Uppsala', 'Freiburg'])("takes another user's opening, download and job at %s as use", async (name) => {
    const { world, scene, home, history, dataset, command, pass, see, stateOf } = await setUp(2);
    const node = scene.node(name);
    const grace = await scene.user('grace', node);
    await world.until(node.ask(({ accounts }) => accounts.grantAdmin(grace.account as string)));
    const client = await createTimedSimApiClient(scene, grace);
    await command('set', RULES);
    const inputs = { input1: { src: 'hda', id: dataset } };
    for (const use of [
      () => client(node, 'GET', `/api/histories/${history}/contents`),
      () => client(node, 'POST', '/api/tools', { tool_id: 'cat1', history_id: getFirstHistoryId(grace), inputs }),
      () => {
        home.isFull = true;
        return client(node, 'GET', `/api/datasets/${dataset}/display?to_ext=txt`);
      },
    ]) {
      await pass(2.5);
      await see();
      await pass(1);
      expect((await use()).status).toBe(200);
      await pass(0.1);
      home.isFull = false;
    }
    await pass(3);
    expect(await stateOf(history)).toBe('kept');
    await see();
    await pass(2.5);
    expect(await stateOf(history)).toBe('deleted');
  });

  it('reports that recording a use keeps failing, and then records it', async () => {
    const { home, history, call, command, pass, see, stateOf } = await setUp(1);
    await command('set', RULES);
    await pass(2.5);
    await see();
    home.tasks.failsUntilReported.add(HISTORY_USE_TASK);
    await call('GET', `/api/histories/${history}`);
    await pass(10);
    expect([...home.tasks.resumed]).toEqual([HISTORY_USE_TASK]);
    expect(await stateOf(history)).toBe('kept');
  });

  it('remembers a use while the disk is full, and withdraws its notices when it is switched off', async () => {
    const { home, history, call, command, pass, see, notices, stateOf } = await setUp(1);
    await command('set', RULES);
    await pass(2.5);
    await see();
    await pass(1);
    home.isFull = true;
    await call('GET', `/api/histories/${history}`);
    await pass(0.1);
    home.isFull = false;
    await pass(4);
    expect([await stateOf(history), (await notices()).length]).toEqual(['kept', 1]);
    await command('off');
    await pass(0.1);
    expect(await notices()).toEqual([]);
  });
});

describe('an expired history', () => {
  async function setUpExpired() {
    const all = await setUp(1);
    const { call, command, pass, see, stateOf, history } = all;
    const { id: other } = await call('POST', '/api/histories', { name: 'other' });
    await call('PUT', `/api/histories/${other}/publish`, {});
    await command('set', { purgeDeleted: '30s', expireUnused: '20s', notice: '10s', force: true });
    const expire = async () => {
      await pass(0.25);
      await see();
      await pass(0.25);
      expect(await stateOf(history)).toBe('deleted');
    };
    await expire();
    const countRestored = async () => (await all.notices()).filter(({ source }) => source === 'galaxy_restored').length;
    return { ...all, other, expire, countRestored };
  }

  it('is restored by each kind of use, and its owner gets a notification and an e-mail', async () => {
    const { world, home, account, history, other, dataset, call, command, view, expire, stateOf, countRestored } =
      await setUpExpired();
    const subjects: string[] = [];
    await world.until(
      home.services.domain.mail.use({
        carry: async ({ subject }) => (subjects.push(subject) ? 'accepted' : 'refused'),
      }),
    );
    // A history does not expire while a job runs in it, and a simulated job's duration is otherwise random.
    home.runMs = 1000;
    const inputs = { input1: { src: 'hda', id: dataset } };
    const uses = [
      async () => expect(await call('GET', `/api/histories/${history}`)).toMatchObject({ deleted: false }),
      () => call('GET', `/api/datasets/${dataset}/display?to_ext=txt`),
      () => call('PUT', `/api/histories/${history}/contents/${dataset}`, { name: 'renamed' }),
      () => call('POST', '/api/tools', { tool_id: 'cat1', history_id: other, inputs }),
      () => call('POST', '/api/tools', { tool_id: 'cat1', history_id: history, inputs }),
      // The routes that read a multipart form learn the history only when they ask for it.
      async () => world.until(home.services.domain.histories.target(await view(), history)),
    ];
    for (const [index, use] of uses.entries()) {
      await use();
      expect([await stateOf(history), await countRestored()], `use ${index}`).toEqual(['kept', index + 1]);
      await world.pass(3000);
      await expire();
    }
    expect(subjects.filter((subject) => subject.includes('restored'))).toHaveLength(uses.length);
    await command('off', { rule: 'expire-unused' });
    await world.pass(3000);
    expect((await view()).get('cleanupClock', account)?.reading.tracksUse).toBe(false);
    await call('GET', `/api/histories/${history}/contents`);
    expect(await stateOf(history)).toBe('kept');
  });

  it('is restored by a job whose request did not name it', async () => {
    const { world, home, account, history, other, dataset, pass, stateOf, countRestored } = await setUpExpired();
    await world.until(
      home.ask(() => submitTool(home, account, { history: other as string, tool: 'cat1', input: dataset })),
    );
    await pass(0.1);
    expect([await stateOf(history), await countRestored()]).toEqual(['kept', 1]);
  });

  it('is restored after a download from a full disk, and not purged meanwhile', async () => {
    const { home, history, dataset, call, pass, stateOf } = await setUpExpired();
    home.isFull = true;
    await call('GET', `/api/datasets/${dataset}/display?to_ext=txt`);
    await pass(1);
    home.isFull = false;
    await pass(1.5);
    expect(await stateOf(history)).toBe('kept');
  });

  it("is purged despite lists and an administrator's reads", async () => {
    const { world, scene, home, history, dataset, call, pass, stateOf } = await setUpExpired();
    const grace = await scene.user('grace', home);
    await world.until(home.ask(({ accounts }) => accounts.grantAdmin(grace.account as string)));
    const admin = await createTimedSimApiClient(scene, grace);
    expect((await admin(home, 'GET', `/api/datasets/${dataset}/display?to_ext=txt`)).status).toBe(200);
    for (const list of [`histories?deleted=true&q=name-contains&qv=${history}`, 'histories/deleted', 'datasets'])
      await call('GET', `/api/${list}`);
    await pass(0.6);
    expect(await stateOf(history)).toBe('purged');
  });

  it.each(['DELETE', 'PUT'])('stays deleted once its owner has deleted it with %s', async (method) => {
    const { history, dataset, call, pass, stateOf, countRestored } = await setUpExpired();
    await call(method, `/api/histories/${history}`, method === 'PUT' ? { deleted: true } : undefined);
    await call('GET', `/api/histories/${history}`);
    await call('GET', `/api/datasets/${dataset}/display?to_ext=txt`);
    expect([await stateOf(history), await countRestored()]).toEqual(['deleted', 0]);
    await pass(0.6);
    expect(await stateOf(history)).toBe('purged');
  });

  it('gets a whole period again after an older release has started on the folder', async () => {
    const { world, scene, home, history, pass, stateOf } = await setUpExpired();
    await pass(0.25);
    await world.until(home.stop());
    DataFolder.open(home.folder, 'node').countStart();
    await scene.restart(home);
    await pass(0.3);
    expect(await stateOf(history)).toBe('deleted');
    await pass(0.4);
    expect(await stateOf(history)).toBe('purged');
  });
});

it("a deleted collection's hidden datasets are only counted, and a purged history has no collection", async () => {
  const { history, dataset, call, command, pass, stateOf } = await setUp(1);
  const element_identifiers = [{ src: 'hda', id: dataset, name: 'a' }];
  const list = {
    history_id: history,
    collection_type: 'list',
    name: 'list',
    copy_elements: false,
    element_identifiers,
  };
  const create = () => call('POST', '/api/dataset_collections', { ...list, hide_source_items: true });
  const count = async () => (await command<CleanupDryRun>('dry-run')).hiddenElements;
  await command('set', { purgeDeleted: '30s', force: true });
  const lists = [await create(), await create()];
  for (const [datasets, { id }] of lists.entries()) {
    await call('DELETE', `/api/histories/${history}/contents/dataset_collections/${id}`);
    expect(await count()).toEqual({ datasets, bytes: 12 * datasets });
  }
  await pass(1);
  expect(await stateOf(dataset)).toBe('kept');
  await create();
  await call('DELETE', `/api/histories/${history}`);
  await pass(1);
  expect([await stateOf(dataset), await call('GET', '/api/datasets?q=deleted&qv=false')]).toEqual(['purged', []]);
});

it('a dry run counts a file only if nothing else needs it, and changes nothing', async () => {
  const { world, scene, home, account, dataset, command, setDeleted } = await setUp(1);
  await setDeleted(true);
  const before = await world.until(home.parts.log.vector(account));
  const run = () => command<CleanupDryRun>('dry-run', { purgeDeleted: '30' });
  expect(await run()).toMatchObject({
    items: [{ id: dataset, bytes: 12, remainingDays: 30 }],
    totals: { 'purge-deleted': { datasets: 1, freedBytes: 12, idleBytes: 0 } },
  });
  await scene.dataset(await scene.user('bea', home), 'twelve byte\n');
  expect((await run()).totals['purge-deleted']).toMatchObject({ datasets: 1, freedBytes: 0 });
  expect(await world.until(home.parts.log.vector(account))).toEqual(before);
  expect(await command('show')).toEqual({ rules: [], warnings: [] });
  for (const [args, code] of [
    [{}, 'no-rule'],
    [{ purgeDeleted: '6m' }, 'bad-period'],
    [{ purgeDeleted: '0' }, 'bad-period'],
    [{ purgeDeleted: '1h' }, 'too-short'],
    [{ expireUnused: '7', notice: '7' }, 'bad-notice'],
  ] as const)
    await expect(command('set', args)).rejects.toMatchObject({ code: `cleanup/${code}` });
});
