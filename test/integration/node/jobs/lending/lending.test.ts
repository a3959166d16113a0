import { afterEach, describe, expect, it } from 'vitest';
import { REMOTE_JOB_RECLAIM_DELAY_MS_MIN } from '../../../../../node/jobs/handover/remote-runs.js';
import {
  LENT_JOB_INPUT_FETCH_TIMEOUT_MS_MIN,
  LENT_JOB_RENEW_INTERVAL_MS,
} from '../../../../../node/jobs/lending/lender.js';
import { QUERIED_PEERS_MAX } from '../../../../../node/jobs/lending/slot-queries.js';
import type { ToolAndDataRequirementChecker } from '../../../../../node/toolbox/capabilities.js';
import { blobErrors } from '../../../../../protocol/blobs/errors.js';
import { FakeExecutor } from '../../../../fixtures/node/jobs/fakes.js';
import {
  ANNA_ACCOUNT_ID,
  BERT_ACCOUNT_ID,
  buildShellSubmission,
} from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { loadJobConfText } from '../../../../fixtures/node/jobs/routing/support.js';
import { LendingNodePair } from './pair.js';

afterEach(() => LendingNodePair.removeAll());

/** Counts the events in which the home node reported the job as finished. */
const countFinishEvents = ({ home }: LendingNodePair, job: string) =>
  home.changes.filter((one) => one.job === job && ['ok', 'error', 'deleted'].includes(one.state)).length;
const waitUntilQueued = (pair: LendingNodePair, job: string) =>
  pair.until(() => pair.home.jobs.local(job)?.state === 'queued');
const waitForExplanation = (pair: LendingNodePair, job: string, text: string) =>
  pair.until(() => pair.home.jobs.lendingOf(job).join(' ').includes(text));

/** Lends a job, then disconnects the lender until the home node reclaims the job and runs it locally. */
async function lendAndReclaim() {
  const pair = await LendingNodePair.create();
  const { first, job, output } = await pair.lent();
  pair.isCut = true;
  pair.setLenderStatus({ routable: false });
  await pair.until(() => {
    pair.clock.advance(REMOTE_JOB_RECLAIM_DELAY_MS_MIN / 4);
    return pair.home.jobs.local(job)?.state === 'queued';
  });
  pair.home.fake.finish(first);
  await pair.until(() => pair.runs(pair.home, job));
  return { pair, job, output };
}

/** Adds so many lenders with more free slots that the real one is queried only if it is preferred. */
function addLargerLenders(pair: LendingNodePair): void {
  pair.silentLenders = Array.from({ length: QUERIED_PEERS_MAX }, (_, index) => ({
    ...pair.status,
    peerId: `larger-${index}`,
    slots: 64,
  }));
}

describe('among more lenders than are queried at once', () => {
  it.each([
    ['goes to the one that announces its input', ['node-b'], 1],
    ['stays at home if none announces its input', [], 0],
  ])('a job %s', async (_, holders, offers) => {
    const pair = await LendingNodePair.create(addLargerLenders);
    const file = await pair.peer.blobs.put([Buffer.alloc(9 * 2 ** 20, 'a')] as never);
    pair.fileHolders.set(file.blob, holders);
    const input = await pair.dataset('', {}, { files: [{ role: 'primary', path: '', ...file }], size: file.size });
    const { job } = await pair.home.submit('wc -c $in', { input });
    await pair.until(() => pair.runs(pair.peer, job) || pair.runs(pair.home, job));
    expect(pair.offers).toHaveLength(offers);
  });

  it('a waiting job is first offered to the one that made its input', async () => {
    const pair = await LendingNodePair.create();
    const made = await pair.lent();
    pair.finish(pair.peer, made.job, 'made in Lyon');
    await pair.outcome(made.job);
    await pair.peerIsFree();
    addLargerLenders(pair);
    const { job } = await pair.home.submit('cat $in', { input: made.output });
    await waitForExplanation(pair, job, 'did not respond');
    expect(pair.home.jobs.lendingOf(job).at(-1)).toBe('The job is offloaded to Lyon.');
  });
});

