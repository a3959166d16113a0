/** Changing network-related options at runtime, in the simulator. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { expect, it } from 'vitest';
import { COORDINATOR_OPTIONS, type CoordinatorOptions } from '../../../coordinator/options.js';
import type { MemberNetworkClient } from '../../../node/app/member.js';
import { NODE_OPTIONS, type NodeOptions } from '../../../node/options.js';
import type { NodeStatusReport } from '../../../node/status/node-status.js';
import { writeRoutingFiles } from '../../fixtures/node/jobs/routing/support.js';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';

function createOptionControls({ world }: SimScenarioDriver) {
  return {
    set: (name: keyof NodeOptions, value: unknown, node: NodeMachine) =>
      world.until(node.command('option', { name, value })),
    setCentrally: (name: keyof CoordinatorOptions, value: unknown) =>
      world.until(world.coordinator.running.live.set(name, value)),
    statusOf: async (node: NodeMachine) => (await world.until(node.command('status'))) as NodeStatusReport,
  };
}

it('replication follows changes to the copy count, hours, bandwidth limits, capacity and allowed holders', () =>
  runSimScenario({
    nodes: 2,
    async play(scene) {
      const { world } = scene;
      const { set, setCentrally, statusOf } = createOptionControls(scene);
      const [home, other] = [scene.node('Uppsala'), scene.node('Freiburg')];
      const anna = await scene.user('anna', home);
      const isSafeAfter = async (ms: number) => {
        await world.pass(ms);
        return (await statusOf(home)).copies.atRisk.objects === 0;
      };
      /** Expects a new upload to stay at risk after `hold`, and to become safe after `release`. */
      const expectHeld = async (hold: () => Promise<unknown>, release: () => Promise<unknown>, withinMs = 5000) => {
        await hold();
        await world.pass(2000);
        await scene.upload(anna);
        expect(await isSafeAfter(5000), String(hold)).toBe(false);
        await release();
        expect(await isSafeAfter(withinMs), String(release)).toBe(true);
      };
      const hour = (ahead: number) =>
        `${String((new Date(home.parts.clock.now()).getHours() + ahead) % 24).padStart(2, '0')}:00`;
      await expectHeld(
        () => set('replication.paused', true, home),
        () => set('replication.paused', false, home),
      );
      await expectHeld(
        () => set('replication.copies', 3, home),
        () => set('replication.copies', 2, home),
      );
      await expectHeld(
        () => set('replication.hours', `${hour(3)}-${hour(4)}`, home),
        () => set('replication.hours', null, home),
      );
      await expectHeld(
        () => set('replication.maySendTo', [], home),
        () => set('replication.maySendTo', null, home),
      );
      // A blob that a holder rejected is offered again after a minute.
      await expectHeld(
        () => set('replication.mayHoldFrom', [], other),
        () => set('replication.mayHoldFrom', null, other),
        70_000,
      );
      await expectHeld(
        () => set('storage.capacityBytes', 0, other),
        () => set('storage.capacityBytes', 2 ** 40, other),
        70_000,
      );
      await expectHeld(
        () => setCentrally('repository.capacityBytes', 0),
        () => setCentrally('repository.capacityBytes', 2 ** 40),
        70_000,
      );

      await set('replication.maxBytesPerSecond', 100_000, home);
      await world.until(anna.upload(getFirstHistoryId(anna), 'a line of a large file\n'.repeat(40_000)));
      expect(await isSafeAfter(5000)).toBe(false);
      await set('replication.maxBytesPerSecond', null, home);
      expect(await isSafeAfter(3000)).toBe(true);

      await set('replication.busyBytesPerSecond', 200_000, home);
      await set('replication.repairBytesPerSecond', 300_000, home);
      await set('replication.compareHours', 2, home);
      const { now } = home.parts.neighbours;
      expect(now).toHaveProperty('blobReplicator.allowance.busy.perSecond', 200_000);
      expect(now).toHaveProperty('blobReplicator.allowance.repairsOut.perSecond', 300_000);
      expect(now).toHaveProperty('services.inventories.options.intervalMs', 7_200_000);
    },
  }));

it('a relay follows changes to its bandwidth limit', () =>
  runSimScenario(
    {
      nodes: 2,
      setups: { Uppsala: { dialsOutOnly: true }, Freiburg: { dialsOutOnly: true } },
      async play(scene) {
        const { setCentrally, statusOf } = createOptionControls(scene);
        const home = scene.node('Uppsala');
        const anna = await scene.user('anna', home);
        const atRiskAfterUpload = async (line: string) => {
          for (const part of [1, 2, 3, 4]) await scene.upload(anna, `${part} ${line}`.repeat(36_000));
          await scene.world.pass(2000);
          return (await statusOf(home)).copies.atRisk.objects;
        };
        expect(await atRiskAfterUpload('a line of a large file\n')).toBe(0);
        await setCentrally('network.relayBytesPerSecond', 1_000_000);
        expect(await atRiskAfterUpload('a line of another file\n')).toBeGreaterThan(0);
      },
    },
    { hasRelays: true },
  ));

