/** A drained node stays gone when the coordinator loses its records, and a node that has resumed stays a member. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { readReceiptStanding } from '../../../coordinator/drains/receipt-standing.js';
import { verifyReceipt } from '../../../coordinator/drains/receipts.js';
import { DepartureTracker } from '../../../coordinator/members/departures.js';
import { NodeToCoordinatorLogWatermarks } from '../../../coordinator/repository/reports.js';
import { ResumptionStore } from '../../../node/peers/resumptions.js';
import { trustErrors } from '../../../protocol/trust/errors.js';
import { NodeMembershipList } from '../../../protocol/trust/members.js';
import type { SimMachineBackup } from '../../sim/machine.js';
import { runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import { withStandbyFixture } from '../../support/standby-fixture.js';

const SETTLE_MS = 25_000;
const DAY_MS = 86_400_000;

/** Uppsala is the node that leaves. */
function createStage(scene: SimScenarioDriver) {
  const { world } = scene;
  const [uppsala, freiburg, lyon] = world.nodes as [NodeMachine, NodeMachine, NodeMachine];
  const observe = vi.spyOn(NodeToCoordinatorLogWatermarks.prototype, 'observe');
  const getPeer = () => world.coordinator.parts.registry.find(uppsala.key.peerId);
  const start = async (...machines: Parameters<SimScenarioDriver['restart']>[0][]) => {
    for (const machine of machines) await scene.restart(machine);
    await world.pass(SETTLE_MS);
  };
  return {
    scene,
    world,
    uppsala,
    freiburg,
    lyon,
    getPeer,
    start,
    /** Returns a function that asks the coordinator whether the receipt that Uppsala has now still stands. */
    keepReceipt() {
      const { receipt, signer } = verifyReceipt(readFileSync(join(uppsala.folder, 'receipt.txt'), 'utf8'));
      const query = { node: receipt.node, number: receipt.number, boot: receipt.boot, nonce: '0'.repeat(32) };
      return () => readReceiptStanding(world.coordinator.running.attestReceipt(query).standing, query, signer).state;
    },
    /** Lists the members without whose reports nothing is deleted. */
    listUnreported: () =>
      (observe.mock.contexts.at(-1) as NodeToCoordinatorLogWatermarks)
        .list()
        .flatMap(({ name, until }) => (until === undefined ? [name] : []))
        .sort(),
    /** Runs a copy of Uppsala's folder, which only the members see. */
    async runClone() {
      const copy = world.copyOf(uppsala);
      world.coordinator.kill();
      await start(copy);
      copy.kill();
      await start(world.coordinator);
    },
    async drain() {
      uppsala.onEnd = () => {};
      await world.until(uppsala.command('drain'));
      uppsala.kill();
      await scene.until('Uppsala has left', () => getPeer().presence === 'left');
      await world.pass(6000);
    },
    /** Restores the coordinator, or rebuilds it from its key. Returns Uppsala's states from then on. */
    async recover(backup?: SimMachineBackup) {
      const { coordinator } = world;
      coordinator.burn();
      if (backup === undefined) coordinator.makeFromKey();
      else coordinator.restore(backup);
      await scene.restart(coordinator);
      const states = new Set<string>();
      coordinator.parts.registry.onChange(({ record }) => record.name === 'Uppsala' && states.add(record.state));
      await world.pass(2 * SETTLE_MS);
      return states;
    },
  };
}

function withStage(play: (stage: ReturnType<typeof createStage>) => Promise<void>) {
  return () =>
    runSimScenario({
      nodes: 3,
      async play(scene) {
        await scene.world.pass(SETTLE_MS);
        await play(createStage(scene));
      },
    }).finally(() => vi.restoreAllMocks());
}

/** Leaves the member list as the only evidence, as in members before 0.6.0. */
function withholdAnnouncements(): void {
  vi.spyOn(ResumptionStore.prototype, 'listUnreported').mockReturnValue(undefined);
}

describe.each(['a backup', 'its key'])('a coordinator recovered from %s', (source) => {
  const backUp = ({ world }: SimScenarioDriver) => (source === 'a backup' ? world.coordinator.backUp() : undefined);

  it(
    'knows that a drained node has left, and deletes without it',
    withStage(async ({ scene, world, uppsala, drain, recover, getPeer, listUnreported, keepReceipt }) => {
      const ada = await scene.user('ada', uppsala);
      await scene.dataset(ada);
      const backup = backUp(scene);
      await drain();
      const { receipt, leftAt } = getPeer().record;
      const getStanding = keepReceipt();
      expect(getStanding()).toBe('valid');
      scene.lose(uppsala);
      await recover(backup);
      expect(getStanding()).toBe('valid');
      expect(getPeer()).toMatchObject({ presence: 'left', record: { state: 'drained', receipt, leftAt } });
      await scene.until('all have reported', () => listUnreported().length === 0);
      await scene.restart(world.coordinator);
      expect(getPeer().presence).toBe('left');
    }),
  );

  it(
    'never believes the stale receipt of a node that drained, resumed, wrote and went offline',
    withStage(async ({ scene, world, uppsala, freiburg, lyon, drain, start, recover, listUnreported, keepReceipt }) => {
      withholdAnnouncements();
      const backup = backUp(scene);
      await drain();
      const getStanding = keepReceipt();
      lyon.kill();
      await start(uppsala);
      const ada = await scene.user('ada', uppsala);
      await scene.keepResult(ada, await scene.dataset(ada));
      for (const node of [uppsala, freiburg]) node.kill();
      const states = await recover(backup);
      await start(lyon);
      expect(JSON.stringify(world.coordinator.running.status())).toContain('reconnect or are revoked: Freiburg');
      expect(getStanding()).toBe('unconfirmed');
      await start(freiburg);
      expect(getStanding()).toBe('void');
      await scene.until('deletion waits only for Uppsala', () => listUnreported().join() === 'Uppsala');
      expect(states).not.toContain('drained');
      await start(uppsala);
    }),
  );

  it(
    'recovers a second drain, whatever the clocks said, and lets the node resume again',
    withStage(async ({ scene, world, uppsala, drain, start, recover, getPeer }) => {
      const setClocks = (offsetMs: number) => {
        for (const machine of world.machines) machine.calendar.offsetMs = offsetMs;
      };
      setClocks(2 * DAY_MS);
      await drain();
      const backup = backUp(scene);
      setClocks(DAY_MS);
      await start(uppsala);
      setClocks(0);
      await drain();
      await recover(backup);
      expect(getPeer().record).toMatchObject({ state: 'drained', receipt: '2' });
      await start(uppsala);
      expect(getPeer().record.state).toBe('serving');
      uppsala.kill();
      expect(await recover()).not.toContain('drained');
    }),
  );
});