describe('a job whose input is only on another node', () => {
  async function submitFarJob(prepare?: (pair: LendingNodePair) => void) {
    const pair = await LendingNodePair.create(prepare);
    const file = await pair.peer.blobs.put([Buffer.alloc(9 * 2 ** 20, 'a')] as never);
    const input = await pair.dataset('', {}, { files: [{ role: 'primary', path: '', ...file }], size: file.size });
    return { pair, blob: file.blob, ...(await pair.home.submit('wc -c $in', { input })) };
  }

  it('runs there although its home has a free slot, and the input does not move', async () => {
    const { pair, blob, job, output } = await submitFarJob();
    await pair.until(() => pair.runs(pair.peer, job) || pair.runs(pair.home, job));
    expect(pair.home.jobs.lendingOf(job).join(' ')).toMatch(/would first fetch 9.4 MB.*offloaded to Lyon/);
    pair.finish(pair.peer, job, '9437184');
    await pair.outcome(job);
    expect([String(await pair.home.bytes(output)), pair.home.blobs.has(blob)]).toEqual(['9437184', false]);
  });

  it('fetches the input if that node does not lend', async () => {
    const { pair, job } = await submitFarJob((pair) => Object.assign(pair.lenderOptions, { slots: 0 }));
    await pair.until(() => pair.runs(pair.home, job));
    expect(pair.offers).toEqual([]);
  });

  it('fetches the input if the lender returns the job', async () => {
    const { pair, job } = await submitFarJob();
    await pair.until(() => pair.runs(pair.peer, job));
    pair.peer.fake.lose(job);
    await pair.until(() => pair.runs(pair.home, job));
    expect(pair.offers).toHaveLength(1);
  });
});

describe('a job that would wait for a slot', () => {
  it("runs on a peer without the account's log, reports where it runs, and returns its output", async () => {
    const pair = await LendingNodePair.create();
    const { home, peer } = pair;
    const { job, output } = await pair.lent();
    expect(home.jobs.local(job)).toEqual({ state: 'running', reason: 'running at Lyon, which has lent a job slot' });
    expect(home.jobs.lendingOf(job).at(-1)).toBe('The job is offloaded to Lyon.');
    expect(home.jobs.counts()).toMatchObject({ queued: 0, running: 1 });
    expect(JSON.stringify(peer.fake.given[0]?.work)).toContain(peer.folder);
    expect(peer.jobs.busySince()).toBeLessThanOrEqual(pair.clock.now());
    pair.finish(peer, job, 'made in Lyon');
    const outcome = await pair.outcome(job);
    expect(outcome).toMatchObject({ state: 'ok', executor: 'node-b', epoch: 1, attempt: 1, metrics: { node: 'Lyon' } });
    expect(outcome.digests?.tool).toBe(String(pair.offers[0]?.toolDigest));
    expect(String(await home.bytes(output))).toBe('made in Lyon');
    await pair.peerIsFree();
    expect([await peer.log.vector(ANNA_ACCOUNT_ID), peer.changes, peer.jobs.busySince()]).toEqual([{}, [], undefined]);
  });

  it.each<[string, (pair: LendingNodePair) => void]>([
    ['it does not lend slots (jobs.lend)', (pair) => Object.assign(pair.lenderOptions, { slots: 0 })],
    ['(replication.mayHoldFrom)', (pair) => Object.assign(pair.lenderOptions, { mayHoldFrom: ['Oslo'] })],
    ['not listed in replication.maySendTo', (pair) => Object.assign(pair, { maySendTo: ['Oslo'] })],
    ['sh 1 is not installed', (pair) => Object.assign(pair.peer.toolbox, { tool: () => ({ version: '2' }) })],
    ['it is leaving the network', (pair) => pair.setLenderStatus({ state: 'draining' })],
  ])('is not offered, with the reason: %s', async (text, prepare) => {
    const pair = await LendingNodePair.create(prepare);
    await waitForExplanation(pair, (await pair.waiting()).job, text);
    expect(pair.offers).toEqual([]);
  });

  it('is not offered to a lender that answers without a tool digest', async () => {
    const pair = await LendingNodePair.create();
    pair.lender.slot = () => ({ lackingBytes: 0 });
    await waitForExplanation(pair, (await pair.waiting()).job, 'could change the result');
    expect(pair.offers).toEqual([]);
  });

  it('is rejected if its home has accepted a version that the lender would not use', async () => {
    const { lender } = await LendingNodePair.create();
    const request = { tool: 'sh', toolVersion: '1', files: [], otherVersions: [{ name: 'aligner', found: '1.0' }] };
    expect(lender.slot('node-a', request)).toMatchObject({
      refusal: { reason: expect.stringContaining('aligner 1.0') },
    });
  });

  it('is rejected if the tool digest differs', async () => {
    const { lender } = await LendingNodePair.create();
    const request = { tool: 'sh', toolVersion: '1', files: [] };
    expect(lender.slot('node-a', { ...request, toolDigest: 'other' })).toMatchObject({ refusal: { of: 'tool' } });
    expect(lender.slot('node-a', request)).toMatchObject({ lackingBytes: 0 });
  });

  it("is not offloaded beyond the lender's slot limit", async () => {
    const pair = await LendingNodePair.create();
    await pair.lent();
    await waitForExplanation(pair, (await pair.home.submit('third')).job, 'jobs.lendSlots');
  });

  it("counts against its home node's limits wherever it runs", async () => {
    const routing = await loadJobConfText('limits: [{type: anonymous_user_concurrent_jobs, value: 2}]');
    const pair = await LendingNodePair.create((created) => Object.assign(created.home.deps, { routing }));
    const { job } = await pair.lent();
    const { job: third } = await pair.home.submit('third');
    pair.home.fake.grow(3);
    expect(pair.home.jobs.local(third)?.reason).toContain('may run 2 jobs at a time');
    pair.finish(pair.peer, job, 'done');
    await pair.until(() => pair.runs(pair.home, third));
  });

  it('is required for any offloading timer to run', async () => {
    const pair = await LendingNodePair.create();
    await pair.until(() => pair.clock.timersLeft === 0);
  });
});