it('a new home prefetches as many bytes as its option allows', () =>
  runSimScenario({
    nodes: 2,
    async play(scene) {
      const { set, statusOf } = createOptionControls(scene);
      const [home, other] = [scene.node('Uppsala'), scene.node('Freiburg')];
      for (const node of [home, other]) await set('replication.copies', 1, node);
      const anna = await scene.user('anna', home);
      for (const text of ['one\n', 'two\n', 'six\n']) await scene.dataset(anna, text);
      await scene.untilSafe(anna, home);
      for (const files of [0, 2, 3]) {
        await set('replication.prefetchBytes', 4 * files, other);
        await scene.rehome(anna, other);
        await scene.world.pass(5000);
        expect(await statusOf(other)).toMatchObject({ fetched: { asked: files } });
        await scene.rehome(anna, home);
      }
      for (const node of [home, other]) await set('replication.copies', 2, node);
    },
  }));

it('job slots are lent only while both the lender and the borrower enable it', () =>
  runSimScenario({
    nodes: 2,
    async play(scene) {
      const { world } = scene;
      const { set } = createOptionControls(scene);
      const [home, other] = [scene.node('Uppsala'), scene.node('Freiburg')];
      const anna = await scene.user('anna', home);
      await scene.upload(anna);
      await world.pass(10_000);
      await world.until(anna.look());
      home.runMs = other.runMs = 60_000;
      for (let count = 0; count < 10; count++) await world.until(anna.runTool(getFirstHistoryId(anna)));
      const lentAfter = async (ms: number) => {
        await world.pass(ms);
        return other.parts.jobs.running().length;
      };
      await set('jobs.lendSlots', 3, other);
      await set('jobs.lend', true, other);
      expect(await lentAfter(5000)).toBe(0);
      await set('jobs.offload', true, home);
      expect(await lentAfter(30_000)).toBe(3);
      await set('jobs.offload', false, home);
      for (let count = 0; count < 10; count++) await world.until(anna.runTool(getFirstHistoryId(anna)));
      expect(await lentAfter(70_000)).toBe(0);
      home.runMs = 100;
      await world.pass(60_000);
    },
  }));

it('a cluster is lent within the budget that the options give, which the members learn', () =>
  runSimScenario({
    nodes: 2,
    async play(scene) {
      const { world } = scene;
      const { set } = createOptionControls(scene);
      const [home, other] = [scene.node('Uppsala'), scene.node('Freiburg')];
      const anna = await scene.user('anna', home);
      await scene.upload(anna);
      await world.pass(10_000);
      await world.until(anna.look());
      const folder = writeRoutingFiles({
        'home.yml': 'execution: {environments: {far: {remote_institution: Freiburg}}}',
        'other.yml': 'execution: {environments: {cluster: {runner: slurm}}}',
      });
      await set('jobs.conf', join(folder, 'home.yml'), home);
      await set('jobs.conf', join(folder, 'other.yml'), other);
      await set('jobs.lend', true, other);
      await set('jobs.lendClusterWaitMinutes', 5, other);
      other.runMs = 200_000;
      for (let count = 0; count < 3; count++) await world.until(anna.runTool(getFirstHistoryId(anna)));
      const after = async (ms: number) => {
        await world.pass(ms);
        const status = (home.parts.neighbours.now as MemberNetworkClient).network.peers.status(
          other.parts.jobs.jobSide.self,
        );
        return { runs: other.parts.jobs.running().length, spareCores: status?.spareCores };
      };
      expect(await after(5000)).toEqual({ runs: 0, spareCores: undefined });
      await set('jobs.lendClusterCores', 1, other);
      await set('jobs.offload', true, home);
      expect(await after(35_000)).toEqual({ runs: 1, spareCores: 1 });
      await set('jobs.lendClusterBudgets', [{ institution: 'Uppsala', cores: 2 }], other);
      expect(await after(35_000)).toEqual({ runs: 2, spareCores: 1 });
      other.runMs = 100;
      await world.pass(240_000);
    },
  }));

it('applies changes to the quota of hosted accounts and to the hosted institutions', () =>
  runSimScenario({
    nodes: 2,
    async play(scene) {
      const { set } = createOptionControls(scene);
      const [home, host] = [scene.node('Uppsala'), scene.node('Freiburg')];
      const anna = await scene.user('anna', home);
      await scene.rehome(anna, host);
      await set('hosting.quotaBytes', 10, host);
      const quotaCheck = host.ask(({ accounts }) => accounts.usage.requireRoom(anna.account ?? '', 11));
      await expect(scene.world.until(quotaCheck)).rejects.toMatchObject({ code: 'accounts/does-not-fit' });
      await set('hosting.institutions', [], host);
      await scene.untilAt(anna, home);
    },
  }));

