import { afterEach, describe, expect, it } from 'vitest';
import { REMOTE_JOB_GRACE_MS } from '../../../../../node/jobs/handover/remote-runs.js';
import { LOAN_FETCH_TIMEOUT_MS_MIN, LOAN_RENEW_INTERVAL_MS } from '../../../../../node/jobs/lending/lender.js';
import { FakeExecutor } from '../../../../fixtures/node/jobs/fakes.js';
import { fromConf } from '../../../../fixtures/node/jobs/routing/support.js';
import { ANNA, BERT } from '../../../../fixtures/node/jobs/world.js';
import { Pair } from './pair.js';

afterEach(() => Pair.removeAll());

/** How often its owner was told that it has ended. */
const ends = ({ home }: Pair, job: string) =>
  home.changes.filter((one) => one.job === job && ['ok', 'error', 'deleted'].includes(one.state)).length;
const isQueued = (pair: Pair, job: string) => pair.until(() => pair.home.jobs.local(job)?.state === 'queued');
const explains = (pair: Pair, job: string, words: string) =>
  pair.until(() => pair.home.jobs.lendingOf(job).join(' ').includes(words));

/** The lender is cut off, the home has taken the job back, and runs it. */
async function takenBack() {
  const pair = await Pair.create();
  const { first, job, output } = await pair.lent();
  pair.isCut = true;
  pair.say({ routable: false });
  await pair.until(() => {
    pair.clock.advance(REMOTE_JOB_GRACE_MS / 4);
    return pair.home.jobs.local(job)?.state === 'queued';
  });
  pair.home.fake.finish(first);
  await pair.until(() => pair.runs(pair.home, job));
  return { pair, job, output };
}

describe('a job that would wait', () => {
  it('runs at a peer that has no log of its account, says so, and its output comes home', async () => {
    const pair = await Pair.create();
    const { home, peer } = pair;
    const { job, output } = await pair.lent();
    expect(home.jobs.local(job)).toEqual({ state: 'running', reason: 'runs at Lyon, which lends a slot' });
    expect(home.jobs.lendingOf(job).at(-1)).toBe('It goes to Lyon.');
    expect(home.jobs.counts()).toMatchObject({ queued: 0, running: 1 });
    expect(JSON.stringify(peer.fake.given[0]?.work)).toContain(peer.folder);
    expect(peer.jobs.busySince()).toBeLessThanOrEqual(pair.clock.now());
    pair.finish(peer, job, 'made in Lyon');
    const outcome = await pair.outcome(job);
    expect(outcome).toMatchObject({ state: 'ok', executor: 'node-b', epoch: 1, attempt: 1, metrics: { node: 'Lyon' } });
    expect(outcome.digests?.tool).toBe(String(pair.offers[0]?.toolDigest));
    expect(String(await home.bytes(output))).toBe('made in Lyon');
    await pair.peerIsFree();
    expect([await peer.log.vector(ANNA), peer.changes, peer.jobs.busySince()]).toEqual([{}, [], undefined]);
  });

  it.each<[string, (pair: Pair) => void]>([
    ['it lends no slots (jobs.lend)', (pair) => Object.assign(pair.lenderOptions, { slots: 0 })],
    ['(replication.mayHoldFrom)', (pair) => Object.assign(pair.lenderOptions, { mayHoldFrom: ['Oslo'] })],
    ['not among replication.maySendTo', (pair) => Object.assign(pair, { maySendTo: ['Oslo'] })],
    [
      "sh 1 is not among the node's tools",
      (pair) => Object.assign(pair.peer.toolbox, { tool: () => ({ version: '2' }) }),
    ],
    ['it is leaving the network', (pair) => pair.say({ state: 'draining' })],
  ])('is not offered, and says why: %s', async (words, prepare) => {
    const pair = await Pair.create(prepare);
    await explains(pair, (await pair.waiting()).job, words);
    expect(pair.offers).toEqual([]);
  });

  it('is not offered to a lender that answers without a tool digest, as 0.2.0 does', async () => {
    const pair = await Pair.create();
    pair.lender.slot = () => ({ lackingBytes: 0 });
    await explains(pair, (await pair.waiting()).job, 'could give another result');
    expect(pair.offers).toEqual([]);
  });

  it('is refused for another tool digest, and for a bundled tool without a digest', async () => {
    const { lender, peer } = await Pair.create();
    const question = { tool: 'sh', toolVersion: '1', files: [] };
    expect(lender.slot('node-a', { ...question, toolDigest: 'other' })).toMatchObject({ refusal: { of: 'tool' } });
    expect(lender.slot('node-a', question)).toMatchObject({ lackingBytes: 0 });
    Object.assign(peer.toolbox, { tool: () => ({ version: '1', bundled: true }) });
    expect(lender.slot('node-a', question)).toMatchObject({ refusal: { of: 'tool' } });
  });

  it('takes no more slots than are lent', async () => {
    const pair = await Pair.create();
    await pair.lent();
    await explains(pair, (await pair.home.submit('third')).job, 'jobs.lendSlots');
  });

  it('counts against the limits of its home wherever it runs', async () => {
    const routing = await fromConf('limits: [{type: anonymous_user_concurrent_jobs, value: 2}]');
    const pair = await Pair.create((made) => Object.assign(made.home.deps, { routing }));
    const { job } = await pair.lent();
    const { job: third } = await pair.home.submit('third');
    pair.home.fake.grow(3);
    expect(pair.home.jobs.local(third)?.reason).toContain('may run 2 jobs at a time');
    pair.finish(pair.peer, job, 'done');
    await pair.until(() => pair.runs(pair.home, third));
  });

  it('keeps no timer while nothing waits', async () => {
    const pair = await Pair.create();
    await pair.until(() => pair.clock.timersLeft === 0);
  });
});

