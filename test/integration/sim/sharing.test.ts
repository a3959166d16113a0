/** Shared items at other nodes while the owner's home, its partners or the coordinator are down. */
import { expect, it } from 'vitest';
import { runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimHttpServers } from '../../sim/web.js';

const KINDS = {
  histories: (name: string) => ({ name }),
  pages: (slug: string) => ({ title: slug, slug, content_format: 'markdown', content: 'text' }),
  visualizations: (title: string) => ({ title, type: 'example', config: {} }),
  workflows: (name: string) => ({ workflow: { a_galaxy_workflow: 'true', 'format-version': '0.1', name, steps: {} } }),
};
const LISTS = {
  shared: 'show_own=false&show_published=false&show_shared=true',
  published: 'show_own=false&show_published=true&show_shared=false',
};

type Client = Awaited<ReturnType<typeof clientAt>>;
interface Item {
  kind: string;
  id: string;
  how: keyof typeof LISTS;
}

async function clientAt(scene: SimScenarioDriver, at: NodeMachine, name = at.name.toLowerCase()) {
  const { world } = scene;
  const user = await scene.user(name, at);
  const key = await world.until(user.ask('makes a key', ({ accounts }, account) => accounts.keys.create(account)));
  let node = at;
  const call = (method: string, path: string, body?: object) =>
    world.until((scene.web as SimHttpServers).call(method, `/api/${path}`, { key, at: node, ...(body && { body }) }));
  const ok = async (method: string, path: string, body?: object) => {
    const response = await call(method, path, body);
    expect(response.status, `${path} at ${at.name}: ${JSON.stringify(response.body)}`).toBe(200);
    return response.body;
  };
  const moveTo = (home: NodeMachine) => {
    node = home;
  };
  return { at, user, call, ok, moveTo };
}

async function expectShown(reader: Client, items: readonly Item[], isShown: boolean): Promise<void> {
  for (const { kind, id, how } of items) {
    const what = `${how} ${kind} at ${reader.at.name}`;
    expect(JSON.stringify(await reader.ok('GET', `${kind}?${LISTS[how]}`)).includes(id), what).toBe(isShown);
    expect((await reader.call('GET', `${kind}/${id}`)).status, what).toBe(isShown ? 200 : 403);
  }
}

/**
 * Creates an owner at Uppsala, and at each other node a reader who has read all `old` items. Two nodes are not log
 * partners.
 */
async function setUp(scene: SimScenarioDriver) {
  const clients: Client[] = [];
  for (const node of scene.world.nodes) clients.push(await clientAt(scene, node));
  const [owner, ...readers] = clients as [Client, ...Client[]];
  const show = ({ kind, id, how }: Item, isShown: boolean) =>
    how === 'shared'
      ? owner.ok('PUT', `${kind}/${id}/share_with_users`, {
          user_ids: isShown ? readers.map(({ user }) => user.account) : [],
        })
      : owner.ok('PUT', `${kind}/${id}/${isShown ? 'publish' : 'unpublish'}`);
  const make = async (name: string) => {
    const items: Item[] = [];
    for (const [kind, bodyOf] of Object.entries(KINDS)) {
      for (const how of ['shared', 'published'] as const) {
        const { id } = (await owner.ok('POST', kind, bodyOf(`${name}-${how}`))) as { id: string };
        if (kind === 'histories') {
          owner.user.memory.histories.set(id, { name: `${name}-${how}` });
          await scene.world.until(owner.user.upload(id));
        }
        items.push({ kind, id, how });
        await show({ kind, id, how }, true);
      }
    }
    await scene.world.pass(10_000);
    return items;
  };
  const old = await make('old');
  for (const reader of readers) await expectShown(reader, old, true);
  const withdraw = async () => {
    for (const item of old) await show(item, false);
  };
  const partners = () => {
    const peers = scene.world.coordinator.parts.registry.get(owner.at.key.peerId)?.logPartners;
    return scene.world.nodes.filter(({ key }) => peers?.includes(key.peerId));
  };
  return { home: owner.at, owner, readers, old, make, withdraw, partners };
}

