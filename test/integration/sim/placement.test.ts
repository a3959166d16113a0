import { describe, expect, it } from 'vitest';
import { DATA_PLACEMENT_RULES_DB_NAMESPACE } from '../../../protocol/placement/rules.js';
import {
  getFirstHistoryId,
  runSimScenario,
  type SimScenario,
  type SimScenarioDriver,
} from '../../sim/mutations/scenario.js';
import {
  createSimApiClient,
  listAccountLogHolders,
  listFileHolders,
  REPOSITORY_HOLDER_NAME,
  storeFile,
} from '../../support/placement-scene.js';

/** Porto and Tartu are allowed. Freiburg, Lyon and Delft are nearer to Porto, and would be chosen without the rule. */
const RESTRICTED = { Uppsala: { options: { 'replication.maySendTo': ['Porto', 'Tartu'] } } };
const FORBIDDEN = ['Freiburg', 'Lyon', 'Delft'];

async function anna(scene: SimScenarioDriver) {
  const user = await scene.user('anna', scene.node('Uppsala'));
  const files = [await storeFile(scene, user, 'reads of anna\n')];
  /** Reads Anna's first file and stores another. Returns the forbidden nodes that then hold any of her data. */
  const workAndFindLeaks = async () => {
    expect((await scene.result(user, files[0]?.dataset ?? '')).text).toBe('reads of anna\n');
    files.push(await storeFile(scene, user, `file ${files.length} of anna\n`));
    const holders = [
      ...(await listAccountLogHolders(scene, user)),
      ...files.flatMap((file) => listFileHolders(scene, file)),
    ];
    return holders.filter((name) => FORBIDDEN.includes(name));
  };
  return { user, files, workAndFindLeaks };
}

const play = (script: SimScenario['play'], more: Partial<SimScenario> = {}) =>
  runSimScenario({ nodes: 5, setups: RESTRICTED, play: script, ...more });