it(
  'a node that drains after its clone has run counts as a member until it is revoked',
  withStage(async ({ scene, world, uppsala, listUnreported, start, runClone }) => {
    await runClone();
    uppsala.onEnd = () => {};
    await world.until(uppsala.command('drain'));
    uppsala.kill();
    await world.pass(SETTLE_MS);
    expect(world.trace.lastWords('coordinator').join()).toContain('or revoke it if it is gone');
    await start(world.coordinator);
    await scene.until('deletion waits only for Uppsala', () => listUnreported().join() === 'Uppsala');
    await scene.revoke(uppsala);
    expect(listUnreported()).toEqual([]);
  }),
);

it(
  'a node that restarts after its clone has run stays gone after a drain',
  withStage(async ({ world, uppsala, runClone, start, drain, getPeer }) => {
    await runClone();
    await start(uppsala);
    await drain();
    await world.pass(SETTLE_MS);
    expect(getPeer().presence).toBe('left');
  }),
);

it(
  'a backup of a drained node allows no deletion until the member lists show that it has resumed',
  withStage(async ({ scene, world, uppsala, drain, start, recover, getPeer, listUnreported, keepReceipt }) => {
    withholdAnnouncements();
    await drain();
    const getStanding = keepReceipt();
    const backup = world.coordinator.backUp();
    await start(uppsala);
    uppsala.kill();
    const failure = vi.spyOn(NodeMembershipList.prototype, 'page').mockImplementation(() => {
      throw trustErrors('members-full', { count: 0 });
    });
    await recover(backup);
    await world.pass(120_000);
    expect(listUnreported()).toEqual(['Freiburg', 'Lyon']);
    expect(getStanding()).toBe('unconfirmed');
    failure.mockRestore();
    await scene.until('deletion waits only for Uppsala', () => listUnreported().join() === 'Uppsala');
    expect(getPeer()).toMatchObject({ presence: 'away', record: { receipt: undefined } });
  }),
);

it.each(['restarted', 'rebuilt'])('members report a resumption that the coordinator missed before it was %s', (how) =>
  withStage(async ({ world, uppsala, freiburg, lyon, drain, start, recover, getPeer, listUnreported }) => {
    await drain();
    world.coordinator.kill();
    await start(uppsala);
    for (const node of world.nodes) node.kill();
    await start(freiburg, lyon);
    if (how === 'restarted') await start(world.coordinator);
    else expect(await recover()).not.toContain('drained');
    expect(getPeer().presence).toBe('away');
    expect(listUnreported()).toContain('Uppsala');
  })(),
);

it(
  'an upgraded coordinator shares earlier departures, and a revoked member is not awaited',
  withStage(async ({ scene, world, lyon, drain, start, recover, getPeer }) => {
    const olderVersion = vi.spyOn(DepartureTracker.prototype, 'publish').mockResolvedValue();
    await drain();
    world.coordinator.kill();
    olderVersion.mockRestore();
    await start(world.coordinator);
    scene.lose(lyon);
    expect(await recover()).not.toContain('drained');
    await scene.revoke(lyon);
    await scene.until('Uppsala has left', () => getPeer().presence === 'left');
  }),
);

it.each([
  { missed: 'a drain', copiesDrain: false, resumes: false },
  { missed: 'a resumption', copiesDrain: true, resumes: true },
  { missed: 'a drain and a resumption', copiesDrain: false, resumes: true },
])('a promoted standby learns of $missed', ({ copiesDrain, resumes }) =>
  withStandbyFixture(async ({ scene, world, pair, first }) => {
    const { uppsala, drain, start, getPeer } = createStage(scene);
    const second = await pair.enrol();
    if (!copiesDrain) second.kill();
    // The receipt then names a start that the standby may not know.
    await start(uppsala);
    await drain();
    second.kill();
    if (resumes) await start(uppsala);
    uppsala.kill();
    pair.lose(first);
    await scene.restart(second);
    await world.until(pair.promote());
    await world.pass(SETTLE_MS);
    expect(getPeer().presence).toBe(resumes ? 'away' : 'left');
  })(),
);
