/** Tests what a member hands over when it stops, and what it reports. All times are simulated. */

import { expect, it } from 'vitest';
import type { MemberNetworkClient } from '../../../node/app/member.js';
import type { StopRemainder } from '../../../node/network/away/stop-handover.js';
import { NODE_OPTIONS } from '../../../node/options.js';
import { computeTextBlobId } from '../../sim/executor.js';
import { runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';

const BYTES_PER_SECOND = 100_000;

const play = (script: (scene: SimScenarioDriver) => Promise<void>) => runSimScenario({ nodes: 3, play: script });

/** Gives a paused node the only copy of a file that takes `seconds` to send once. */
async function setUp(scene: SimScenarioDriver, seconds: number) {
  const { world } = scene;
  const home = scene.node('Uppsala');
  const anna = await scene.user('anna', home);
  const set = (name: string, value: unknown, node = home) => world.until(node.command('option', { name, value }));
  await set('replication.maxBytesPerSecond', BYTES_PER_SECOND);
  // The other nodes are paused too, because a new home would otherwise fetch the file.
  for (const node of world.nodes) await set('replication.paused', true, node);
  const text = 'ACGT\n'.repeat((seconds * BYTES_PER_SECOND) / 5);
  await scene.dataset(anna, text);
  world.onEnd = () => {};
  return {
    world,
    home,
    anna,
    resume: () => set('replication.paused', false),
    countCopies: () => world.machines.filter((one) => one !== home && one.hasBlob(computeTextBlobId(text))).length,
    findRow: () => world.coordinator.parts.registry.rows().find(({ name }) => name === home.name),
    async restore() {
      await world.until(home.start());
      for (const node of world.nodes) await set('replication.paused', false, node);
      await world.pass(10_000);
    },
  };
}

it('SIGTERM sends the only copy of a moved account, even after a deletion scan', () =>
  play(async (scene) => {
    const { world, home, anna, countCopies, findRow, restore } = await setUp(scene, 2);
    await scene.rehome(anna, scene.node('Freiburg'));
    await world.pass(70_000);
    expect([countCopies(), home.parts.replication.onlyHere().objects]).toEqual([0, 1]);
    await world.until(home.terminate());
    expect(countCopies()).toBeGreaterThan(0);
    expect(findRow()?.stop?.waitingText).toBe('');
    await restore();
  }));

it('SIGTERM keeps sending after all holders were down for a moment', () =>
  play(async (scene) => {
    const { world, home, countCopies, restore } = await setUp(scene, 10);
    const stopping = home.terminate();
    await world.pass(2000);
    const others = [world.coordinator, ...world.nodes.filter((node) => node !== home)];
    for (const other of others) other.kill();
    await world.pass(3000);
    for (const other of others) await world.until(other.start());
    await world.until(stopping);
    expect(countCopies()).toBeGreaterThan(0);
    await restore();
  }));

it('`stop` keeps its deadline and a set limit, moves no user, and reports what remains', () =>
  play(async (scene) => {
    const { world, home, anna, resume, findRow, restore } = await setUp(scene, 9);
    await scene.dataset(anna, 'TGCA\n'.repeat(180_000));
    await resume();
    const began = world.time.now;
    const { waiting, cause } = (await world.until(home.command('stop'))) as StopRemainder;
    expect([waiting.bytes > 0, cause]).toEqual([true, 'timeout']);
    await world.until(home.stop());
    expect(world.time.now - began).toBeLessThan(12_000);
    expect(scene.homeOf(anna)).toBe(home);
    await scene.restart(world.coordinator);
    expect(findRow()).toMatchObject({ stop: { waiting }, atRiskBytes: waiting.bytes, awayUntilMs: null });
    await restore();
    expect(findRow()?.stop).toBeUndefined();
  }));

it('`stop` with time for one copy sends one whole copy', () =>
  play(async (scene) => {
    const { world, home, resume, countCopies, restore } = await setUp(scene, 8);
    await resume();
    expect(await world.until(home.command('stop'))).toEqual({});
    await world.until(home.stop());
    expect(countCopies()).toBe(1);
    await restore();
  }));

it('`stop` admits no drain while it sends', () =>
  play(async (scene) => {
    const { world, home, resume, restore } = await setUp(scene, 8);
    await resume();
    const stopping = home.command('stop');
    await world.pass(1000);
    await expect(world.until(home.command('drain'))).rejects.toMatchObject({ code: 'away/stopping' });
    await world.until(stopping.then(() => home.stop()));
    await restore();
  }));

it('a restored coordinator does not show the stop in its backup, because the node may have crashed since', () =>
  play(async (scene) => {
    const { world, home, findRow, restore } = await setUp(scene, 1);
    await world.until(home.terminate());
    expect(findRow()?.stop).toBeDefined();
    const backup = world.coordinator.backUp();
    await scene.restart(home);
    await world.pass(10_000);
    // The members notice a folder that was put back only if it lacks a write.
    await scene.user('bob', home);
    await world.pass(20_000);
    home.kill();
    scene.putBack(world.coordinator, backup);
    await scene.restart(world.coordinator);
    await world.pass(30_000);
    expect(findRow()?.stop).toBeUndefined();
    await restore();
  }));

it('`stop` respects a pause, and names it', () =>
  play(async (scene) => {
    const { world, home, countCopies, restore } = await setUp(scene, 1);
    expect(await world.until(home.command('stop'))).toMatchObject({ cause: 'paused' });
    await world.until(home.stop());
    expect(countCopies()).toBe(0);
    await restore();
  }));

it.each([
  ['lifts a default limit', false],
  ['keeps a limit that is set to its default value', true],
])('`stop` %s', (_name, isSet) =>
  play(async (scene) => {
    const { world, home, restore } = await setUp(scene, 1);
    const set = (name: string, value: unknown) => world.until(home.command('option', { name, value }));
    await set('replication.maxBytesPerSecond', null);
    for (const name of ['replication.busyBytesPerSecond', 'replication.repairBytesPerSecond'] as const)
      if (isSet) await set(name, NODE_OPTIONS[name].default);
    const member = home.parts.neighbours.now as MemberNetworkClient;
    const pace = member.blobReplicator.allowance.pacer(true);
    expect(pace?.(0)).toBeDefined();
    await world.until(home.command('stop'));
    expect(pace?.(0) !== undefined).toBe(isSet);
    member.asks('anyone', false)();
    expect(member.blobReplicator.pace(0) !== undefined).toBe(isSet);
    await world.until(home.stop());
    await restore();
  }),
);