describe('replication.maySendTo', () => {
  it('restricts every later home after a drain and a crash, and the copies that those homes place', () =>
    play(
      async (scene) => {
        const { user, workAndFindLeaks } = await anna(scene);
        await scene.drain(scene.node('Uppsala'));
        expect(await workAndFindLeaks()).toEqual([]);
        const host = scene.node(scene.homeOf(user)?.name ?? '');
        await scene.untilSafe(user, host);
        expect(await listAccountLogHolders(scene, user)).toEqual(['Porto', 'Tartu', REPOSITORY_HOLDER_NAME]);
        // The host's own users are still copied to its log partners.
        const bob = await scene.user('bob', host);
        await storeFile(scene, bob, 'reads of bob\n');
        await scene.untilSafe(bob, host);
        host.kill();
        await scene.world.pass(15_000);
        expect(await workAndFindLeaks()).toEqual([]);
        await scene.restart(host);
      },
      { nodes: 6 },
    ));

  it("on a host does not stop a hosted user's data from reaching the user's own institution", () =>
    play(
      async (scene) => {
        const host = scene.node('Freiburg');
        const { user } = await anna(scene);
        await scene.rehome(user, host);
        const annaFile = await storeFile(scene, user, 'stored at the host\n');
        const bob = await scene.user('bob', host);
        const bobFile = await storeFile(scene, bob, 'reads of bob\n');
        await scene.world.pass(20_000);
        expect(listFileHolders(scene, annaFile)).toContain('Uppsala');
        expect(host.isAllSafe).toBe(true);
        expect([...listFileHolders(scene, bobFile), ...(await listAccountLogHolders(scene, bob))]).not.toContain(
          'Uppsala',
        );
      },
      {
        nodes: 3,
        setups: {
          Uppsala: { options: { 'replication.maySendTo': ['Freiburg'] } },
          Freiburg: { options: { 'replication.maySendTo': ['Lyon'] } },
        },
      },
    ));

  it('does not withhold a result from its new home because a restricted user has the same content', () =>
    play(
      async (scene) => {
        const former = scene.node('Uppsala');
        const { user, files } = await anna(scene);
        const { text } = await scene.result(user, (await scene.run(user, 'caller', files[0]?.dataset ?? '')).output);
        const bob = await scene.user('bob', scene.node('Lyon'));
        const input = await storeFile(scene, bob, 'reads of anna\n');
        await scene.rehome(bob, former);
        former.runMs = 20_000;
        const { output } = await scene.run(bob, 'caller', input.dataset);
        await scene.world.pass(2000);
        await scene.rehome(bob, scene.node('Lyon'));
        expect(await scene.result(bob, output)).toEqual({ state: 'ok', text });
      },
      {
        nodes: 3,
        setups: {
          Uppsala: { tools: [{ id: 'caller' }], options: { 'replication.maySendTo': ['Freiburg'] } },
          Lyon: { tools: [{ id: 'caller' }] },
        },
      },
    ));

  it('is known to a new node when it has joined, even if it reaches no member', () =>
    play(
      async (scene) => {
        const { world } = scene;
        const members = [...world.nodes];
        const joiner = world.addNode();
        const reconnect = scene.cutOff(joiner, members);
        await world.until(world.join(joiner));
        const rules = scene.node('Uppsala').rowsOf(DATA_PLACEMENT_RULES_DB_NAMESPACE);
        expect(rules).not.toEqual({});
        expect(joiner.rowsOf(DATA_PLACEMENT_RULES_DB_NAMESPACE)).toEqual(rules);
        reconnect();
      },
      { nodes: 5 },
    ));

  it('does not keep a rebuilt coordinator from finding an account whose home is down', () => {
    const setup = { options: { 'replication.maySendTo': ['Uppsala', 'Freiburg', 'Lyon'] } };
    return play(
      async (scene) => {
        const { world } = scene;
        const home = scene.node('Uppsala');
        const { user } = await anna(scene);
        await scene.untilSafe(user, home);
        home.kill();
        world.coordinator.burn();
        world.coordinator.makeFromKey();
        await scene.restart(world.coordinator);
        await world.pass(120_000);
        expect(await world.until(world.coordinator.parts.directory.find('anna'))).toMatchObject({
          account: user.account,
        });
        await scene.restart(home);
      },
      { nodes: 3, setups: { Uppsala: setup, Freiburg: setup, Lyon: setup } },
    );
  });

  it('causes a 503 with the reason if no allowed node is up, even at a coordinator restored from before the rule', () =>
    play(
      async (scene) => {
        const { world } = scene;
        const [uppsala, porto] = [scene.node('Uppsala'), scene.node('Porto')];
        const user = await scene.user('anna', uppsala);
        const request = await createSimApiClient(scene, user);
        const backup = world.coordinator.backUp();
        uppsala.options['replication.maySendTo'] = ['Porto'];
        await scene.restart(uppsala);
        await world.pass(5000);
        await world.until(porto.terminate());
        await world.until(uppsala.terminate());
        scene.putBack(world.coordinator, backup);
        await scene.restart(world.coordinator);
        await world.pass(120_000);
        expect(await request('GET', '/api/histories')).toMatchObject({
          status: 503,
          body: {
            err_msg: expect.stringMatching(
              /None of the nodes that are allowed to store your data.*Uppsala does not allow/,
            ),
          },
        });
        await scene.restart(uppsala);
        await scene.restart(porto);
        await world.pass(10_000);
        expect((await request('GET', '/api/histories')).status).toBe(200);
      },
      { setups: {}, hasWeb: true },
    ));

  it("rejects an operator's move, a preferred node and reading shared data at a forbidden node", () =>
    play(
      async (scene) => {
        const { user, files, workAndFindLeaks } = await anna(scene);
        const lyon = scene.node('Lyon');
        const request = await createSimApiClient(scene, user);
        await expect(scene.rehome(user, lyon)).rejects.toMatchObject({ code: 'placement/forbidden' });
        expect((await request('PUT', '/api/node/preferred', undefined, { node: lyon.key.peerId })).status).toBe(403);
        await request('PUT', `/api/histories/${getFirstHistoryId(user)}/publish`, undefined, {});
        const readAt = async (name: string) => {
          const read = await createSimApiClient(
            scene,
            await scene.user(`reader-${name.toLowerCase()}`, scene.node(name)),
          );
          return (await read('GET', `/api/datasets/${files[0]?.dataset}`)).status;
        };
        expect(await readAt('Porto')).toBe(200);
        expect(await readAt('Lyon')).toBeGreaterThanOrEqual(403);
        const fetching = lyon.ask(({ neighbours }) =>
          neighbours.now.bringBlob(files[0]?.blob ?? '', new AbortController().signal),
        );
        await expect(scene.world.until(fetching)).rejects.toThrow();
        expect(await workAndFindLeaks()).toEqual([]);
      },
      { hasWeb: true },
    ));

  it('restricts a draining holder, even one that has the files without their log', () =>
    play(
      async (scene) => {
        const user = await scene.user('anna', scene.node('Uppsala'));
        const files = [];
        for (let number = 0; number < 16; number++) files.push(await storeFile(scene, user, `file ${number}\n`));
        const withLog = await listAccountLogHolders(scene, user);
        const leaver = files.flatMap((file) => listFileHolders(scene, file)).find((name) => !withLog.includes(name));
        await scene.world.until(scene.node('Uppsala').stop());
        await scene.drain(scene.node(leaver ?? 'a holder without the log'));
        expect(
          files.flatMap((file) => listFileHolders(scene, file)).filter((name) => FORBIDDEN.includes(name)),
        ).toEqual([]);
        await scene.restart(scene.node('Uppsala'));
      },
      { nodes: 7, setups: { Uppsala: { options: { 'replication.maySendTo': ['Porto', 'Tartu', 'Ghent'] } } } },
    ));

  it('does not count a withheld copy, and sends it when the rule is lifted', () =>
    play(async (scene) => {
      const [uppsala, porto] = [scene.node('Uppsala'), scene.node('Porto')];
      const { user, workAndFindLeaks } = await anna(scene);
      await scene.world.until(uppsala.terminate());
      expect(await workAndFindLeaks()).toEqual([]);
      expect(porto.parts.replication.status().logAtRisk).toBeGreaterThan(0);
      await scene.rehome(user, porto);
      uppsala.options['replication.maySendTo'] = null;
      await scene.restart(uppsala);
      await scene.world.pass(5000);
      expect(await workAndFindLeaks()).not.toEqual([]);
      await scene.until('all is safe', () => porto.isAllSafe);
    }));
});