describe('a rejection by the lender', () => {
  it('requeues the job, which is not offered to that lender again', async () => {
    const pair = await LendingNodePair.create();
    pair.beforeOffer = async () => pair.peer.jobs.lock(true);
    const { first, job } = await pair.waiting();
    await waitForExplanation(pair, job, 'it has already been offered this job');
    pair.home.fake.finish(first);
    await pair.until(() => pair.runs(pair.home, job));
    pair.finish(pair.home, job, 'at home');
    expect(await pair.outcome(job)).toMatchObject({ executor: 'node-a', attempt: 2 });
    expect([pair.offers.length, pair.peer.fake.given]).toEqual([1, []]);
  });

  it("occurs if the lender's own users fill its slots during the input transfer", async () => {
    const pair = await LendingNodePair.create();
    pair.beforeBlob = async () => {
      for (const script of ['a', 'b', 'c']) await pair.peer.submit(script, { account: BERT_ACCOUNT_ID });
    };
    const { job } = await pair.waiting();
    await pair.until(() => pair.givenBack.includes('that node no longer has a free slot'));
    await waitUntilQueued(pair, job);
    expect(pair.peer.fake.given.map((spec) => spec.job)).not.toContain(job);
  });

  it('occurs if the inputs do not arrive in time', async () => {
    const pair = await LendingNodePair.create();
    pair.beforeBlob = () => Promise.reject(new Error('nobody has it'));
    const { job } = await pair.waiting();
    await pair.until(() => pair.peer.jobs.local(job));
    pair.clock.setBy(LENT_JOB_INPUT_FETCH_TIMEOUT_MS_MIN);
    pair.clock.advance(LENT_JOB_RENEW_INTERVAL_MS);
    await pair.until(() => pair.givenBack.includes("the job's inputs did not arrive in time"));
    await waitUntilQueued(pair, job);
  });

  it("occurs instead of a job failure if the run exceeds the lender's resource limits", async () => {
    const pair = await LendingNodePair.create();
    const { job } = await pair.lent();
    pair.peer.fake.finish(job, { state: 'error', failure: 'memory_limit_reached' });
    await waitUntilQueued(pair, job);
    expect(countFinishEvents(pair, job)).toBe(0);
  });

  it('is assumed if the response to the offer is lost, and the remote run is stopped', async () => {
    const pair = await LendingNodePair.create();
    const { job } = await pair.waiting();
    pair.afterOffer = async () => {
      await pair.until(() => pair.runs(pair.peer, job));
      throw new Error('the answer was lost');
    };
    await pair.until(() => pair.peer.fake.given.length === 1);
    await waitUntilQueued(pair, job);
    await pair.peerIsFree();
  });
});

