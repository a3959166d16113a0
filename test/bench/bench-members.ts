/**
 * Simulates networks too large for one machine, to measure how fast a membership change spreads and what it costs each
 * member. Times and message counts come from failure detectors in virtual time, CPU time from one real node.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PEER_FIRST_REDIAL_DELAY_MS } from '../../node/peers/contacts.js';
import type { Liveness } from '../../protocol/membership/liveness.js';
import { getSimulatedPeerName, MembershipSimulator } from '../support/network-sim.js';
import { MembershipBenchNode } from './members/one-node.js';
import { type BenchResultRow, BenchResults } from './rows.js';

type RecordMetric = (metric: string, value: number, unit: string) => void;

const DETECTION_TIMEOUT_MS = 20_000;
const REST_SECONDS = 600;
const BUSY_SECONDS = 30;
const CHANGES_A_SECOND = 10;

export async function benchMembers(options: {
  runs: number;
  members: readonly number[];
  signal: AbortSignal;
}): Promise<BenchResultRow[]> {
  const figures = new BenchResults();
  const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-members-'));
  try {
    for (let seed = 1; seed <= options.runs; seed++) {
      for (const members of options.members) {
        options.signal.throwIfAborted();
        const add: RecordMetric = (metric, value, unit) => figures.add({ case: String(members), metric, value, unit });
        measurePropagation(members, seed, add);
        await measureCpuCost(members, join(folder, 'peers.json'), add);
      }
    }
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
  return figures.medians();
}

function measurePropagation(members: number, seed: number, add: RecordMetric): void {
  const sim = new MembershipSimulator({
    members,
    seed,
    loss: 0.01,
    missed: 0.01,
    redialMs: PEER_FIRST_REDIAL_DELAY_MS,
  });
  const seen = (event: 'start' | 'leave' | 'crash' | 'cut', index: number, to: Liveness) => {
    const since = sim.now;
    sim[event](getSimulatedPeerName(index));
    sim.run(DETECTION_TIMEOUT_MS);
    const at = sim.allSaw(getSimulatedPeerName(index), to);
    if (at === undefined) throw new Error(`not all of ${members} members saw a ${event} (seed ${seed})`);
    return (at - since) / 1000;
  };
  sim.run(3000);
  add('join_all', seen('start', members, 'alive'), 's');
  add('leave_all', seen('leave', 0, 'left'), 's');
  add('crash_all', seen('crash', 1, 'dead'), 's');
  add('cut_all', seen('cut', 2, 'dead'), 's');
  const nodes = [...sim.nodes.values()];
  add('connections', Math.max(...nodes.map(({ connections }) => connections.size)), 'most');
  add('messages', Math.max(...nodes.map(({ load }) => load)) / (sim.now / 1000), '1/s');
}

async function measureCpuCost(members: number, file: string, add: RecordMetric): Promise<void> {
  const node = await MembershipBenchNode.start(members, file);
  const cpuMs = async (work: () => Promise<void>) => {
    const before = process.cpuUsage();
    await work();
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 1000;
  };
  const first = node.announcements(members - 1);
  const changes = node.announcements(BUSY_SECONDS * CHANGES_A_SECOND);
  const start = async () => {
    for (const announcement of first) node.hear(announcement);
    for (let second = 0; second < 5; second++) await node.pass(1000);
  };
  const rest = async () => {
    for (let second = 0; second < REST_SECONDS; second++) await node.pass(1000);
  };
  const busy = async () => {
    for (const announcement of changes) {
      node.hear(announcement);
      await node.pass(1000 / CHANGES_A_SECOND);
    }
  };
  try {
    add('cpu_start', await cpuMs(start), 'ms');
    add('cpu_rest', (await cpuMs(rest)) / REST_SECONDS, 'ms/s');
    add('cpu_changes', (await cpuMs(busy)) / BUSY_SECONDS, 'ms/s');
  } finally {
    await node.stop();
  }
}
