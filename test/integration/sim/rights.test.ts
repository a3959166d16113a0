/** Tests that roles, groups and quotas apply on any node, and that only the user's institution defines them. */

import { expect, it } from 'vitest';
import type { NodeCore } from '../../../node/app/core.js';
import type { MemberNetworkClient } from '../../../node/app/member.js';
import { getInstitutionRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { runSimScenario, type SimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';

const MB = 2 ** 20;
const GB = 2 ** 30;
const UPPSALA = getInstitutionRoleGroupQuotaLogId('Uppsala');
const SIBLINGS = { Lyon: { institution: 'Uppsala' } };

const play = (script: SimScenario['play'], setups: SimScenario['setups'] = {}) =>
  runSimScenario({ nodes: 5, hasWeb: true, setups, play: script });

const at = <T>(scene: SimScenarioDriver, node: NodeMachine, work: (core: NodeCore) => Promise<T>) =>
  scene.world.until(node.ask(() => work(node.services.core)));

const quota = (name: string, amount: number, more: object) => ({
  name,
  amount,
  description: '',
  operation: '=' as const,
  defaultFor: null,
  users: [],
  groups: [],
  ...more,
});
const role = (name: string, users: string[]) => ({ name, description: '', type: 'admin', users });

async function person(scene: SimScenarioDriver, name: string, node: NodeMachine) {
  const user = await scene.user(name, node);
  const id = user.account as string;
  const key = await at(scene, node, ({ accounts }) => accounts.keys.create(id));
  const call = (method: string, path: string, more: { body?: object; at?: NodeMachine } = {}) =>
    scene.world.until((scene.web as NonNullable<SimScenarioDriver['web']>).call(method, path, { key, ...more }));
  return {
    user,
    id,
    call,
    quota: async (more = {}) =>
      ((await call('GET', '/api/users/current', more)).body as { quota_bytes: number }).quota_bytes,
    read: async (dataset: string, more = {}) => (await call('GET', `/api/datasets/${dataset}`, more)).status,
  };
}

/**
 * Creates a group at Uppsala with a role and a 1 GB quota, and a dataset that requires the role. The default quota is 1
 * MB.
 */
async function lab(scene: SimScenarioDriver, colleagueAt = 'Uppsala') {
  const uppsala = scene.node('Uppsala');
  const ada = await person(scene, 'ada', uppsala);
  const ben = await person(scene, 'ben', scene.node(colleagueAt));
  for (const node of scene.world.nodes.filter(({ name, institution }) => name === institution)) {
    await at(scene, node, ({ accounts }) => accounts.quotas.create(quota('all', MB, { defaultFor: 'registered' })));
  }
  const group = await at(scene, uppsala, async ({ accounts }) => {
    const created = await accounts.roles.createGroup(
      { name: 'lab', users: [ada.id, ben.id], roles: [] },
      { ownRole: true },
    );
    await accounts.quotas.create(quota('lab', GB, { groups: [created.id] }));
    return created;
  });
  await scene.world.pass(10_000);
  const dataset = await scene.dataset(ben.user);
  const body = { action: 'set_permissions', access: group.roles };
  expect(await ben.call('PUT', `/api/datasets/${dataset}/permissions`, { body })).toMatchObject({ status: 200 });
  await scene.until('Uppsala is safe', () => uppsala.isAllSafe);
  const setMembers = (node: NodeMachine, users: string[]) =>
    at(scene, node, ({ accounts }) => accounts.roles.changeGroup(group.id, { users }));
  return { uppsala, ada, ben, group, dataset, setMembers };
}

/** Stores rows as 0.2.0 does, and restarts the node so that it imports them. */
async function importRows(
  scene: SimScenarioDriver,
  node: NodeMachine,
  rows: [ns: string, fields: object][],
): Promise<void> {
  await at(scene, node, ({ store, ids }) =>
    store.commit(
      rows.map(([ns, fields]) => {
        const id = ids.next();
        return { ns, key: id, value: JSON.stringify({ ...fields, id, deleted: false }) };
      }),
    ),
  );
  await scene.restart(node);
  await scene.world.pass(20_000);
}

async function holdersOfLog(scene: SimScenarioDriver): Promise<NodeMachine[]> {
  const holders = [];
  for (const node of scene.world.nodes) {
    if (Object.keys(await at(scene, node, ({ log }) => log.vector(UPPSALA))).length > 0) holders.push(node);
  }
  return holders;
}

async function nodeWithoutLog(scene: SimScenarioDriver): Promise<NodeMachine> {
  const holders = await holdersOfLog(scene);
  return scene.world.nodes.find((node) => !holders.includes(node)) as NodeMachine;
}

it.each(['runs', 'is down'])(
  "a host applies a user's permissions, and their removal within 10 s, while the coordinator %s",
  (state) =>
    play(async (scene) => {
      const { uppsala, ada, ben, group, dataset } = await lab(scene);
      const host = await nodeWithoutLog(scene);
      await scene.rehome(ada.user, host);
      expect(host.parts.accounts.quotas.limitOf(ada.id)).toBe(GB);
      expect(host.services.core.institutions.nameOf(ada.id)).toBe('Uppsala');
      expect(await ada.read(dataset)).toBe(200);
      expect((await ada.call('GET', '/api/roles')).body).toContainEqual(
        expect.objectContaining({ id: group.roles[0] }),
      );

      if (state === 'is down') scene.world.coordinator.kill();
      await at(scene, uppsala, ({ accounts }) => accounts.admins.grant(ben.id));
      const removal = await ben.call('PUT', `/api/groups/${group.id}`, { at: uppsala, body: { user_ids: [ben.id] } });
      expect(removal).toMatchObject({ status: 200 });
      await scene.world.pass(10_000);
      expect([await ada.read(dataset, { at: host }), await ada.quota({ at: host })]).toEqual([403, MB]);
      if (state === 'is down') await scene.restart(scene.world.coordinator);
    }),
);

it.each(['drained', 'lost', 'revoked'])("roles and quotas outlive the institution's last node when it is %s", (end) =>
  play(async (scene) => {
    const { uppsala, ada, ben, dataset } = await lab(scene);
    if (end === 'revoked') await scene.revoke(uppsala);
    if (end === 'drained') await scene.drain(uppsala);
    else scene.lose(uppsala);
    for (const { user } of [ada, ben]) await scene.world.until(user.comeBack());
    expect([await ada.read(dataset), await ada.quota()]).toEqual([200, GB]);
  }),
);

it.each([
  ['a host', 'Freiburg', 503],
  ['a node of the same institution', 'Lyon', 200],
  ['the host of an institution that has left', 'Porto', 200],
])('after an hour without any holder, %s (%s) returns %i for roles and libraries', (_who, name, status) =>
  play(
    async (scene) => {
      const { uppsala, ada, ben, dataset } = await lab(scene, name === 'Lyon' ? name : 'Uppsala');
      await at(scene, scene.homeOf(ben.user) as NodeMachine, ({ accounts }) => accounts.grantAdmin(ben.id));
      const library = (await ben.call('POST', '/api/libraries', { body: { name: 'Open' } })).body as { id: string };
      const there = { at: scene.node(name) };
      const statuses = async () => [
        await ada.read(dataset, there),
        (await ada.call('GET', `/api/libraries/${library.id}`, there)).status,
      ];
      for (const { user } of [ada, ben]) if (scene.homeOf(user) !== there.at) await scene.rehome(user, there.at);
      if (name === 'Porto') await scene.drain(uppsala);
      await scene.world.pass(30_000);
      const others = [scene.world.coordinator, ...scene.world.nodes.filter((node) => node !== there.at)];
      for (const machine of others) machine.kill();
      expect(await statuses()).toEqual([200, 200]);
      await scene.world.pass(58 * 60_000);
      expect(await statuses()).toEqual([200, 200]);
      await scene.world.pass(3 * 60_000);
      expect(await statuses()).toEqual([status, status]);
      expect([await ben.read(dataset, there), await ada.quota(there)]).toEqual([200, GB]);
      for (const machine of others) await scene.restart(machine);
      await scene.world.pass(60_000);
      expect(await ada.read(dataset)).toBe(200);
    },
    name === 'Lyon' ? SIBLINGS : {},
  ),
);

it('a host replaces the lost copies of the log of an institution that has left', () =>
  play(async (scene) => {
    const { uppsala, ada, ben } = await lab(scene);
    const [, ...partners] = await holdersOfLog(scene);
    const host = await nodeWithoutLog(scene);
    for (const { user } of [ada, ben]) await scene.rehome(user, host);
    await scene.drain(uppsala);
    for (const partner of partners) scene.lose(partner);
    await scene.world.pass(120_000);
    expect((await holdersOfLog(scene)).length).toBe(2);
    await scene.until('the host is safe', () => host.isAllSafe);
  }));

it('another institution gains nothing by reusing the id or the name of a role', () =>
  play(async (scene) => {
    const { uppsala, ada, ben, group, dataset, setMembers } = await lab(scene);
    const freiburg = scene.node('Freiburg');
    const eve = await person(scene, 'eve', freiburg);
    const payload = { id: group.roles[0] as string, isNew: true, name: 'lab', users: { [eve.id]: 0 } };
    const drafts = () => [{ type: 'institution_role.saved', payload }];
    await at(scene, freiburg, ({ institutions }) => institutions.append(drafts));
    await expect(at(scene, freiburg, ({ log }) => log.append(UPPSALA, drafts))).rejects.toMatchObject({
      code: 'log/not-home',
    });
    await at(scene, freiburg, ({ accounts }) => accounts.quotas.create(quota('more', 9 * GB, { users: [ada.id] })));
    await scene.rehome(ada.user, freiburg);
    expect([await eve.read(dataset), await ada.quota()]).toEqual([403, GB]);
    await scene.rehome(eve.user, uppsala);
    expect(await eve.read(dataset)).toBe(403);
    expect(uppsala.parts.accounts.roles.namesOf(eve.id)).toEqual({ roles: [], groups: [] });

    // Uppsala may grant Eve access to its data, but Freiburg still sets her quota.
    await setMembers(uppsala, [ben.id, eve.id]);
    await scene.rehome(eve.user, scene.node('Porto'));
    expect([await eve.read(dataset), await eve.quota()]).toEqual([200, MB]);
  }));

it('concurrent edits at two nodes of an institution merge without restoring a removed member', () =>
  play(async (scene) => {
    const { uppsala, ada, ben, group, setMembers } = await lab(scene, 'Lyon');
    const lyon = scene.node('Lyon');
    const cleo = await person(scene, 'cleo', uppsala);
    await scene.world.pass(10_000);
    expect(await cleo.quota()).toBe(MB);
    const reconnect = scene.cutOff(lyon);
    await setMembers(uppsala, [ben.id]);
    await scene.world.pass(1000);
    await setMembers(lyon, [ada.id, ben.id, cleo.id]);
    expect(lyon.isAllSafe).toBe(false);
    reconnect();
    await scene.world.pass(30_000);
    expect([await ada.quota(), await ben.quota(), await cleo.quota()]).toEqual([MB, GB, GB]);
    for (const node of [uppsala, lyon])
      expect(node.parts.accounts.roles.group(group.id)?.users).toEqual([ben.id, cleo.id]);
  }, SIBLINGS));

it("the rows of two nodes of an institution are imported without widening anybody's rights", () =>
  play(async (scene) => {
    const [uppsala, lyon] = [scene.node('Uppsala'), scene.node('Lyon')];
    const [ada, cleo] = [await person(scene, 'ada', uppsala), await person(scene, 'cleo', lyon)];
    for (const [node, member, bytes] of [
      [uppsala, ada, MB],
      [lyon, cleo, GB],
    ] as const) {
      await importRows(scene, node, [
        ['role', role('gpu', [member.id])],
        ['quota', quota('all', bytes, { defaultFor: 'registered' })],
        ['quota', quota('extra', MB, { operation: '+', users: [ada.id] })],
      ]);
    }
    const defaultAt = (node: NodeMachine) => scene.world.until(node.command('default-quota', { amount: null }));
    expect([await defaultAt(uppsala), await defaultAt(lyon)]).toEqual([{ quotaBytes: MB }, { quotaBytes: GB }]);
    expect([await ada.quota(), await cleo.quota()]).toEqual([2 * MB, GB]);
    const matchesRule = (node: NodeMachine) =>
      [ada, cleo].map(({ id }) => node.parts.accounts.roles.namesOf(id).roles.includes('gpu'));
    expect([matchesRule(uppsala), matchesRule(lyon)]).toEqual([
      [true, false],
      [false, true],
    ]);
    expect(lyon.parts.accounts.roles.list({ deleted: false })).toHaveLength(2);

    await scene.world.until(uppsala.command('default-quota', { amount: '5MB' }));
    await scene.world.pass(10_000);
    expect(await defaultAt(lyon)).toEqual({ quotaBytes: 5 * MB });
    expect([await ada.quota(), await cleo.quota()]).toEqual([6 * MB, 5 * MB]);
  }, SIBLINGS));

it('an imported quota grant applies only on the importing node until an administrator assigns it', () =>
  play(async (scene) => {
    const [uppsala, lyon] = [scene.node('Uppsala'), scene.node('Lyon')];
    const ada = await person(scene, 'ada', uppsala);
    const herQuotas = async () => {
      const found = [];
      for (const node of [lyon, scene.node('Freiburg'), uppsala]) {
        await scene.rehome(ada.user, node);
        found.push(await ada.quota());
      }
      return found;
    };
    await importRows(scene, lyon, [
      ['quota', quota('all', MB, { defaultFor: 'registered' })],
      ['quota', quota('extra', GB, { operation: '+', users: [ada.id] })],
    ]);
    // Ada's own node has no quota yet, so Lyon's default applies everywhere, together with Lyon's extra grant.
    expect(await herQuotas()).toEqual([GB + MB, GB + MB, GB + MB]);
    await importRows(scene, uppsala, [['quota', quota('all', 2 * MB, { defaultFor: 'registered' })]]);
    expect(await herQuotas()).toEqual([GB + MB, 2 * MB, 2 * MB]);

    const { quotas } = uppsala.parts.accounts;
    const extra = quotas.list({ deleted: false }).find(({ name }) => name === 'extra');
    await at(scene, uppsala, () => quotas.change(extra?.id as string, { users: [ada.id] }));
    expect(await herQuotas()).toEqual([GB + 2 * MB, GB + 2 * MB, GB + 2 * MB]);
  }, SIBLINGS));

it('a standalone node keeps its roles and quotas when it joins a network', () =>
  play(async (scene) => {
    const { world } = scene;
    const late = world.addNode();
    await world.until(late.start());
    const { account, cohort } = await at(scene, late, async ({ accounts }) => {
      const { account } = await accounts.signUp({
        email: 'ida@example.org',
        username: 'ida',
        password: 'a long password',
      });
      await accounts.quotas.create(quota('all', MB, { defaultFor: 'registered' }));
      return { account, cohort: await accounts.roles.create(role('cohort', [account])) };
    });
    await scene.restart(late);
    await world.until(late.command('default-quota', { amount: '1GB' }));
    await world.until(world.join(late));
    await world.pass(10_000);
    await scene.restart(late);
    await scene.until('the new member is safe', () => late.isAllSafe);
    await scene.drain(late);
    for (const node of world.nodes) {
      await world.until(world.coordinator.running.rehome({ login: 'ida' }, node.key.peerId));
      await scene.until('ida has arrived', () => node.parts.homes.status(account).at === 'here');
      const { roles, quotas } = node.parts.accounts;
      expect([[...roles.of(account)], quotas.limitOf(account)]).toEqual([[cohort.id], GB]);
    }
  }));

it('a temporary home fetches the quota when it admits a user, and keeps it when the holders fail', () =>
  play(async (scene) => {
    const { world } = scene;
    const { uppsala, ada } = await lab(scene);
    const holders = await holdersOfLog(scene);
    const host = world.nodes.find((node) => !holders.includes(node)) as NodeMachine;
    for (const node of holders) await world.until(node.command('option', { name: 'hosting.institutions', value: [] }));
    await world.until(host.ask(() => pullAccount(host, uppsala, ada.id)));
    await world.pass(5000);
    world.coordinator.kill();
    uppsala.kill();
    await scene.upload(ada.user);
    expect(host.parts.homes.status(ada.id).at).toBe('here');
    for (const node of holders) node.kill();
    expect(await ada.quota({ at: host })).toBe(GB);
    for (const machine of [world.coordinator, ...holders]) await scene.restart(machine);
  }));

it.each([
  { when: 'no node responds', hasNeighbours: false },
  { when: 'only nodes that lack it respond', hasNeighbours: true },
])('a temporary home applies its own default quota instead of that of the user while $when', ({ hasNeighbours }) =>
  play(async (scene) => {
    const { world } = scene;
    const { uppsala, ada } = await lab(scene);
    const host = await nodeWithoutLog(scene);
    await world.until(host.ask(() => pullAccount(host, uppsala, ada.id)));
    await world.pass(5000);
    const failing = hasNeighbours
      ? [world.coordinator, ...(await holdersOfLog(scene))]
      : world.machines.filter((machine) => machine !== host);
    for (const machine of failing) machine.kill();
    expect(world.nodes.filter((node) => node !== host && node.isRunning).length > 0).toBe(hasNeighbours);
    await scene.upload(ada.user);
    expect(host.parts.homes.status(ada.id).at).toBe('here');
    expect(await ada.quota({ at: host })).toBe(MB);
    for (const machine of failing) await scene.restart(machine);
    await world.pass(20_000);
    expect(await ada.quota()).toBe(GB);
  }),
);

/**
 * Copies the account's log, without the institution's, to the node. A log partner of a former host would be in this
 * state.
 */
function pullAccount(node: NodeMachine, from: NodeMachine, account: string) {
  const { lanes } = (node.parts.neighbours.now as MemberNetworkClient).network;
  return lanes.pull(from.key.peerId, account, new AbortController().signal);
}
