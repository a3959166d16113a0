/** What the commands, events and metrics of the coordinator and of another node say about a member that has gone. */
import { expect, it } from 'vitest';
import { formatPeerTable } from '../../../bin/coordinator-commands/peer-table.js';
import { formatNodePeers } from '../../../bin/node-commands/peers.js';
import { declareNetworkNodeMetrics } from '../../../coordinator/app/node-metrics.js';
import { describePeerChanges } from '../../../coordinator/watch/event-recorder.js';
import { registerNetworkMetrics } from '../../../node/status/network-metrics.js';
import type { NodeStatusReport } from '../../../node/status/node-status.js';
import { formatNodeStatus } from '../../../node/status/status-text.js';
import { describeMemberStatus, type MemberStatus } from '../../../protocol/membership/member-status.js';
import { Metrics } from '../../../protocol/ops/monitor/metrics.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';

/** Longer than every timeout after which a silent node counts as dead or overdue. */
const SETTLE_MS = 60_000;

/** Lyon is the member that goes, and Uppsala the one that watches. */
class Screens {
  readonly member: NodeMachine;
  readonly watcher: NodeMachine;

  constructor(private readonly scene: SimScenarioDriver) {
    this.member = scene.node('Lyon');
    this.watcher = scene.node('Uppsala');
    this.member.onEnd = () => {};
  }

  settle(): Promise<void> {
    return this.scene.world.pass(SETTLE_MS);
  }

  async restart(machine: Parameters<SimScenarioDriver['restart']>[0]): Promise<void> {
    await this.scene.restart(machine);
    await this.settle();
  }

  /** Collects the events about the member, until the coordinator stops. */
  recordEvents(): string[] {
    const { registry } = this.scene.world.coordinator.parts;
    const events: string[] = [];
    let before = registry.get(this.member.key.peerId);
    registry.onChange((after) => {
      if (after.record.peerId !== this.member.key.peerId) return;
      events.push(...describePeerChanges(before, after).map(({ text }) => text));
      before = after;
    });
    return events;
  }

  async expectAtNode(status: MemberStatus): Promise<void> {
    const report = (await this.scene.world.until(this.watcher.command('status'))) as NodeStatusReport;
    const entry = report.peers.find(({ name }) => name === 'Lyon');
    expect([entry?.status, entry?.liveness === 'dead' && status !== 'silent']).toEqual([status, status === 'dead']);
    expect(formatNodePeers(report).join('\n')).toMatch(new RegExp(`^Lyon +${describeMemberStatus(status)} `, 'm'));
    const text = formatNodeStatus(report, []).join('\n');
    expect([/^Down.*Lyon/m.test(text), /^Stopped.*Lyon/m.test(text)]).toEqual([
      status === 'dead',
      status === 'stopped',
    ]);
    const metrics = Metrics.create(silentLogger);
    registerNetworkMetrics(metrics, this.watcher.parts);
    expect((await metrics.scrape()).text).toContain(`galaxy_members{state="dead"} ${Number(status === 'dead')}`);
  }

  async expectAtCoordinator(status: MemberStatus): Promise<void> {
    const { running, parts } = this.scene.world.coordinator;
    const listing = running.peers();
    expect(formatPeerTable(listing).join('\n')).toMatch(new RegExp(`^Lyon +${describeMemberStatus(status)} `, 'm'));
    const codes = listing.conditions.filter(({ node }) => node?.name === 'Lyon').map(({ code }) => code);
    expect(codes.includes('node-down')).toBe(status === 'dead' || status === 'silent');
    const metrics = Metrics.create(silentLogger);
    declareNetworkNodeMetrics(metrics, parts);
    const { text: series } = await metrics.scrape();
    expect(series).toContain(`galaxy_network_nodes{state="serving"} ${status === 'serving' ? 3 : 2}`);
    expect(series).toContain(`galaxy_network_presence{presence="dead"} ${Number(status === 'dead')}`);
    expect(series.includes('stopped_timestamp_seconds{node="Lyon"')).toBe(status === 'stopped' || status === 'away');
  }

  async expectEverywhere(status: MemberStatus): Promise<void> {
    await this.expectAtCoordinator(status);
    await this.expectAtNode(status);
  }
}

