/**
 * What a user waits for the API, through the network's address, while her node copies a large dataset to the repository
 * and to another node as fast as its defaults allow; and how fast these copies go, with her requests and without.
 */
import type { RunningNode } from '../../bin/demo/network.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { Figures, percentile, type Row } from './rows.js';
import { MiB, SmallNetwork } from './small-network.js';

export interface InterfereOptions {
  runs: number;
  largeMib: number;
  /** Requests a second. */
  requests: number;
  /** How long the API is measured at rest: half before the copying, half after it. */
  seconds: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

const COPIES = 2;
const DATASETS = 20;
/** Code that is not compiled yet would make the figure at rest look worse, and the ratio better. */
const WARM_UP_REQUESTS = 1000;
/** After so long a node has forgotten the last request. */
const QUIET_MS = 5000;

export async function benchInterfere(options: InterfereOptions): Promise<Row[]> {
  const figures = new Figures();
  for (let run = 0; run < options.runs; run++) {
    const rows = await SmallNetwork.run(options, (network, home) => interfere(network, home, options));
    for (const row of rows) figures.add(row);
  }
  return figures.medians();
}

async function interfere(network: SmallNetwork, home: RunningNode, options: InterfereOptions): Promise<Row[]> {
  const { largeMib, requests, seconds, say, signal } = options;
  const { user, history } = network;
  await network.addNode('Holder');
  for (let made = 0; made < DATASETS; made++) await user.paste(history, `line ${made}\n`);
  // As in a page that is used: mostly reads, and now and then a change, which is fsynced.
  const request = (turn: number) =>
    turn % 10 === 0 ? user.rename(history, `name ${systemClock.now()}`) : user.contents(history);
  const pause = (isPaused: boolean) => home.command('config', 'set', 'replication.paused', String(isPaused));
  const prepare = async () => {
    await pause(true);
    await network.upload(largeMib);
    await sleep(systemClock, QUIET_MS, signal);
  };
  const copyRate = async () => {
    const begun = systemClock.monotonic();
    await network.untilSafe(home);
    return (COPIES * largeMib * MiB) / 1000 / (systemClock.monotonic() - begun);
  };
  const atRest = () => waitsDuring(sleep(systemClock, seconds * 500, signal), requests, request);

  say(`copying ${largeMib} MiB while nobody asks`);
  await prepare();
  await pause(false);
  const rateAlone = await copyRate();

  say('requests at rest');
  for (let turn = 0; turn < WARM_UP_REQUESTS; turn++) await request(turn);
  const before = await atRest();

  say('requests while as much again is copied');
  await prepare();
  // She is at work when the copying begins. These waits do not count: the command that begins it is a process too.
  await waitsDuring(pause(false), requests, request);
  const rate = copyRate();
  const replicating = await waitsDuring(rate, requests, request);
  const rest = [...before, ...(await atRest())];
  say(`${rest.length} requests at rest, ${replicating.length} while replicating`);
  const row = (metric: string, value: number, unit: string): Row => ({ case: 'ours', metric, value, unit });
  return [
    row('p99_rest', percentile(rest, 0.99), 'ms'),
    row('p99_replicating', percentile(replicating, 0.99), 'ms'),
    row('p50_rest', percentile(rest, 0.5), 'ms'),
    row('p50_replicating', percentile(replicating, 0.5), 'ms'),
    row('rate', await rate, 'MB/s'),
    row('rate_alone', rateAlone, 'MB/s'),
  ];
}

/** Requests leave on schedule, whether earlier ones are answered or not: a stall counts for all that it holds up. */
async function waitsDuring(
  work: Promise<unknown>,
  perSecond: number,
  request: (turn: number) => Promise<unknown>,
): Promise<number[]> {
  const waits: Promise<number>[] = [];
  const send = () => {
    const sent = systemClock.monotonic();
    const wait = request(waits.length).then(() => systemClock.monotonic() - sent);
    wait.catch(() => {}); // thrown below
    waits.push(wait);
  };
  send();
  await work.finally(systemClock.every(1000 / perSecond, send));
  return Promise.all(waits);
}