it('applies changes to liveness timeouts, failback, planned absence and drain options', () =>
  runSimScenario({
    nodes: 3,
    async play(scene) {
      const { world } = scene;
      const { set, setCentrally, statusOf } = createOptionControls(scene);
      const [home, other, third] = [scene.node('Uppsala'), scene.node('Freiburg'), scene.node('Lyon')];
      const anna = await scene.user('anna', home);
      const { registry } = world.coordinator.parts;

      await setCentrally('liveness.silentMs', 20_000);
      await setCentrally('liveness.deadMs', 40_000);
      await setCentrally('liveness.graceMinutes', 1);
      await set('replication.graceMinutes', 600, other);
      const reconnect = scene.cutOff(home);
      await world.pass(30_000);
      expect(registry.get(home.key.peerId)?.presence).toBe('unroutable');
      await world.pass(120_000);
      expect((await statusOf(other)).repair?.missing[0]?.repairInMs).toBeGreaterThan(500 * 60_000);
      const newHome = scene.homeOf(anna) as NodeMachine;
      expect(newHome).not.toBe(home);

      await setCentrally('liveness.wellMs', 1000);
      await set('network.quietMinutes', 0.1, newHome);
      reconnect();
      await world.pass(120_000);
      expect(scene.homeOf(anna)).toBe(home);

      await set('network.awayMinutes', 300, other);
      await world.until(other.terminate());
      const away = (await statusOf(home)).peers.find(({ name }) => name === other.name)?.awayUntil ?? 0;
      expect(Math.round((away - home.parts.clock.now()) / 60_000)).toBe(300);
      await scene.restart(other);
      await world.pass(5000);

      await setCentrally('copies', 9);
      await expect(world.until(third.command('drain'))).rejects.toThrow(/9/);
      await setCentrally('copies', 2);
      await set('drain.deadlineMinutes', 90, third);
      expect(third.parts.neighbours.now.leaving?.steps[1]).toHaveProperty('options.uploadsMs', 600_000);
      await set('drain.deadlineMinutes', 20, third);
      expect(third.parts.neighbours.now.leaving?.steps[1]).toHaveProperty('options.uploadsMs', 300_000);
      await set('network.onTerminate', 'drain', third);
      await world.until(third.terminate());
      expect(registry.get(third.key.peerId)?.record.state).toBe('drained');
      scene.lose(third);
    },
  }));

it('replication.waitSeconds switches the wait for a second holder off and on', () =>
  runSimScenario({
    nodes: 2,
    async play(scene) {
      const home = scene.node('Uppsala');
      const { account = '' } = await scene.user('anna', home);
      const { secondHolder, accounts } = home.parts;
      for (const seconds of [0, 5]) {
        await createOptionControls(scene).set('replication.waitSeconds', seconds, home);
        const mark = secondHolder.mark();
        const isConfirmed = accounts.signOutEverywhere(account).then(() => secondHolder.wait(mark));
        expect(await scene.world.until(isConfirmed)).toBe(seconds > 0);
      }
    },
  }));

/** Lists the names in calls such as `set('name', value)`. */
function listSetOptions(code: string): string[] {
  const names: string[] = [];
  const visit = (node: ts.Node): void => {
    if (ts.isCallExpression(node) && node.arguments.length > 1 && /\bset\w*$/.test(node.expression.getText(source))) {
      const [name] = node.arguments;
      if (name && ts.isStringLiteral(name)) names.push(name.text);
    }
    ts.forEachChild(node, visit);
  };
  const source = ts.createSourceFile('test.ts', code, ts.ScriptTarget.Latest);
  visit(source);
  return names;
}

it('an option counts as set only in a call, not in a comment or a string', () => {
  const code = `// set('a', 1)\n/* set('b', 1) */ log("set('c', 1)"); await node.set('d', 1);`;
  expect(listSetOptions(code)).toEqual(['d']);
});

it.each([
  ['node', NODE_OPTIONS],
  ['coordinator', COORDINATOR_OPTIONS],
])('most options of a %s are live, and a test of this folder sets each of them', (_kind, specs) => {
  const tests = readdirSync(import.meta.dirname).map((name) => readFileSync(join(import.meta.dirname, name), 'utf8'));
  const setNames = tests.flatMap(listSetOptions);
  const live = Object.entries(specs).filter(([, spec]) => spec.live);
  expect(live.length).toBeGreaterThanOrEqual(Object.keys(specs).length / 2);
  expect(live.map(([name]) => name).filter((name) => !setNames.includes(name))).toEqual([]);
});