function play(script: (screens: Screens, scene: SimScenarioDriver) => Promise<void>): Promise<void> {
  return runSimScenario({
    nodes: 3,
    async play(scene) {
      const screens = new Screens(scene);
      await screens.settle();
      await script(screens, scene);
      await screens.restart(screens.member);
      await screens.expectEverywhere('serving');
    },
  });
}

const ENDINGS = {
  stop: (node: NodeMachine) => node.stop(),
  away: (node: NodeMachine) => node.command('away').then(() => node.stop()),
  SIGTERM: (node: NodeMachine) => node.terminate(),
  'a drain': (node: NodeMachine) => node.command('drain').then(() => node.stop()),
  'a kill': async (node: NodeMachine) => node.kill(),
};

it.each<[keyof typeof ENDINGS, MemberStatus]>([
  ['stop', 'stopped'],
  ['away', 'away'],
  ['SIGTERM', 'away'],
  ['a drain', 'drained'],
  ['a kill', 'dead'],
])('after %s, a member is %s everywhere, also without the coordinator and after restarts', (ending, status) =>
  play(async (screens, { world }) => {
    const events = screens.recordEvents();
    await world.until(ENDINGS[ending](screens.member));
    await screens.settle();
    await screens.expectEverywhere(status);
    expect(events.includes('Lyon is considered dead')).toBe(status === 'dead');
    world.coordinator.kill();
    await screens.settle();
    await screens.expectAtNode(status);
    await screens.restart(world.coordinator);
    await screens.expectEverywhere(status);
    await screens.restart(screens.watcher);
    await screens.expectEverywhere(status);
  }),
);

it.each<[keyof typeof ENDINGS, MemberStatus]>([
  ['stop', 'stopped'],
  ['SIGTERM', 'stopped'],
  ['a kill', 'dead'],
])('after %s during its outage, the coordinator learns from the other nodes that a member is %s', (ending, status) =>
  play(async (screens, scene) => {
    const { world } = scene;
    world.coordinator.kill();
    await screens.settle();
    await world.until(ENDINGS[ending](screens.member));
    await screens.settle();
    await screens.expectAtNode(status);
    await scene.restart(world.coordinator);
    const events = screens.recordEvents();
    await screens.settle();
    await screens.expectEverywhere(status);
    expect(events).toEqual([status === 'dead' ? 'Lyon is considered dead' : 'Lyon was stopped']);
  }),
);

it.each(['stop', 'away'] as const)('a member that returned from %s and was killed during an outage is dead', (ending) =>
  play(async (screens, { world }) => {
    await world.until(ENDINGS[ending](screens.member));
    world.coordinator.kill();
    await screens.restart(screens.member);
    await screens.expectAtNode('serving');
    screens.member.kill();
    await screens.settle();
    await screens.expectAtNode('dead');
    await screens.restart(world.coordinator);
    await screens.expectEverywhere('dead');
  }),
);

it('a member whose end no running machine has seen is neither serving nor dead', () =>
  play(async (screens, scene) => {
    const { world } = scene;
    world.coordinator.kill();
    for (const node of world.nodes) await world.until(node.stop());
    await screens.restart(screens.watcher);
    await screens.expectAtNode('unknown');
    await scene.restart(world.coordinator);
    await screens.restart(scene.node('Freiburg'));
    await screens.expectEverywhere('silent');
  }));

it('a drained node is not reported as dead when other nodes see its next start before the coordinator does', () =>
  play(async (screens, scene) => {
    const { world } = scene;
    await world.until(ENDINGS['a drain'](screens.member));
    await screens.settle();
    const events = screens.recordEvents();
    const reconnect = scene.cutOff(screens.member, [world.coordinator]);
    const starting = screens.member.start();
    const { registry } = world.coordinator.parts;
    await scene.until('the receipt is void', () => registry.get(screens.member.key.peerId)?.record.state !== 'drained');
    await world.pass(2000);
    await screens.expectAtCoordinator('joining');
    reconnect();
    await world.until(starting);
    await screens.settle();
    expect(events).toEqual(['Lyon restarted', 'Lyon is serving users']);
  }));