describe('faults', () => {
  it('if the home node is killed, the run continues and its outcome is delivered after the restart', async () => {
    const pair = await LendingNodePair.create();
    const { job, output } = await pair.lent();
    await pair.kill(pair.home);
    pair.finish(pair.peer, job, 'meanwhile');
    pair.isCut = true;
    await pair.startHome();
    expect(pair.home.jobs.local(job)).toMatchObject({ state: 'running' });
    pair.isCut = false;
    expect(await pair.outcome(job)).toMatchObject({ executor: 'node-b', attempt: 1 });
    expect(String(await pair.home.bytes(output))).toBe('meanwhile');
  });

  it('if the lender is killed and restarted, it reattaches to the run instead of repeating it', async () => {
    const pair = await LendingNodePair.create();
    const { job } = await pair.lent();
    await pair.kill(pair.peer);
    await pair.startPeer();
    expect(await pair.peer.jobs.across.wordsOn(ANNA_ACCOUNT_ID, [job])).toEqual(new Map([[job, 'running']]));
    pair.finish(pair.peer, job, 'found again');
    expect(await pair.outcome(job)).toMatchObject({ state: 'ok', executor: 'node-b', epoch: 1, attempt: 1 });
    expect(pair.peer.fake.given).toEqual([]);
  });

  it("if the lender's machine reboots, the job returns to its home node's queue", async () => {
    const pair = await LendingNodePair.create();
    const { job } = await pair.lent();
    await pair.kill(pair.peer);
    await pair.startPeer(new FakeExecutor());
    await waitUntilQueued(pair, job);
    expect(pair.peer.fake.given).toEqual([]);
  });

  it('if the lender stays unreachable, the home node runs the job and the lender stops its run on reconnecting', async () => {
    const { pair, job } = await lendAndReclaim();
    pair.isCut = false;
    pair.clock.advance(LENT_JOB_RENEW_INTERVAL_MS);
    await pair.peerIsFree();
    pair.finish(pair.home, job, 'at home');
    expect(await pair.outcome(job)).toMatchObject({ executor: 'node-a', attempt: 2 });
  });

  it('a brief disconnection does not run the job twice', async () => {
    const pair = await LendingNodePair.create();
    const { job } = await pair.lent();
    pair.isCut = true;
    pair.clock.advance(LENT_JOB_RENEW_INTERVAL_MS);
    pair.finish(pair.peer, job, 'behind the cut');
    // The clock must stand still while the peer writes to its disk, or the disconnection would not be brief.
    await expect.poll(() => pair.peer.jobs.local(job)).toBeUndefined();
    pair.isCut = false;
    expect(await pair.outcome(job)).toMatchObject({ executor: 'node-b', attempt: 1 });
  });

  it("the outcome of a reclaimed attempt is ignored, and only the home node's run finishes the job", async () => {
    const { pair, job, output } = await lendAndReclaim();
    pair.finish(pair.peer, job, 'too late');
    await pair.until(() => pair.peer.jobs.local(job) === undefined);
    pair.isCut = false;
    await pair.peerIsFree();
    expect([(await pair.home.view()).get('job', job)?.outcome, pair.runs(pair.home, job)]).toEqual([undefined, true]);
    pair.finish(pair.home, job, 'at home');
    await pair.until(() => countFinishEvents(pair, job) > 0);
    expect([String(await pair.home.bytes(output)), countFinishEvents(pair, job)]).toEqual(['at home', 1]);
  });

  it('a cancelled job finishes immediately and is killed on the lender', async () => {
    const pair = await LendingNodePair.create();
    const { job } = await pair.lent();
    const [run] = pair.peer.fake.runs;
    // Stop the lender's renewals, so that only the recall can stop the run.
    await pair.lender.stop();
    await pair.home.jobs.cancel(ANNA_ACCOUNT_ID, job);
    await pair.peerIsFree();
    expect([run?.cancelled, countFinishEvents(pair, job)]).toEqual([true, 1]);
    const message = 'The job was cancelled while it was running at Lyon.';
    expect(await pair.outcome(job)).toMatchObject({ state: 'deleted', message });
  });
});