describe('a refusal', () => {
  it('puts the job back into the queue, and it is not offered there again', async () => {
    const pair = await Pair.create();
    pair.beforeOffer = async () => pair.peer.jobs.lock(true);
    const { first, job } = await pair.waiting();
    await explains(pair, job, 'it has had this job before');
    pair.home.fake.finish(first);
    await pair.until(() => pair.runs(pair.home, job));
    pair.finish(pair.home, job, 'at home');
    expect(await pair.outcome(job)).toMatchObject({ executor: 'node-a', attempt: 2 });
    expect([pair.offers.length, pair.peer.fake.given]).toEqual([1, []]);
  });

  it("comes late when the lender's own users have taken the slots while the inputs travelled", async () => {
    const pair = await Pair.create();
    pair.beforeBlob = async () => {
      for (const script of ['a', 'b', 'c']) await pair.peer.submit(script, { account: BERT });
    };
    const { job } = await pair.waiting();
    await pair.until(() => pair.givenBack.includes('it has no free slot any more'));
    await isQueued(pair, job);
    expect(pair.peer.fake.given.map((spec) => spec.job)).not.toContain(job);
  });

  it('comes when the inputs do not arrive', async () => {
    const pair = await Pair.create();
    pair.beforeBlob = () => Promise.reject(new Error('nobody has it'));
    const { job } = await pair.waiting();
    await pair.until(() => pair.peer.jobs.local(job));
    pair.clock.setBy(LOAN_FETCH_TIMEOUT_MS_MIN);
    pair.clock.advance(LOAN_RENEW_INTERVAL_MS);
    await pair.until(() => pair.givenBack.includes('its inputs did not arrive in time'));
    await isQueued(pair, job);
  });

  it("is what a run gives that meets the lender's bounds: no error of the job", async () => {
    const pair = await Pair.create();
    const { job } = await pair.lent();
    pair.peer.fake.finish(job, { state: 'error', failure: 'memory_limit_reached' });
    await isQueued(pair, job);
    expect(ends(pair, job)).toBe(0);
  });

  it('is assumed when the answer to the offer is lost, and the run there is ended', async () => {
    const pair = await Pair.create();
    const { job } = await pair.waiting();
    pair.afterOffer = async () => {
      await pair.until(() => pair.runs(pair.peer, job));
      throw new Error('the answer was lost');
    };
    await pair.until(() => pair.peer.fake.given.length === 1);
    await isQueued(pair, job);
    await pair.peerIsFree();
  });
});

