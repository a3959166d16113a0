import { afterEach, describe, expect, it, vi } from 'vitest';
import { alwaysFailingJobReportClient, type HomeNodeJobReportClient } from '../../../../node/jobs/handover/outbox.js';
import {
  classifyPeerLiveness,
  getReclaimGraceMs,
  type PeerLivenessInfo,
  REMOTE_JOB_POLL_INITIAL_MS,
  REMOTE_JOB_POLL_MS_MAX,
  RemoteJobMonitor,
  type RemoteJobStatus,
  UPLOAD_JOB_RECLAIM_DELAY_FACTOR,
} from '../../../../node/jobs/handover/remote-runs.js';
import { JOB_DB_NAMESPACES } from '../../../../node/jobs/namespaces.js';
import type { RemoteJob } from '../../../../node/jobs/queue/tracked.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { FakeExecutor } from '../../../fixtures/node/jobs/fakes.js';
import {
  ANNA_ACCOUNT_ID,
  BERT_ACCOUNT_ID,
  JOB_HISTORY_ID,
  JobManagerFixture,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { HANG_MS } from '../../../support/deadlines.js';
import { ManualClock } from '../../../support/manual-clock.js';

const GRACE_MS = 60_000;
const DAY_MS = 86_400_000;

class FakePeers {
  readonly clock = new ManualClock();
  readonly liveness = new Map<string, PeerLivenessInfo>();
  registered = true;
  /** The job status that node B reports. When undefined, the query fails. */
  answer: RemoteJobStatus | undefined = 'running';
  readonly asked: string[][] = [];
  private readonly listeners = new Set<() => void>();

  setLiveness(report: PeerLivenessInfo | undefined): void {
    if (report === undefined) this.liveness.delete('node-b');
    else this.liveness.set('node-b', report);
    this.notify();
  }

  notify(): void {
    for (const listener of this.listeners) listener();
  }

  async ask(_peer: string, jobs: readonly { job: string }[]): Promise<Map<string, RemoteJobStatus>> {
    this.asked.push(jobs.map(({ job }) => job));
    const { answer } = this;
    if (answer === undefined) throw new Error('no answer');
    return new Map(jobs.map(({ job }) => [job, answer]));
  }

  status(peer: string): PeerLivenessInfo | undefined {
    return this.liveness.get(peer);
  }

  onChange(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }
}

const reachable: PeerLivenessInfo = { state: 'draining', routable: true, boot: 4 };
const silent: PeerLivenessInfo = { ...reachable, routable: false };
const monitors: RemoteJobMonitor[] = [];

afterEach(async () => {
  for (const monitor of monitors.splice(0)) await monitor.stop();
  await removeJobFixtures();
});

/** Sets up node A as the account's new home node while one of its jobs is still running on node B. */
async function setUpNewHome(report: PeerLivenessInfo | undefined = reachable) {
  const fixture = await (await JobManagerFixture.create()).open();
  fixture.fake.slotCount = 0;
  const { job } = await fixture.submit('a');
  await fixture.jobs.across.release(ANNA_ACCOUNT_ID);
  fixture.leases.set(ANNA_ACCOUNT_ID, 2);
  await fixture.jobs.across.adopt(ANNA_ACCOUNT_ID, new Map([[job, { peer: 'node-b', boot: 4 }]]));
  fixture.fake.slotCount = 2;
  const peers = new FakePeers();
  peers.setLiveness(report);
  const monitor = await startMonitor(fixture, peers);
  return { fixture, job, peers, monitor };
}

/** Starts a remote job monitor and waits for its first check. */
async function startMonitor(fixture: JobManagerFixture, peers: FakePeers): Promise<RemoteJobMonitor> {
  const deps = {
    jobs: fixture.jobs.across,
    ask: (...question: Parameters<FakePeers['ask']>) => peers.ask(...question),
    peers,
    coordinator: peers,
    clock: peers.clock,
    logger: silentLogger,
  };
  const monitor = new RemoteJobMonitor(deps, { graceMs: GRACE_MS });
  monitors.push(monitor);
  await monitor.start();
  await nextTick();
  return monitor;
}

const nextTick = () => new Promise((resolve) => setImmediate(resolve));

describe('classifyPeerLiveness', () => {
  it.each<[string, PeerLivenessInfo | undefined, number | undefined, 'there' | 'silent' | 'gone']>([
    ['is draining and reachable', reachable, 4, 'there'],
    ['has no recorded boot number', reachable, undefined, 'there'],
    ['is unreachable', silent, 4, 'silent'],
    ['is not known at all', undefined, 4, 'silent'],
    ['has drained', { ...reachable, state: 'drained' }, 4, 'gone'],
    ['was revoked', { ...reachable, state: 'revoked' }, undefined, 'gone'],
    ['has restarted', { ...reachable, state: 'serving', boot: 5 }, 4, 'there'],
    ['is temporarily away', { ...silent, awayUntil: 1 }, 4, 'silent'],
  ])('classifies a peer that %s', (_case, report, boot, expected) => {
    expect(classifyPeerLiveness(report, boot)).toBe(expected);
  });
});

describe('a job running on the former home node', () => {
  it.each<[string, PeerLivenessInfo]>([
    ['has drained', { ...reachable, state: 'drained', routable: false }],
    ['was revoked', { ...reachable, state: 'revoked' }],
  ])('restarts when that node %s', async (_case, report) => {
    const { fixture, job, peers } = await setUpNewHome();
    expect(fixture.fake.given).toEqual([]);
    peers.setLiveness(report);
    await fixture.fake.until(1);
    fixture.fake.finish(job);
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', epoch: 2, executor: 'node-a' });
  });

  it('is queried immediately when that node restarts, and is not reclaimed while it is running', async () => {
    const { fixture, job, peers } = await setUpNewHome();
    peers.setLiveness({ ...reachable, boot: 5 });
    await nextTick();
    expect([peers.asked, fixture.fake.given]).toEqual([[[job]], []]);
    peers.answer = 'unknown';
    peers.setLiveness({ ...reachable, boot: 6 });
    await fixture.fake.until(1);
  });

  it.each<[string, Partial<RemoteJob>, boolean, number]>([
    ['has just begun', { startedAt: -1000 }, false, GRACE_MS],
    ['has run for two days', { startedAt: -2 * DAY_MS }, false, 2 * DAY_MS],
    ['has run for a month', { startedAt: -30 * DAY_MS }, false, 3 * DAY_MS],
    ['had just begun when its home died', { startedAt: -1000, wasSilent: true }, false, 1000],
    ['had just begun when its home went away', { startedAt: -1000, wasSilent: true }, true, GRACE_MS],
    ['had run for two days when its home died', { startedAt: -2 * DAY_MS, wasSilent: true }, false, 2 * DAY_MS],
    ['has a start time in the future', { startedAt: 5000 }, false, GRACE_MS],
  ])('gets the correct grace period if it %s', (_case, run, isExpected, ms) => {
    const job = { account: ANNA_ACCOUNT_ID, job: 'j', peer: 'node-b', boot: 4, isUpload: false, ...run };
    expect(getReclaimGraceMs(job, 0, GRACE_MS, isExpected)).toBe(ms);
  });

  it('is left on an unreachable node for as long as it has already run', async () => {
    const fixture = await (await JobManagerFixture.create()).open();
    fixture.fake.slotCount = 0;
    const { job } = await fixture.submit('a');
    await fixture.jobs.across.release(ANNA_ACCOUNT_ID);
    const peers = new FakePeers();
    const payload = { id: job, attempt: 1, executor: 'node-b', startedAt: peers.clock.now() - DAY_MS };
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'job.started', payload }]);
    await fixture.jobs.across.adopt(ANNA_ACCOUNT_ID, new Map([[job, { peer: 'node-b', isSilent: true }]]));
    fixture.fake.slotCount = 2;
    peers.setLiveness(silent);
    await startMonitor(fixture, peers);
    peers.clock.advance(DAY_MS - 1);
    await nextTick();
    expect(fixture.jobs.across.elsewhere()).toHaveLength(1);
    peers.clock.advance(1);
    await fixture.fake.until(1);
  });

  it('restarts if its lender stops responding to this node, even though other nodes can reach the lender', async () => {
    const fixture = await (await JobManagerFixture.create()).open();
    fixture.fake.slotCount = 0;
    const { job } = await fixture.submit('a');
    await fixture.jobs.across.release(ANNA_ACCOUNT_ID);
    const peers = new FakePeers();
    const payload = { id: job, attempt: 1, executor: 'node-b', startedAt: peers.clock.now(), lender: 'B' };
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'job.started', payload }]);
    await fixture.jobs.across.adopt(ANNA_ACCOUNT_ID, new Map([[job, { peer: 'node-b' }]]));
    fixture.fake.slotCount = 2;
    peers.setLiveness(reachable);
    peers.answer = undefined;
    await startMonitor(fixture, peers);
    for (let ms = 0; ms <= GRACE_MS; ms += REMOTE_JOB_POLL_INITIAL_MS) {
      expect(fixture.fake.given).toEqual([]);
      peers.clock.advance(REMOTE_JOB_POLL_INITIAL_MS);
      await nextTick();
    }
    await fixture.fake.until(1);
  });

  it('is reclaimed only after that node has been unreachable for the whole grace period', async () => {
    const { fixture, peers } = await setUpNewHome();
    peers.setLiveness(silent);
    await nextTick();
    peers.clock.advance(GRACE_MS - 1);
    peers.setLiveness(reachable);
    await nextTick();
    peers.setLiveness(silent);
    await nextTick();
    peers.clock.advance(GRACE_MS - 1);
    await nextTick();
    expect(fixture.jobs.across.elsewhere()).toHaveLength(1);
    peers.clock.advance(1);
    await fixture.fake.until(1);
    expect(fixture.jobs.across.elsewhere()).toEqual([]);
  });

  it('is not reclaimed while this node is disconnected from the coordinator', async () => {
    const { fixture, peers } = await setUpNewHome(silent);
    peers.registered = false;
    peers.notify();
    await nextTick();
    peers.clock.advance(10 * GRACE_MS);
    peers.setLiveness({ ...reachable, state: 'drained' });
    await nextTick();
    expect(fixture.jobs.across.elsewhere()).toHaveLength(1);
    peers.registered = true;
    peers.notify();
    await fixture.fake.until(1);
  });

  it('is reclaimed after the home node restarts, and stays reclaimed after another restart', async () => {
    const { fixture, job, peers, monitor } = await setUpNewHome();
    await monitor.stop();
    await fixture.close();
    fixture.executor = new FakeExecutor();
    await fixture.open();
    peers.setLiveness({ ...reachable, state: 'drained' });
    const again = await startMonitor(fixture, peers);
    await fixture.fake.until(1);
    await again.stop();
    await fixture.close();
    fixture.executor = new FakeExecutor();
    await fixture.open();
    await fixture.fake.until(1);
    expect(fixture.fake.given[0]?.job).toBe(job);
  });

  it.each(['abandoned at the deadline', 'lost with its handler'])(
    'restarts once that node has drained, if the run was %s',
    async (how) => {
      const former = await (await JobManagerFixture.create('node-b')).open();
      const { job } = await former.submit('a');
      await former.fake.until(1);
      former.jobs.stopTaking({ keepUploads: true });
      former.leases.set(ANNA_ACCOUNT_ID, undefined);
      await former.jobs.across.release(ANNA_ACCOUNT_ID);
      if (how === 'abandoned at the deadline') await former.jobs.abandon(job);
      else former.fake.lose(job);
      await former.idle();
      expect(former.jobs.undelivered).toBe(0);
      expect(former.fake.given).toHaveLength(1);

      const { fixture, job: awaited, peers } = await setUpNewHome();
      peers.setLiveness({ ...reachable, state: 'drained' });
      await fixture.fake.until(1);
      expect(fixture.fake.given.map((spec) => spec.job)).toEqual([awaited]);
    },
  );

  it('is no longer tracked once its account moves again', async () => {
    const { fixture, peers } = await setUpNewHome();
    fixture.leases.set(ANNA_ACCOUNT_ID, undefined);
    await fixture.jobs.across.release(ANNA_ACCOUNT_ID);
    peers.setLiveness({ ...reachable, state: 'drained' });
    await nextTick();
    expect(fixture.jobs.across.elsewhere()).toEqual([]);
    expect(fixture.fake.given).toEqual([]);
  });

  it('is polled with a backoff that resets when another remote job is added', async () => {
    const { fixture, job, peers, monitor } = await setUpNewHome();
    peers.clock.advance(REMOTE_JOB_POLL_INITIAL_MS - 1);
    await nextTick();
    expect(peers.asked).toEqual([]);
    peers.clock.advance(1);
    await nextTick();
    expect(peers.asked).toEqual([[job]]);
    for (const { after, count } of [
      { after: REMOTE_JOB_POLL_INITIAL_MS, count: 2 },
      { after: REMOTE_JOB_POLL_INITIAL_MS, count: 2 },
      { after: REMOTE_JOB_POLL_INITIAL_MS, count: 3 },
    ]) {
      peers.clock.advance(after);
      await nextTick();
      expect(peers.asked).toHaveLength(count);
    }
    peers.answer = undefined;
    for (let hours = 0; hours < 10; hours++) {
      for (let minutes = 0; minutes < 60; minutes++) {
        peers.clock.advance(60_000);
        await nextTick();
      }
    }
    const before = peers.asked.length;
    expect(before).toBeLessThan(3 + 10 + (10 * 3_600_000) / REMOTE_JOB_POLL_MS_MAX);
    expect(fixture.jobs.across.elsewhere()).toHaveLength(1);
    // With no free slot, this job is cancelled before it can start.
    fixture.fake.slotCount = 0;
    const { job: more } = await fixture.submit('b');
    await fixture.jobs.cancel(ANNA_ACCOUNT_ID, more);
    fixture.fake.slotCount = 1;
    const { job: another } = await fixture.submit('c');
    await fixture.fake.until(1);
    fixture.fake.finish(another);
    await fixture.ended(another);
    expect(peers.asked).toHaveLength(before);
    fixture.fake.slotCount = 0;
    const { job: second } = await fixture.submit('d');
    await fixture.jobs.across.release(ANNA_ACCOUNT_ID);
    await fixture.jobs.across.adopt(
      ANNA_ACCOUNT_ID,
      new Map([job, second].map((id) => [id, { peer: 'node-b', boot: 4 }] as const)),
    );
    monitor.look();
    await nextTick();
    peers.clock.advance(REMOTE_JOB_POLL_INITIAL_MS);
    await nextTick();
    expect(peers.asked.slice(before)).toEqual([[job, second]]);
  });

  it('restarts when that node no longer has a record of it, even if the node has not restarted', async () => {
    const { fixture, job, peers } = await setUpNewHome();
    peers.answer = 'finished';
    peers.clock.advance(REMOTE_JOB_POLL_INITIAL_MS);
    await nextTick();
    expect(fixture.fake.given).toEqual([]);
    peers.answer = 'unknown';
    peers.clock.advance(2 * REMOTE_JOB_POLL_INITIAL_MS);
    await fixture.fake.until(1);
    fixture.fake.finish(job);
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', epoch: 2, executor: 'node-a' });
  });

  it('restarts when that node reports abandoning it; a report from another node is ignored', async () => {
    const { fixture, job } = await setUpNewHome();
    await fixture.jobs.across.acceptGaveUp(ANNA_ACCOUNT_ID, job, 'node-c', 'no reason');
    expect(fixture.jobs.across.elsewhere()).toHaveLength(1);
    fixture.fake.slotCount = 0;
    await fixture.jobs.across.acceptGaveUp(ANNA_ACCOUNT_ID, job, 'node-b', 'its handler died');
    expect(fixture.jobs.local(job)?.reason).toContain('abandoned the job (its handler died)');
    await fixture.jobs.across.acceptGaveUp(ANNA_ACCOUNT_ID, job, 'node-b', 'its handler died');
    fixture.fake.grow(1);
    await fixture.fake.until(1);
    fixture.fake.finish(job);
    await fixture.ended(job);
    expect(fixture.fake.given).toHaveLength(1);
  });

  it('is not reclaimed when the report reaches a node that is not the home node', async () => {
    const { fixture, job } = await setUpNewHome();
    fixture.leases.set(ANNA_ACCOUNT_ID, undefined);
    await expect(fixture.jobs.across.acceptGaveUp(ANNA_ACCOUNT_ID, job, 'node-b', 'gone')).rejects.toMatchObject({
      code: 'jobs/not-home',
    });
  });
});