describe('replication.mayHoldFrom', () => {
  it.each(['Uppsala', 'Lyon'])("lets %s accept a hosted user's data from a host whose own users it rejects", (holder) =>
    play(
      async (scene) => {
        const host = scene.node('Freiburg');
        const absent = scene.node(holder === 'Lyon' ? 'Uppsala' : 'Lyon');
        const { user } = await anna(scene);
        await scene.rehome(user, host);
        await scene.world.until(absent.terminate());
        await scene.world.pass(15_000);
        const annaFile = await storeFile(scene, user, 'stored at the host\n');
        const bob = await scene.user('bob', host);
        const bobFile = await storeFile(scene, bob, 'reads of bob\n');
        await scene.world.pass(90_000);
        expect(listFileHolders(scene, annaFile)).toContain(holder);
        const copy = await scene.world.until(scene.node(holder).parts.log.view(user.account ?? ''));
        expect(copy.get('dataset', annaFile.dataset)).toBeDefined();
        expect([...listFileHolders(scene, bobFile), ...(await listAccountLogHolders(scene, bob))]).not.toContain(
          holder,
        );
        await scene.restart(absent);
      },
      {
        nodes: 4,
        // Delft, the host's only log partner, may not hold Anna's log, so that log is replicated separately.
        setups: {
          Uppsala: { options: { 'replication.maySendTo': ['Freiburg', 'Lyon'], 'replication.mayHoldFrom': [] } },
          Lyon: { options: { 'replication.mayHoldFrom': ['Uppsala'] } },
        },
      },
    ),
  );

  it("does not stop work done at a temporary home from returning to the user's home", () =>
    play(
      async (scene) => {
        const { world } = scene;
        const home = scene.node('Uppsala');
        const { user } = await anna(scene);
        world.coordinator.kill();
        home.kill();
        const { dataset } = await storeFile(scene, user, 'stored at the stand-in\n');
        await scene.restart(home);
        await world.pass(60_000);
        const view = await world.until(home.parts.log.view(user.account ?? ''));
        expect(view.get('dataset', dataset)).toBeDefined();
        expect(world.nodes.flatMap(({ services }) => [...services.core.guests.owed.keys()])).toEqual([]);
        expect((await scene.result(user, dataset)).text).toBe('stored at the stand-in\n');
        await scene.restart(world.coordinator);
      },
      { nodes: 4, setups: { Uppsala: { options: { 'replication.mayHoldFrom': [] } } } },
    ));
});

describe('a host', () => {
  const setups = {
    Freiburg: { options: { 'hosting.institutions': [] } },
    Lyon: { options: { 'hosting.quotaBytes': 5000 } },
    Delft: { options: { 'replication.mayHoldFrom': ['Lyon'] } },
  };

  it('accepts only users of listed institutions, limits their quota, and hands them over when the list changes', () =>
    play(
      async (scene) => {
        const [uppsala, lyon] = [scene.node('Uppsala'), scene.node('Lyon')];
        const { user, workAndFindLeaks } = await anna(scene);
        const own = await scene.user('luc', lyon);
        await scene.world.until(uppsala.terminate());
        expect(await workAndFindLeaks()).not.toContain('Delft');
        expect(scene.homeOf(user)?.name).toBe('Lyon');
        const limits = [user, own].map(({ account = '' }) => lyon.parts.accounts.usage.limitFor(account, 'registered'));
        expect(limits).toEqual([5000, undefined]);
        await scene.rehome(user, lyon);
        await scene.restart(uppsala);
        lyon.options['hosting.institutions'] = ['Delft'];
        await scene.restart(lyon);
        await scene.untilAt(user, uppsala);
      },
      { nodes: 4, setups },
    ));

  it('does not become the temporary home of a user from an unlisted institution', () =>
    play(
      async (scene) => {
        const { world } = scene;
        const { user } = await anna(scene);
        const gone = [world.coordinator, scene.node('Uppsala'), scene.node('Lyon')];
        expect(await listAccountLogHolders(scene, user)).toContain('Freiburg');
        for (const machine of gone) machine.kill();
        await world.pass(60_000);
        const route = scene
          .node('Freiburg')
          .ask(async ({ neighbours }) => neighbours.now.detour?.guide.wayTo({ account: user.account ?? '' }, 'anna'));
        await expect(world.until(route)).rejects.toThrow('hosting.institutions');
        for (const machine of gone) await scene.restart(machine);
      },
      { nodes: 4, setups },
    ));
});