const play = (script: (scene: SimScenarioDriver) => Promise<void>) =>
  runSimScenario({ nodes: 5, hasWeb: true, play: script });

it.each(['home', 'coordinator', 'home, coordinator', 'home, partners', 'home, coordinator, one partner'])(
  'every node shows the correct shared and published items while these are down: %s',
  (names) =>
    play(async (scene) => {
      const { home, readers, old, make, withdraw, partners } = await setUp(scene);
      await withdraw();
      const fresh = await make('new');
      const machines = {
        home,
        coordinator: scene.world.coordinator,
        partners: partners(),
        'one partner': partners().slice(1),
      };
      const down = names.split(', ').flatMap((name) => machines[name as keyof typeof machines]);
      for (const machine of down) machine.kill();
      await scene.world.pass(8000);
      for (const reader of readers.filter(({ at }) => !down.includes(at))) {
        await reader.ok('GET', `histories/${fresh[0]?.id}`);
        await expectShown(reader, old, false);
        await expectShown(reader, fresh, true);
      }
      for (const machine of down) await scene.restart(machine);
    }),
);

it("shared items return 503 if only a stale holder is up, while the reader's other requests still work", () =>
  play(async (scene) => {
    const { world } = scene;
    const { home, readers, old, withdraw, partners } = await setUp(scene);
    const former = partners()[0] as NodeMachine;
    former.kill();
    await world.pass(20_000);
    const down = [home, ...partners()];
    world.coordinator.kill();
    await withdraw();
    for (const node of down) node.kill();
    await scene.restart(world.coordinator);
    await scene.restart(former);
    await world.pass(10_000);
    const left = readers.filter(({ at }) => !down.includes(at));
    expect(left).toHaveLength(2);
    for (const reader of left) {
      for (const { kind, id } of old) expect((await reader.call('GET', `${kind}/${id}`)).status).toBe(503);
      expect((await reader.call('GET', 'histories/shared_with_me')).status).toBe(503);
      expect(await reader.ok('GET', 'workflows')).toEqual([]);
      const [own] = reader.user.memory.histories.keys();
      await reader.ok('PUT', `histories/${own}/publish`);
      const published = JSON.stringify(await reader.ok('GET', 'histories/published'));
      expect(published).toContain(own);
      expect(published).not.toContain('old-published');
      expect(await reader.ok('GET', 'histories')).not.toEqual([]);
    }
    for (const node of down) await scene.restart(node);
  }));

it('a temporary home with a stale log brings back no withdrawn share, and still serves the owner', () =>
  play(async (scene) => {
    const { world } = scene;
    const { home, owner, readers, old, withdraw, partners } = await setUp(scene);
    const former = partners()[0] as NodeMachine;
    former.kill();
    await world.pass(20_000);
    const down = [home, ...partners()];
    world.coordinator.kill();
    await withdraw();
    for (const node of down) node.kill();
    await scene.restart(former);
    await world.pass(20_000);
    owner.moveTo(former);
    await owner.ok('GET', `histories/${old[0]?.id}`);
    const left = readers.filter(({ at }) => !down.includes(at));
    expect(left.filter(({ at }) => at.isHomeOf(owner.user.account as string))).toHaveLength(1);
    for (const reader of left) {
      for (const { kind, id } of old) expect((await reader.call('GET', `${kind}/${id}`)).status).toBe(503);
    }
    for (const machine of [world.coordinator, ...down]) await scene.restart(machine);
  }));