describe('an upload whose files are on another node', () => {
  async function upload() {
    const former = await (await JobManagerFixture.create('node-b')).open();
    former.fake.slotCount = 0;
    const item = { name: 'a', extension: 'txt', genomeBuild: '?', tags: [] };
    const flags = { toPosixLines: false, spaceToTab: false, autoDecompress: false };
    const { job } = await former.jobs.submitFetch(ANNA_ACCOUNT_ID, {
      history: JOB_HISTORY_ID,
      tool: 'upload1',
      items: [{ ...item, ...flags, source: { kind: 'text', text: 'x' } }],
    });
    return { former, job, ...(await takeOver(former, 'node-a', 2)) };
  }

  /** Makes a new node the account's home node, with a copy of the account log of `from`. */
  async function takeOver(from: JobManagerFixture, node: string, epoch: number) {
    const fixture = await (await JobManagerFixture.create(node)).open();
    fixture.leases.set(ANNA_ACCOUNT_ID, undefined);
    await merge(from, fixture);
    fixture.leases.set(ANNA_ACCOUNT_ID, epoch);
    await fixture.jobs.across.adopt(ANNA_ACCOUNT_ID);
    const peers = new FakePeers();
    peers.setLiveness(reachable);
    await startMonitor(fixture, peers);
    return { fixture, peers };
  }

  async function merge(from: JobManagerFixture, to: JobManagerFixture): Promise<void> {
    for (const key of Object.keys(await from.log.vector(ANNA_ACCOUNT_ID))) {
      const [account = '', epoch, writer = ''] = key.split('/');
      const run = await from.log.read({ account, epoch: Number(epoch), writer }, 1, 1_000_000);
      if (run !== undefined) await to.log.receive(run);
    }
  }

  const content = { state: 'ok', extension: 'txt', files: [], size: 1, peek: 'x', blurb: '', info: '', metadata: {} };
  /** Builds the successful outcome that node B reports for the upload. */
  const buildUploadOutcome = (job: string) => ({
    ...{ id: job, epoch: 1, attempt: 1, executor: 'node-b', state: 'ok', exitCode: 0 },
    ...{ commandLine: '', stdout: '', stderr: '', startedAt: 1, endedAt: 2, outputs: { output0: content } },
  });

  it('waits while that node has the files, and for an extended grace period if it is unreachable', async () => {
    const { former, fixture, job, peers } = await upload();
    former.leases.set(ANNA_ACCOUNT_ID, undefined);
    await former.jobs.across.release(ANNA_ACCOUNT_ID);
    expect(await former.jobs.across.wordsOn(ANNA_ACCOUNT_ID, [job])).toEqual(new Map([[job, 'running']]));
    peers.clock.advance(REMOTE_JOB_POLL_INITIAL_MS);
    await nextTick();
    peers.setLiveness(silent);
    await nextTick();
    peers.clock.advance((UPLOAD_JOB_RECLAIM_DELAY_FACTOR - 1) * GRACE_MS);
    await nextTick();
    expect(peers.asked).toEqual([[job]]);
    expect(fixture.jobs.across.elsewhere()).toMatchObject([{ job, peer: 'node-b', isUpload: true }]);
    peers.clock.advance(GRACE_MS);
    expect(await fixture.ended(job)).toMatchObject({
      state: 'error',
      unable: true,
      message: expect.stringContaining('if it returns, the upload completes automatically'),
    });
    await fixture.jobs.across.acceptOutcome(
      ANNA_ACCOUNT_ID,
      buildUploadOutcome(job),
      'node-b',
      new AbortController().signal,
    );
    expect((await fixture.view()).get('job', job)?.outcome).toMatchObject({ state: 'ok', executor: 'node-b' });
  });

  it('fails with the reason when that node no longer has a record of it', async () => {
    const { fixture, job, peers } = await upload();
    peers.answer = 'unknown';
    peers.clock.advance(REMOTE_JOB_POLL_INITIAL_MS);
    const { state, message } = await fixture.ended(job);
    expect(state).toBe('error');
    expect(message).toMatch(/^The uploaded bytes cannot be had any more: .*no longer has a record of it\. Upload/);
    expect(fixture.fake.given).toEqual([]);
  });

  it('is restored when the home node that recorded its success returns after a later home node failed it', async () => {
    const { former, fixture: second, job } = await upload();
    await second.jobs.across.acceptOutcome(
      ANNA_ACCOUNT_ID,
      buildUploadOutcome(job),
      'node-b',
      new AbortController().signal,
    );
    // Node B has delivered the outcome, and the second home node goes down before replicating it.
    const { fixture: third, peers } = await takeOver(former, 'node-c', 3);
    peers.answer = 'unknown';
    peers.clock.advance(REMOTE_JOB_POLL_INITIAL_MS);
    expect(await third.ended(job)).toMatchObject({ state: 'error' });
    await merge(second, third);
    expect((await third.view()).get('job', job)?.outcome).toMatchObject({ state: 'ok', executor: 'node-b' });
    await merge(third, second);
    expect((await second.view()).get('job', job)?.outcome).toMatchObject({ state: 'ok', executor: 'node-b' });
  });

  it('is also restored when the later home node is the node that had the files', async () => {
    const { former, fixture: second, job } = await upload();
    await second.jobs.across.acceptOutcome(
      ANNA_ACCOUNT_ID,
      buildUploadOutcome(job),
      'node-b',
      new AbortController().signal,
    );
    await former.store.commit([{ ns: JOB_DB_NAMESPACES.queue, key: job, delete: true }]);
    await former.close();
    former.leases.set(ANNA_ACCOUNT_ID, 3);
    await former.open();
    expect(await former.ended(job)).toMatchObject({
      state: 'error',
      message: 'The uploaded bytes are no longer on this node. Upload them again.',
    });
    await merge(second, former);
    expect((await former.view()).get('job', job)?.outcome).toMatchObject({ state: 'ok', attempt: 1 });
  });

  it('is reported again, even after a restart, if the home node that recorded it is lost', async () => {
    const { former, fixture: second, job } = await upload();
    former.leases.set(ANNA_ACCOUNT_ID, undefined);
    await former.jobs.across.release(ANNA_ACCOUNT_ID);
    let home = second;
    const deliver: HomeNodeJobReportClient['deliver'] = (account, outcome, signal) =>
      home.jobs.across.acceptOutcome(account, outcome, 'node-b', signal);
    former.deps = { home: { ...alwaysFailingJobReportClient, deliver } };
    await former.close();
    await former.open();
    former.fake.grow(1);
    await former.fake.until(1);
    former.fake.finish(job);
    await second.ended(job);
    await vi.waitFor(() => expect(former.jobs.undelivered).toBe(0), HANG_MS);
    await former.close();
    await former.open();
    // A delivered outcome is not pending, so it does not delay a drain.
    expect(former.jobs.undelivered).toBe(0);
    expect(await former.jobs.across.wordsOn(BERT_ACCOUNT_ID, [job])).toEqual(new Map([[job, 'unknown']]));
    // The second home node's log was never replicated.
    const { fixture: third } = await takeOver(former, 'node-c', 3);
    home = third;
    expect(await former.jobs.across.wordsOn(ANNA_ACCOUNT_ID, [job])).toEqual(new Map([[job, 'finished']]));
    expect(await third.ended(job)).toMatchObject({ state: 'ok', executor: 'node-b' });
  });

  it('is recorded by the node that processed it when that node becomes the next home node', async () => {
    const { former, fixture: second, job } = await upload();
    former.leases.set(ANNA_ACCOUNT_ID, undefined);
    await former.jobs.across.release(ANNA_ACCOUNT_ID);
    const deliver: HomeNodeJobReportClient['deliver'] = (account, outcome, signal) =>
      second.jobs.across.acceptOutcome(account, outcome, 'node-b', signal);
    former.deps = { home: { ...alwaysFailingJobReportClient, deliver } };
    await former.close();
    await former.open();
    former.fake.grow(1);
    await former.fake.until(1);
    former.fake.finish(job);
    await vi.waitFor(async () => expect(former.jobs.undelivered + former.jobs.uploadsLeft).toBe(0), HANG_MS);
    former.leases.set(ANNA_ACCOUNT_ID, 3);
    await former.jobs.across.adopt(ANNA_ACCOUNT_ID);
    expect(await former.ended(job)).toMatchObject({ state: 'ok', executor: 'node-b' });
  });

  it('is processed and reported even if the home node has already failed it', async () => {
    const { former, fixture, job, peers } = await upload();
    former.leases.set(ANNA_ACCOUNT_ID, undefined);
    await former.jobs.across.release(ANNA_ACCOUNT_ID);
    peers.answer = 'unknown';
    peers.clock.advance(REMOTE_JOB_POLL_INITIAL_MS);
    await fixture.ended(job);
    await merge(fixture, former);
    await former.close();
    await former.open();
    former.fake.grow(1);
    await former.fake.until(1);
    former.fake.finish(job);
    await former.idle();
    expect(former.jobs.undelivered).toBe(1);
    const { signal } = new AbortController();
    await fixture.jobs.across.acceptOutcome(ANNA_ACCOUNT_ID, buildUploadOutcome(job), 'node-b', signal);
    expect((await fixture.view()).get('job', job)?.outcome).toMatchObject({ state: 'ok' });
  });
});

