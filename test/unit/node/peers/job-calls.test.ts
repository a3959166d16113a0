import { afterEach, describe, expect, it } from 'vitest';
import { jobErrors } from '../../../../node/jobs/errors.js';
import type { RemoteJobStatus } from '../../../../node/jobs/handover/remote-runs.js';
import type { RemoteJob } from '../../../../node/jobs/queue/tracked.js';
import { JobHandoverRpcEndpoint } from '../../../../node/peers/job-calls.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { TestHostPool } from '../../../fixtures/protocol/runtime/p2p/fixture.js';
import { HANG_MS } from '../../../support/deadlines.js';

const ANNA = '00000000000000a1';
const BERT = '00000000000000a2';
const [FIRST, SECOND, THIRD] = ['00000000000000c1', '00000000000000c2', '00000000000000c3'];
const hosts = new TestHostPool();

afterEach(() => hosts.stop());

/** Starts two connected nodes, and records the reports of abandoned jobs that they receive. */
async function nodes() {
  const [home, executor] = [await hosts.start(), await hosts.start()];
  await executor.connect(home.peerId, home.addresses(), AbortSignal.timeout(HANG_MS));
  const received: string[][] = [];
  const known = new Map<string, RemoteJobStatus>([
    [`${ANNA}/${FIRST}`, 'running'],
    [`${BERT}/${SECOND}`, 'finished'],
  ]);
  const across = {
    acceptOutcome: async () => {},
    acceptGaveUp: async (...args: string[]) => {
      received.push(args);
      if (args[0] === BERT) throw jobErrors('not-home', { job: args[1] ?? '' });
    },
    wordsOn: async (account: string, jobs: readonly string[]) =>
      new Map(jobs.map((job) => [job, known.get(`${account}/${job}`) ?? ('unknown' as const)])),
  };
  let homeOf: string | undefined = home.peerId;
  const calls = (host: typeof home) =>
    new JobHandoverRpcEndpoint({ host, across, homeOf: async () => homeOf, clock: systemClock, log: silentLogger });
  await calls(home).serve();
  await calls(executor).serve();
  return { home, executor, calls, received, setHome: (peer: string | undefined) => (homeOf = peer) };
}

const item = (account: string, job: string, peer: string): RemoteJob => ({
  account,
  job,
  peer,
  boot: undefined,
  isUpload: false,
});

describe('job calls between nodes', () => {
  it('an abandoned job is reported to the home node with its sender and a single-line, printable reason', async () => {
    const { executor, calls, received } = await nodes();
    await calls(executor).gaveUp(ANNA, FIRST as string, 'its handler\n\u001b[31mdied', AbortSignal.timeout(HANG_MS));
    expect(received).toEqual([[ANNA, FIRST, executor.peerId, 'its handler [31mdied']]);
  });

  it('a rejection is passed to the caller, and an unknown home node is an error', async () => {
    const { executor, calls, setHome } = await nodes();
    const report = () => calls(executor).gaveUp(BERT, SECOND as string, 'left', AbortSignal.timeout(HANG_MS));
    await expect(report()).rejects.toMatchObject({ code: 'jobs/not-home' });
    setHome(undefined);
    await expect(report()).rejects.toThrow(/is unknown/);
  });

  it('the home node can query the jobs of several accounts in one call', async () => {
    const { home, executor, calls } = await nodes();
    const queried = [
      item(ANNA, FIRST as string, executor.peerId),
      item(BERT, SECOND as string, executor.peerId),
      // A job that is queried under the wrong account is unknown.
      item(BERT, FIRST as string, executor.peerId),
      item(ANNA, THIRD as string, executor.peerId),
    ];
    const first = await calls(home).ask(executor.peerId, queried.slice(0, 2), AbortSignal.timeout(HANG_MS));
    expect([...first]).toEqual([
      [FIRST, 'running'],
      [SECOND, 'finished'],
    ]);
    const second = await calls(home).ask(executor.peerId, queried.slice(2), AbortSignal.timeout(HANG_MS));
    expect([...second.values()]).toEqual(['unknown', 'unknown']);
    expect((await calls(home).ask(executor.peerId, [], AbortSignal.timeout(HANG_MS))).size).toBe(0);
  });
});