it('a partitioned log partner returns 503, and other nodes do not wait for an unresponsive home', () =>
  play(async (scene) => {
    const { home, readers, old, withdraw, partners } = await setUp(scene);
    const alone = readers.find(({ at }) => partners().includes(at)) as Client;
    const reconnect = [scene.cutOff(alone.at)];
    await withdraw();
    await scene.world.pass(10_000);
    reconnect.push(scene.cutOff(home));
    for (const reader of readers) if (reader !== alone) await expectShown(reader, old, false);
    expect((await alone.call('GET', `histories/${old[0]?.id}`)).status).toBe(503);
    expect((await alone.call('GET', 'histories/shared_with_me')).status).toBe(503);
    expect(await alone.ok('GET', 'workflows')).toEqual([]);
    for (const connect of reconnect) connect();
  }));

it("a node that may no longer hold an account's log neither serves nor lists its items", () =>
  play(async (scene) => {
    const { home, readers, old } = await setUp(scene);
    const allowed = ['Freiburg', 'Lyon'];
    await scene.world.until(home.command('option', { name: 'replication.maySendTo', value: allowed }));
    await scene.world.pass(10_000);
    for (const reader of readers) await expectShown(reader, old, allowed.includes(reader.at.name));
  }));

it.each(['members', 'nobody'])('a former home that restarts and reaches %s does not serve withdrawn items', (reached) =>
  play(async (scene) => {
    const { world } = scene;
    const { home, readers, old, owner, withdraw } = await setUp(scene);
    const visitor = (id: string) =>
      world.until((scene.web as SimHttpServers).browser(home)('GET', `/api/histories/${id}`));
    const published = old.find(({ kind, how }) => kind === 'histories' && how === 'published') as Item;
    expect((await visitor(published.id)).status).toBe(200);
    home.kill();
    await world.pass(20_000);
    owner.moveTo(readers.find(({ at }) => at.isHomeOf(owner.user.account as string))?.at as NodeMachine);
    await withdraw();
    await world.pass(10_000);
    const reconnect = reached === 'nobody' ? scene.cutOff(home) : () => {};
    world.coordinator.kill();
    await scene.restart(home);
    await world.pass(20_000);
    expect((await visitor(published.id)).status).toBe(reached === 'nobody' ? 503 : 403);
    reconnect();
    await scene.restart(world.coordinator);
  }),
);

it("a home that restarts cut off serves an item's owner, and others once it reaches a member", () =>
  play(async (scene) => {
    const { world } = scene;
    const { home, old, owner } = await setUp(scene);
    const { id } = old.find(({ kind, how }) => kind === 'histories' && how === 'published') as Item;
    const visit = () => world.until((scene.web as SimHttpServers).browser(home)('GET', `/api/histories/${id}`));
    const admin = await clientAt(scene, home, 'grace');
    await world.until(home.ask(({ accounts }) => accounts.grantAdmin(admin.user.account as string)));
    await world.pass(10_000);
    world.coordinator.kill();
    home.kill();
    const reconnect = scene.cutOff(home);
    await scene.restart(home);
    await world.pass(20_000);
    for (const reader of [owner, admin]) await reader.ok('GET', `histories/${id}`);
    expect((await visit()).status).toBe(503);
    reconnect();
    await world.pass(60_000);
    expect((await visit()).status).toBe(200);
    await scene.restart(world.coordinator);
  }));

it("the network's address takes a reader without an account to a node that shows shared items", () =>
  runSimScenario({
    nodes: 2,
    hasWeb: true,
    async play(scene) {
      const { world } = scene;
      const owner = await clientAt(scene, scene.node('Uppsala'));
      const [history] = owner.user.memory.histories.keys();
      await owner.ok('PUT', `histories/${history}/publish`);
      for (const open of world.nodes) {
        for (const node of world.nodes)
          await world.until(node.command('option', { name: 'sharing.visitors', value: node === open }));
        await world.pass(10_000);
        const reading = (scene.web as SimHttpServers).call('GET', `/api/histories/${history}`, { key: '' });
        expect((await world.until(reading)).status, open.name).toBe(200);
      }
    },
  }));
