/**
 * Measures failover. After a user's home node is killed: the time until the network address serves the history again,
 * and until a large download starts at a new home without a copy. After the active coordinator is killed: the time
 * until the standby, elected through etcd, accepts a sign-up.
 */
import { mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { listBlobFiles } from '../../bin/demo/hashes.js';
import type { RunningDemoNode } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import type { RunningEtcd } from '../support/etcd.js';
import { startEtcd } from '../support/etcd.js';
import { startStandby } from '../support/standby-process.js';
import { type BenchResultRow, BenchResults } from './rows.js';
import { BENCH_STEP_TIMEOUT_MS, MiB, SmallNetwork } from './small-network.js';
import { pollUntilTrue } from './transfer/programs.js';

export interface FailoverBenchOptions {
  runs: number;
  largeMib: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

/** Arguments that make the repository hold the only replica, so that the new home node lacks the dataset. */
const ONE_COPY = ['--set', 'replication.copies=1'];
/** Period after its start in which the coordinator reassigns no home nodes (`liveness.startGraceMs`). */
const START_GRACE_MS = 15_000;

export async function benchFailover(options: FailoverBenchOptions): Promise<BenchResultRow[]> {
  const figures = new BenchResults();
  for (let run = 0; run < options.runs; run++) {
    const setting = { signal: options.signal, homeArguments: ONE_COPY };
    const rows = await SmallNetwork.run(setting, (network, home) => failOver(network, home, options));
    for (const row of rows) figures.add(row);
    figures.add(await takeOverWithEtcd(options));
  }
  return figures.medians();
}

async function failOver(
  network: SmallNetwork,
  home: RunningDemoNode,
  options: FailoverBenchOptions,
): Promise<BenchResultRow[]> {
  const { largeMib, say, signal } = options;
  const { user, history } = network;
  const now = systemClock.monotonic;
  const graceEnd = now() + START_GRACE_MS;
  const others = [await network.addNode('Second', ONE_COPY), await network.addNode('Third', ONE_COPY)];
  say(`uploading ${largeMib} MiB and waiting for replication`);
  const { id, sha256 } = await network.upload(largeMib);
  await network.untilSafe(home);
  await sleep(systemClock, Math.max(0, graceEnd - now()), signal);

  say('killing the home node');
  const killed = now();
  await home.program.killGroup();
  const isAnswered = async () => {
    signal.throwIfAborted();
    const items = await user.contents(history).catch(() => []);
    return items.some((item) => item.id === id && item.state === 'ok');
  };
  await pollUntilTrue('a successful response', isAnswered, BENCH_STEP_TIMEOUT_MS);
  const answered = now();
  for (const node of others) await assertLacks(node, largeMib * MiB);

  const asked = now();
  let firstByte = Number.POSITIVE_INFINITY;
  const got = await user.download(id, () => {
    firstByte = Math.min(firstByte, now());
  });
  if (got.sha256 !== sha256) throw new Error('the download differs from the upload');
  return [
    { case: 'ours', metric: 'first_answer', value: (answered - killed) / 1000, unit: 's' },
    { case: 'ours', metric: 'first_byte', value: (firstByte - asked) / 1000, unit: 's' },
    { case: 'ours', metric: 'download', value: got.bytes / 1000 / (now() - asked), unit: 'MB/s' },
  ];
}

async function takeOverWithEtcd(options: FailoverBenchOptions): Promise<BenchResultRow> {
  const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-etcd-'));
  let etcd: RunningEtcd | undefined;
  try {
    etcd = await startEtcd(folder);
    const coordinatorArguments = ['--set', `etcd.endpoints=["${etcd.url}"]`];
    return await SmallNetwork.run({ signal: options.signal, coordinatorArguments }, (small, home) =>
      takeOver(small, home, options),
    );
  } finally {
    await etcd?.stop();
    await rm(folder, { recursive: true, force: true });
  }
}

async function takeOver(
  small: SmallNetwork,
  node: RunningDemoNode,
  { say, signal }: FailoverBenchOptions,
): Promise<BenchResultRow> {
  for (const name of ['Second', 'Third']) await small.addNode(name);
  await startStandby(small.network);
  say('killing the active coordinator');
  const killed = systemClock.monotonic();
  await small.network.coordinator?.killGroup();
  let count = 0;
  const signsUp = () => {
    signal.throwIfAborted();
    const name = `user-${count++}`;
    return new SimulatedUser(node.ready.url).signUp(`${name}@example.org`, name, 'a password for the bench').then(
      () => true,
      () => false,
    );
  };
  await pollUntilTrue('a sign-up', signsUp, BENCH_STEP_TIMEOUT_MS, 500);
  return { case: 'standby', metric: 'first_sign_up', value: (systemClock.monotonic() - killed) / 1000, unit: 's' };
}

async function assertLacks(node: RunningDemoNode, bytes: number): Promise<void> {
  for (const file of await listBlobFiles(node.folder, { unfinished: true })) {
    if ((await stat(file)).size === bytes)
      throw new Error(`${node.place.name} had the dataset before it was requested`);
  }
}