describe('a node running a job of an account that has moved', () => {
  async function runUntilAbandoned(how: (fixture: JobManagerFixture, job: string) => Promise<void> | void) {
    const reports: string[][] = [];
    const fixture = await JobManagerFixture.create('node-b');
    let onReported = () => {};
    const reported = new Promise<void>((resolve) => {
      onReported = resolve;
    });
    let failuresLeft = 2;
    fixture.deps = {
      home: {
        deliver: () => Promise.reject(new Error('away')),
        gaveUp: async (...report) => {
          failuresLeft -= 1;
          if (failuresLeft >= 0) throw new Error('away');
          reports.push(report.slice(0, 3) as string[]);
          onReported();
        },
      },
    };
    await fixture.open();
    const { job } = await fixture.submit('a');
    await fixture.fake.until(1);
    await how(fixture, job);
    await reported;
    return { fixture, job, reports };
  }

  const leave = async (fixture: JobManagerFixture) => {
    fixture.leases.set(ANNA_ACCOUNT_ID, undefined);
    await fixture.jobs.across.release(ANNA_ACCOUNT_ID);
  };

  it.each<[string, (fixture: JobManagerFixture, job: string) => Promise<void> | void, RegExp]>([
    [
      'its handler died',
      async (fixture, job) => {
        await leave(fixture);
        fixture.fake.lose(job, 'its handler died');
      },
      /its handler died/,
    ],
    [
      'the job is abandoned',
      async (fixture, job) => {
        await leave(fixture);
        await fixture.jobs.abandon(job);
      },
      /is leaving the network/,
    ],
    [
      'the job was waiting for a retry',
      async (fixture, job) => {
        fixture.fake.slotCount = 0;
        fixture.fake.lose(job);
        await fixture.untilState(job, 'queued');
        await leave(fixture);
      },
      /was waiting for a retry/,
    ],
  ])('notifies the home node, retrying until acknowledged, when %s', async (_case, how, reason) => {
    const { fixture, job, reports } = await runUntilAbandoned(how);
    expect(reports).toEqual([[ANNA_ACCOUNT_ID, job, expect.stringMatching(reason)]]);
    expect(await fixture.jobs.across.wordsOn(ANNA_ACCOUNT_ID, [job])).toEqual(new Map([[job, 'unknown']]));
    expect(fixture.fake.given).toHaveLength(1);
  });

  it('reports each job as running, finished or unknown', async () => {
    const fixture = await (await JobManagerFixture.create('node-b')).open();
    const [ended, runs] = [(await fixture.submit('a')).job, (await fixture.submit('b')).job];
    await fixture.fake.until(2);
    fixture.fake.finish(ended);
    await fixture.ended(ended);
    const { job: kept } = await fixture.submit('c');
    await fixture.fake.until(3);
    await leave(fixture);
    expect([...(await fixture.jobs.across.wordsOn(ANNA_ACCOUNT_ID, [runs])).values()]).toEqual(['running']);
    expect([...(await fixture.jobs.across.wordsOn(BERT_ACCOUNT_ID, [runs])).values()]).toEqual(['unknown']);
    fixture.fake.finish(kept);
    fixture.fake.finish(runs);
    await fixture.idle();
    expect(fixture.jobs.undelivered).toBe(2);
    const statuses = await fixture.jobs.across.wordsOn(ANNA_ACCOUNT_ID, [ended, kept, '00000000000000ff']);
    expect([...statuses.values()]).toEqual(['finished', 'finished', 'unknown']);
  });
});