describe('faults', () => {
  it('the home is killed: the run goes on, and its outcome waits for the next start', async () => {
    const pair = await Pair.create();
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

  it('the lender is killed and starts again: it finds the run, which is not begun a second time', async () => {
    const pair = await Pair.create();
    const { job } = await pair.lent();
    await pair.kill(pair.peer);
    await pair.startPeer();
    expect(await pair.peer.jobs.across.wordsOn(ANNA, [job])).toEqual(new Map([[job, 'running']]));
    pair.finish(pair.peer, job, 'found again');
    expect(await pair.outcome(job)).toMatchObject({ state: 'ok', executor: 'node-b', epoch: 1, attempt: 1 });
    expect(pair.peer.fake.given).toEqual([]);
  });

  it("the lender's machine is restarted: the job returns to the queue of its home", async () => {
    const pair = await Pair.create();
    const { job } = await pair.lent();
    await pair.kill(pair.peer);
    await pair.startPeer(new FakeExecutor());
    await isQueued(pair, job);
    expect(pair.peer.fake.given).toEqual([]);
  });

  it('the lender is dead or cut off for long: the job runs at home, and the lender ends its run when it hears of that', async () => {
    const { pair, job } = await takenBack();
    pair.isCut = false;
    pair.clock.advance(LOAN_RENEW_INTERVAL_MS);
    await pair.peerIsFree();
    pair.finish(pair.home, job, 'at home');
    expect(await pair.outcome(job)).toMatchObject({ executor: 'node-a', attempt: 2 });
  });

  it('the line is cut for a short while: nothing runs twice', async () => {
    const pair = await Pair.create();
    const { job } = await pair.lent();
    pair.isCut = true;
    pair.clock.advance(LOAN_RENEW_INTERVAL_MS);
    pair.finish(pair.peer, job, 'behind the cut');
    await pair.until(() => pair.peer.jobs.local(job) === undefined);
    pair.isCut = false;
    expect(await pair.outcome(job)).toMatchObject({ executor: 'node-b', attempt: 1 });
  });

  it('an outcome under a token that was taken back is no end, and the run at home goes on to the only one', async () => {
    const { pair, job, output } = await takenBack();
    pair.finish(pair.peer, job, 'too late');
    await pair.until(() => pair.peer.jobs.local(job) === undefined);
    pair.isCut = false;
    await pair.peerIsFree();
    expect([(await pair.home.view()).get('job', job)?.outcome, pair.runs(pair.home, job)]).toEqual([undefined, true]);
    pair.finish(pair.home, job, 'at home');
    await pair.until(() => ends(pair, job) > 0);
    expect([String(await pair.home.bytes(output)), ends(pair, job)]).toEqual(['at home', 1]);
  });

  it('its owner cancels it: it ends at once, and is killed there', async () => {
    const pair = await Pair.create();
    const { job } = await pair.lent();
    const [run] = pair.peer.fake.runs;
    // Without renewals only the recall can end it.
    await pair.lender.stop();
    await pair.home.jobs.cancel(ANNA, job);
    await pair.peerIsFree();
    expect([run?.cancelled, ends(pair, job)]).toEqual([true, 1]);
    const message = 'The job was cancelled while it ran at Lyon.';
    expect(await pair.outcome(job)).toMatchObject({ state: 'deleted', message });
  });
});

describe('a drain', () => {
  it('of the lender gives the run back at its deadline', async () => {
    const pair = await Pair.create();
    const { job } = await pair.lent();
    pair.peer.jobs.stopTaking({ keepUploads: true });
    await pair.peer.jobs.abandon(job);
    await isQueued(pair, job);
    await pair.peerIsFree();
  });

  it('of the lender is not held up by an outcome that no home takes', async () => {
    const pair = await Pair.create();
    const { job } = await pair.lent();
    pair.isCut = true;
    pair.finish(pair.peer, job, 'nobody listens');
    await pair.until(() => pair.peer.jobs.local(job) === undefined);
    expect(pair.peer.jobs.running()).toMatchObject([{ job, isUpload: false }]);
    await pair.peer.jobs.abandon(job);
    expect([pair.peer.jobs.running(), pair.peer.jobs.undelivered]).toEqual([[], 0]);
  });

  it('of the home does not wait for the run, which ends at the next home even if that is the lender', async () => {
    const pair = await Pair.create();
    const { home, peer } = pair;
    const { first, job } = await pair.lent();
    pair.finish(home, first, 'first');
    await pair.outcome(first);
    await home.idle();
    home.leases.set(ANNA, undefined);
    await home.jobs.across.release(ANNA);
    expect([home.jobs.running(), home.jobs.local(job)]).toEqual([[], undefined]);
    const run = await home.log.read({ account: ANNA, epoch: 1, writer: home.log.writer }, 1, 2 ** 20);
    if (run !== undefined) await peer.log.receive(run);
    peer.leases.set(ANNA, 2);
    await peer.jobs.across.adopt(ANNA);
    pair.finish(peer, job, 'at its new home');
    expect(await pair.outcome(job, peer)).toMatchObject({ state: 'ok', attempt: 1 });
    expect(peer.fake.given).toHaveLength(1);
  });
});