describe('a drain', () => {
  it('of the lender returns the job at the deadline', async () => {
    const pair = await LendingNodePair.create();
    const { job } = await pair.lent();
    pair.peer.jobs.stopTaking({ keepUploads: true });
    await pair.peer.jobs.abandon(job);
    await waitUntilQueued(pair, job);
    await pair.peerIsFree();
  });

  it('of the lender is not blocked by an undeliverable outcome', async () => {
    const pair = await LendingNodePair.create();
    const { job } = await pair.lent();
    pair.isCut = true;
    pair.finish(pair.peer, job, 'nobody listens');
    await pair.until(() => pair.peer.jobs.local(job) === undefined);
    expect(pair.peer.jobs.running()).toMatchObject([{ job, isUpload: false }]);
    await pair.peer.jobs.abandon(job);
    expect([pair.peer.jobs.running(), pair.peer.jobs.undelivered]).toEqual([[], 0]);
  });

  it('of the home node does not wait for the run, which reports to the next home node even if that is the lender', async () => {
    const pair = await LendingNodePair.create();
    const { home, peer } = pair;
    const { first, job } = await pair.lent();
    pair.finish(home, first, 'first');
    await pair.outcome(first);
    await home.idle();
    home.leases.set(ANNA_ACCOUNT_ID, undefined);
    await home.jobs.across.release(ANNA_ACCOUNT_ID);
    expect([home.jobs.running(), home.jobs.local(job)]).toEqual([[], undefined]);
    const run = await home.log.read({ account: ANNA_ACCOUNT_ID, epoch: 1, writer: home.log.writer }, 1, 2 ** 20);
    if (run !== undefined) await peer.log.receive(run);
    peer.leases.set(ANNA_ACCOUNT_ID, 2);
    await peer.jobs.across.adopt(ANNA_ACCOUNT_ID);
    pair.finish(peer, job, 'at its new home');
    expect(await pair.outcome(job, peer)).toMatchObject({ state: 'ok', attempt: 1 });
    expect(peer.fake.given).toHaveLength(1);
  });
});

it.each(['collecting', 'storing'])('a lender returns a job if its disk is full while %s the outputs', async (step) => {
  const pair = await LendingNodePair.create();
  const { job } = await pair.lent();
  if (step === 'collecting') pair.peer.fake.runs[0]?.events.waiting();
  else {
    pair.peer.blobs.adopt = () => Promise.reject(blobErrors('no-space', { needed: 1 }));
    pair.finish(pair.peer, job, 'made');
  }
  await pair.until(() => pair.givenBack.length > 0);
  expect(pair.givenBack[0]).toContain('no disk space for the outputs');
  expect((await pair.home.view()).get('job', job)?.outcome).toBeUndefined();
});

describe('a job with reference data', () => {
  const row = { table: 'genomes', key: 'phix', digest: 'a'.repeat(64) };
  async function submitToLenderWith(digest: string) {
    const stateOf = (wanted: typeof row) => (wanted.digest === digest ? 'present' : 'different');
    const capabilities = { firstLack() {}, hasCode: () => true, references: { stateOf, async verify() {} } };
    const pair = await LendingNodePair.create(({ peer }) => {
      peer.deps.capabilities = capabilities as unknown as ToolAndDataRequirementChecker;
    });
    await pair.home.submit('long');
    const submission = { ...buildShellSubmission('align'), references: [row] };
    const [submitted] = await pair.home.jobs.submit(ANNA_ACCOUNT_ID, [submission]);
    return { pair, job: submitted?.job ?? '' };
  }

  it('runs at a lender that has the same content', async () => {
    const { pair, job } = await submitToLenderWith(row.digest);
    await pair.until(() => pair.runs(pair.peer, job));
    expect(pair.offers[0]?.records.job.references).toEqual([row]);
  });

  it('is not offered to a lender that has other content', async () => {
    const { pair, job } = await submitToLenderWith('b'.repeat(64));
    await waitForExplanation(pair, job, 'with the same content');
    expect(pair.offers).toEqual([]);
  });
});
