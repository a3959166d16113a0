import { Readable } from 'node:stream';
import { afterEach, expect, it } from 'vitest';
import {
  JobOutcomeOutbox,
  type JobOutcomeOutboxDeps,
  RETAINED_SENT_JOB_OUTCOMES_MAX,
  SENT_JOB_OUTCOME_RETENTION_MS,
} from '../../../../node/jobs/handover/outbox.js';
import { JOB_DB_NAMESPACES } from '../../../../node/jobs/namespaces.js';
import type { JobOutcome } from '../../../../protocol/account/entries.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { FakeLeases } from '../../../fixtures/node/jobs/fakes.js';
import { ANNA_ACCOUNT_ID } from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';

const outboxes: JobOutcomeOutbox[] = [];

afterEach(async () => {
  for (const outbox of outboxes.splice(0)) await outbox.stop();
});

/** Starts an outbox on a node that is not home to any account. `delivered` lists the delivered job ids in order. */
async function startOutbox(store = new MemoryStore(), clock = new ManualClock()) {
  const delivered: string[] = [];
  const log = { view: async () => ({ get: () => undefined }) } as unknown as JobOutcomeOutboxDeps['log'];
  const blobs = {} as JobOutcomeOutboxDeps['blobs'];
  const home = { deliver: async (_account: string, { id }: JobOutcome) => void delivered.push(id) };
  const leases = new FakeLeases('node-b');
  const outbox = new JobOutcomeOutbox(
    { log, leases, store, blobs, clock, logger: silentLogger, home, secrets: undefined },
    { retryMs: 1000, retryMaxMs: 1000 },
  );
  outboxes.push(outbox);
  await outbox.start();
  const rows = async () => {
    const keys: string[] = [];
    for await (const [key] of store.iterate(JOB_DB_NAMESPACES.outbox)) keys.push(key);
    return keys;
  };
  const post = async (job: string) => {
    await outbox.post(ANNA_ACCOUNT_ID, outcome(job, clock.now()), []);
    await nextTick();
    expect(outbox.size).toBe(0);
  };
  return { outbox, store, clock, delivered, rows, post, home, blobs };
}

function outcome(id: string, endedAt: number): JobOutcome {
  const run = { epoch: 1, attempt: 1, executor: 'node-b', state: 'ok' as const, exitCode: 0, startedAt: endedAt - 5 };
  return { id, ...run, endedAt, commandLine: '', stdout: '', stderr: '', outputs: {} };
}

const nextTick = () => new Promise((resolve) => setImmediate(resolve));
const numbered = (at: number) => `job${String(at).padStart(5, '0')}`;

it('resends delivered outcomes after days offline until the home node responds, without blocking a drain', async () => {
  const { outbox, clock, delivered, rows, post, home } = await startOutbox();
  await post('a');
  await post('b');
  clock.advance(3 * SENT_JOB_OUTCOME_RETENTION_MS);
  const { deliver } = home;
  home.deliver = () => Promise.reject(new Error('the home is down'));
  outbox.repeatDelivered();
  await nextTick();
  expect(outbox.size).toBe(0);
  home.deliver = deliver;
  clock.advance(1000);
  await nextTick();
  expect(delivered).toEqual(['a', 'b', 'b', 'a']);
  expect(await rows()).toEqual([]);
});

it('retains a delivered outcome and protects its outputs for a day', async () => {
  const { outbox, store, clock, delivered, rows, post } = await startOutbox();
  const began = clock.now() - 5;
  await post('a');
  clock.advance(SENT_JOB_OUTCOME_RETENTION_MS);
  expect([...outbox.startsOfRuns()]).toEqual([began]);
  expect(outbox.brings(ANNA_ACCOUNT_ID, ['a', 'b'])).toEqual(new Set(['a']));
  await nextTick();
  expect(delivered).toEqual(['a', 'a']);
  clock.advance(SENT_JOB_OUTCOME_RETENTION_MS + 1);
  expect([...outbox.startsOfRuns()]).toEqual([]);
  const again = await startOutbox(store, clock);
  expect(again.outbox.brings(ANNA_ACCOUNT_ID, ['a'])).toEqual(new Set());
  expect(again.delivered).toEqual([]);
  await again.post('b');
  expect(await rows()).toEqual(['b-1']);
});

it('evicts the oldest delivered outcomes at the limit, without delaying new ones', async () => {
  const { outbox, delivered, rows, post } = await startOutbox();
  for (let at = 0; at < RETAINED_SENT_JOB_OUTCOMES_MAX + 2; at++) await post(numbered(at));
  expect(delivered).toHaveLength(RETAINED_SENT_JOB_OUTCOMES_MAX + 2);
  expect(await rows()).toHaveLength(RETAINED_SENT_JOB_OUTCOMES_MAX);
  expect(outbox.brings(ANNA_ACCOUNT_ID, [0, 1, 2].map(numbered))).toEqual(new Set([numbered(2)]));
});

it("reads an outcome's list of files once for all requests, and again only after a failure", async () => {
  const { outbox, clock, blobs } = await startOutbox();
  const out = ['x', 'y'].map((blob) => ({ role: 'extra', path: blob, blob, size: 1 }));
  const list = Buffer.from(JSON.stringify({ version: 1, datasets: [], collections: {}, files: { out }, said: {} }));
  await outbox.post(ANNA_ACCOUNT_ID, { ...outcome('a', clock.now()), found: { blob: 'list', size: list.length } }, []);
  let reads = 0;
  blobs.read = async function* () {
    if (++reads === 1) throw new Error('too many open files');
    yield list;
  };
  const producers = (blob: string) => Readable.from(outbox.producersOf(blob)).toArray();
  expect(await producers('x')).toEqual([]);
  expect(await Promise.all(['x', 'y', 'z'].map(producers))).toEqual([[ANNA_ACCOUNT_ID], [ANNA_ACCOUNT_ID], []]);
  expect(reads).toBe(2);
});
