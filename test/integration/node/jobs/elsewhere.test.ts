import { afterEach, describe, expect, it, vi } from 'vitest';
import { type HomeNodeClient, standaloneHomeNodeClient } from '../../../../node/jobs/handover/outbox.js';
import {
  classifyPeerLiveness,
  getReclaimGraceMs,
  type PeerLivenessInfo,
  REMOTE_JOB_POLL_INITIAL_MS,
  REMOTE_JOB_POLL_MS_MAX,
  type RemoteJob,
  RemoteJobMonitor,
  type RemoteJobStatus,
  UPLOAD_GRACE_MULTIPLIER,
} from '../../../../node/jobs/handover/remote-runs.js';
import { JOB_NAMESPACES } from '../../../../node/jobs/namespaces.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { FakeExecutor } from '../../../fixtures/node/jobs/fakes.js';
import { ANNA, BERT, HISTORY, removeWorlds, World } from '../../../fixtures/node/jobs/world.js';
import { HANG_MS } from '../../../support/deadlines.js';
import { ManualClock } from '../../../support/manual-clock.js';

const GRACE_MS = 60_000;
const DAY_MS = 86_400_000;

class Words {
  readonly clock = new ManualClock();
  readonly words = new Map<string, PeerLivenessInfo>();
  registered = true;
  /** What node B answers about jobs; undefined: nothing. */
  answer: RemoteJobStatus | undefined = 'running';
  readonly asked: string[][] = [];
  private readonly listeners = new Set<() => void>();

  say(word: PeerLivenessInfo | undefined): void {
    if (word === undefined) this.words.delete('node-b');
    else this.words.set('node-b', word);
    this.tell();
  }

  tell(): void {
    for (const listener of this.listeners) listener();
  }

  async ask(_peer: string, jobs: readonly { job: string }[]): Promise<Map<string, RemoteJobStatus>> {
    this.asked.push(jobs.map(({ job }) => job));
    const { answer } = this;
    if (answer === undefined) throw new Error('no answer');
    return new Map(jobs.map(({ job }) => [job, answer]));
  }

  status(peer: string): PeerLivenessInfo | undefined {
    return this.words.get(peer);
  }

  onChange(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }
}

const there: PeerLivenessInfo = { state: 'draining', routable: true, boot: 4 };
const silent: PeerLivenessInfo = { ...there, routable: false };
const watches: RemoteJobMonitor[] = [];

afterEach(async () => {
  for (const watch of watches.splice(0)) await watch.stop();
  await removeWorlds();
});

/** Node B ran a job, and node A became the account's home. */
async function home(word: PeerLivenessInfo | undefined = there) {
  const world = await (await World.create()).open();
  world.fake.slotCount = 0;
  const { job } = await world.submit('a');
  await world.jobs.across.release(ANNA);
  world.leases.set(ANNA, 2);
  await world.jobs.across.adopt(ANNA, new Map([[job, { peer: 'node-b', boot: 4 }]]));
  world.fake.slotCount = 2;
  const words = new Words();
  words.say(word);
  const watch = await watching(world, words);
  return { world, job, words, watch };
}

/** Started, and its first look is over. */
async function watching(world: World, words: Words): Promise<RemoteJobMonitor> {
  const deps = {
    jobs: world.jobs.across,
    ask: (...question: Parameters<Words['ask']>) => words.ask(...question),
    peers: words,
    coordinator: words,
    clock: words.clock,
    logger: silentLogger,
  };
  const watch = new RemoteJobMonitor(deps, { graceMs: GRACE_MS });
  watches.push(watch);
  await watch.start();
  await turn();
  return watch;
}

const turn = () => new Promise((resolve) => setImmediate(resolve));

describe('whether a peer still runs what it ran', () => {
  it.each<[string, PeerLivenessInfo | undefined, number | undefined, 'there' | 'silent' | 'gone']>([
    ['drains and answers', there, 4, 'there'],
    ['was not known by its boot', there, undefined, 'there'],
    ['does not answer', silent, 4, 'silent'],
    ['is not known at all', undefined, 4, 'silent'],
    ['has drained', { ...there, state: 'drained' }, 4, 'gone'],
    ['was revoked', { ...there, state: 'revoked' }, undefined, 'gone'],
    ['started again', { ...there, state: 'serving', boot: 5 }, 4, 'there'],
    ['is away for a while', { ...silent, awayUntil: 1 }, 4, 'silent'],
  ])('a peer that %s', (_case, word, boot, verdict) => {
    expect(classifyPeerLiveness(word, boot)).toBe(verdict);
  });
});

describe('a job at its former home', () => {
  it.each<[string, PeerLivenessInfo]>([
    ['has drained', { ...there, state: 'drained', routable: false }],
    ['was revoked', { ...there, state: 'revoked' }],
  ])('starts again when that %s', async (_case, word) => {
    const { world, job, words } = await home();
    expect(world.fake.given).toEqual([]);
    words.say(word);
    await world.fake.until(1);
    world.fake.finish(job);
    expect(await world.ended(job)).toMatchObject({ state: 'ok', epoch: 2, executor: 'node-a' });
  });

  it('is asked about at once when that has started anew, and stays there while it runs', async () => {
    const { world, job, words } = await home();
    words.say({ ...there, boot: 5 });
    await turn();
    expect([words.asked, world.fake.given]).toEqual([[[job]], []]);
    words.answer = 'unknown';
    words.say({ ...there, boot: 6 });
    await world.fake.until(1);
  });

  it.each<[string, Partial<RemoteJob>, boolean, number]>([
    ['has just begun', { startedAt: -1000 }, false, GRACE_MS],
    ['has run for two days', { startedAt: -2 * DAY_MS }, false, 2 * DAY_MS],
    ['has run for a month', { startedAt: -30 * DAY_MS }, false, 3 * DAY_MS],
    ['had just begun when its home died', { startedAt: -1000, wasSilent: true }, false, 1000],
    ['had just begun when its home went away', { startedAt: -1000, wasSilent: true }, true, GRACE_MS],
    ['had run for two days when its home died', { startedAt: -2 * DAY_MS, wasSilent: true }, false, 2 * DAY_MS],
    ['began by a clock that is ahead', { startedAt: 5000 }, false, GRACE_MS],
  ])('that %s has its grace', (_case, run, isExpected, ms) => {
    const job = { account: ANNA, job: 'j', peer: 'node-b', boot: 4, isUpload: false, ...run };
    expect(getReclaimGraceMs(job, 0, GRACE_MS, isExpected)).toBe(ms);
  });

  it('that has run for long is left at a silent node for as long again', async () => {
    const world = await (await World.create()).open();
    world.fake.slotCount = 0;
    const { job } = await world.submit('a');
    await world.jobs.across.release(ANNA);
    const words = new Words();
    const payload = { id: job, attempt: 1, executor: 'node-b', startedAt: words.clock.now() - DAY_MS };
    await world.log.append(ANNA, () => [{ type: 'job.started', payload }]);
    await world.jobs.across.adopt(ANNA, new Map([[job, { peer: 'node-b', isSilent: true }]]));
    world.fake.slotCount = 2;
    words.say(silent);
    await watching(world, words);
    words.clock.advance(DAY_MS - 1);
    await turn();
    expect(world.jobs.across.elsewhere()).toHaveLength(1);
    words.clock.advance(1);
    await world.fake.until(1);
  });

  it('in a lent slot starts again when the lender does not answer for long, though others reach it', async () => {
    const world = await (await World.create()).open();
    world.fake.slotCount = 0;
    const { job } = await world.submit('a');
    await world.jobs.across.release(ANNA);
    const words = new Words();
    const payload = { id: job, attempt: 1, executor: 'node-b', startedAt: words.clock.now(), lender: 'B' };
    await world.log.append(ANNA, () => [{ type: 'job.started', payload }]);
    await world.jobs.across.adopt(ANNA, new Map([[job, { peer: 'node-b' }]]));
    world.fake.slotCount = 2;
    words.say(there);
    words.answer = undefined;
    await watching(world, words);
    for (let ms = 0; ms <= GRACE_MS; ms += REMOTE_JOB_POLL_INITIAL_MS) {
      expect(world.fake.given).toEqual([]);
      words.clock.advance(REMOTE_JOB_POLL_INITIAL_MS);
      await turn();
    }
    await world.fake.until(1);
  });

  it('is left there while that cannot be reached for less than the grace period, and taken back after it', async () => {
    const { world, words } = await home();
    words.say(silent);
    await turn();
    words.clock.advance(GRACE_MS - 1);
    words.say(there);
    await turn();
    words.say(silent);
    await turn();
    words.clock.advance(GRACE_MS - 1);
    await turn();
    expect(world.jobs.across.elsewhere()).toHaveLength(1);
    words.clock.advance(1);
    await world.fake.until(1);
    expect(world.jobs.across.elsewhere()).toEqual([]);
  });

  it('is left there while this node does not hear the coordinator itself', async () => {
    const { world, words } = await home(silent);
    words.registered = false;
    words.tell();
    await turn();
    words.clock.advance(10 * GRACE_MS);
    words.say({ ...there, state: 'drained' });
    await turn();
    expect(world.jobs.across.elsewhere()).toHaveLength(1);
    words.registered = true;
    words.tell();
    await world.fake.until(1);
  });

  it('is taken back after a restart of the home too, and stays taken back', async () => {
    const { world, job, words, watch } = await home();
    await watch.stop();
    await world.close();
    world.executor = new FakeExecutor();
    await world.open();
    words.say({ ...there, state: 'drained' });
    const again = await watching(world, words);
    await world.fake.until(1);
    await again.stop();
    await world.close();
    world.executor = new FakeExecutor();
    await world.open();
    await world.fake.until(1);
    expect(world.fake.given[0]?.job).toBe(job);
  });

  it.each(['given up at the deadline', 'lost with its handler'])(
    'that was %s there starts again once that has drained',
    async (how) => {
      const former = await (await World.create('node-b')).open();
      const { job } = await former.submit('a');
      await former.fake.until(1);
      former.jobs.stopTaking({ keepUploads: true });
      former.leases.set(ANNA, undefined);
      await former.jobs.across.release(ANNA);
      if (how === 'given up at the deadline') await former.jobs.abandon(job);
      else former.fake.lose(job);
      await former.idle();
      expect(former.jobs.undelivered).toBe(0);
      expect(former.fake.given).toHaveLength(1);

      const { world, job: awaited, words } = await home();
      words.say({ ...there, state: 'drained' });
      await world.fake.until(1);
      expect(world.fake.given.map((spec) => spec.job)).toEqual([awaited]);
    },
  );

  it('of an account that moved on is forgotten with the account', async () => {
    const { world, words } = await home();
    world.leases.set(ANNA, undefined);
    await world.jobs.across.release(ANNA);
    words.say({ ...there, state: 'drained' });
    await turn();
    expect(world.jobs.across.elsewhere()).toEqual([]);
    expect(world.fake.given).toEqual([]);
  });

  it('is asked about soon, then less and less often, and again soon when there is one more', async () => {
    const { world, job, words, watch } = await home();
    words.clock.advance(REMOTE_JOB_POLL_INITIAL_MS - 1);
    await turn();
    expect(words.asked).toEqual([]);
    words.clock.advance(1);
    await turn();
    expect(words.asked).toEqual([[job]]);
    for (const { after, count } of [
      { after: REMOTE_JOB_POLL_INITIAL_MS, count: 2 },
      { after: REMOTE_JOB_POLL_INITIAL_MS, count: 2 },
      { after: REMOTE_JOB_POLL_INITIAL_MS, count: 3 },
    ]) {
      words.clock.advance(after);
      await turn();
      expect(words.asked).toHaveLength(count);
    }
    words.answer = undefined;
    for (let hours = 0; hours < 10; hours++) {
      for (let minutes = 0; minutes < 60; minutes++) {
        words.clock.advance(60_000);
        await turn();
      }
    }
    const before = words.asked.length;
    expect(before).toBeLessThan(3 + 10 + (10 * 3_600_000) / REMOTE_JOB_POLL_MS_MAX);
    expect(world.jobs.across.elsewhere()).toHaveLength(1);
    // No slot: it is cancelled before it could start.
    world.fake.slotCount = 0;
    const { job: more } = await world.submit('b');
    await world.jobs.cancel(ANNA, more);
    world.fake.slotCount = 1;
    const { job: another } = await world.submit('c');
    await world.fake.until(1);
    world.fake.finish(another);
    await world.ended(another);
    expect(words.asked).toHaveLength(before);
    world.fake.slotCount = 0;
    const { job: second } = await world.submit('d');
    await world.jobs.across.release(ANNA);
    await world.jobs.across.adopt(ANNA, new Map([job, second].map((id) => [id, { peer: 'node-b', boot: 4 }] as const)));
    watch.look();
    await turn();
    words.clock.advance(REMOTE_JOB_POLL_INITIAL_MS);
    await turn();
    expect(words.asked.slice(before)).toEqual([[job, second]]);
  });

  it('starts again when that node, which has not started anew, knows it no more', async () => {
    const { world, job, words } = await home();
    words.answer = 'finished';
    words.clock.advance(REMOTE_JOB_POLL_INITIAL_MS);
    await turn();
    expect(world.fake.given).toEqual([]);
    words.answer = 'unknown';
    words.clock.advance(2 * REMOTE_JOB_POLL_INITIAL_MS);
    await world.fake.until(1);
    world.fake.finish(job);
    expect(await world.ended(job)).toMatchObject({ state: 'ok', epoch: 2, executor: 'node-a' });
  });

  it('starts again when that node says that it gave it up, and another node says so in vain', async () => {
    const { world, job } = await home();
    await world.jobs.across.acceptGaveUp(ANNA, job, 'node-c', 'no reason');
    expect(world.jobs.across.elsewhere()).toHaveLength(1);
    world.fake.slotCount = 0;
    await world.jobs.across.acceptGaveUp(ANNA, job, 'node-b', 'its handler died');
    expect(world.jobs.local(job)?.reason).toContain('gave it up (its handler died)');
    await world.jobs.across.acceptGaveUp(ANNA, job, 'node-b', 'its handler died');
    world.fake.grow(1);
    await world.fake.until(1);
    world.fake.finish(job);
    await world.ended(job);
    expect(world.fake.given).toHaveLength(1);
  });

  it('is not taken back by a word that comes to a node that is not the home', async () => {
    const { world, job } = await home();
    world.leases.set(ANNA, undefined);
    await expect(world.jobs.across.acceptGaveUp(ANNA, job, 'node-b', 'gone')).rejects.toMatchObject({
      code: 'jobs/not-home',
    });
  });
});

describe('an upload whose bytes are at another node', () => {
  async function upload() {
    const former = await (await World.create('node-b')).open();
    former.fake.slotCount = 0;
    const item = { name: 'a', extension: 'txt', genomeBuild: '?', tags: [] };
    const flags = { toPosixLines: false, spaceToTab: false, autoDecompress: false };
    const { job } = await former.jobs.submitFetch(ANNA, {
      history: HISTORY,
      tool: 'upload1',
      items: [{ ...item, ...flags, source: { kind: 'text', text: 'x' } }],
    });
    return { former, job, ...(await takeOver(former, 'node-a', 2)) };
  }

  /** Another node becomes the home, with what the first one has of the log. */
  async function takeOver(from: World, node: string, epoch: number) {
    const world = await (await World.create(node)).open();
    world.leases.set(ANNA, undefined);
    await merge(from, world);
    world.leases.set(ANNA, epoch);
    await world.jobs.across.adopt(ANNA);
    const words = new Words();
    words.say(there);
    await watching(world, words);
    return { world, words };
  }

  async function merge(from: World, to: World): Promise<void> {
    for (const key of Object.keys(await from.log.vector(ANNA))) {
      const [account = '', epoch, writer = ''] = key.split('/');
      const run = await from.log.read({ account, epoch: Number(epoch), writer }, 1, 1_000_000);
      if (run !== undefined) await to.log.receive(run);
    }
  }

  const content = { state: 'ok', extension: 'txt', files: [], size: 1, peek: 'x', blurb: '', info: '', metadata: {} };
  /** What node B made of the upload. */
  const taken = (job: string) => ({
    ...{ id: job, epoch: 1, attempt: 1, executor: 'node-b', state: 'ok', exitCode: 0 },
    ...{ commandLine: '', stdout: '', stderr: '', startedAt: 1, endedAt: 2, outputs: { output0: content } },
  });

  it('is waited for while that has them, and long while it does not answer at all', async () => {
    const { former, world, job, words } = await upload();
    former.leases.set(ANNA, undefined);
    await former.jobs.across.release(ANNA);
    expect(await former.jobs.across.wordsOn(ANNA, [job])).toEqual(new Map([[job, 'running']]));
    words.clock.advance(REMOTE_JOB_POLL_INITIAL_MS);
    await turn();
    words.say(silent);
    await turn();
    words.clock.advance((UPLOAD_GRACE_MULTIPLIER - 1) * GRACE_MS);
    await turn();
    expect(words.asked).toEqual([[job]]);
    expect(world.jobs.across.elsewhere()).toMatchObject([{ job, peer: 'node-b', isUpload: true }]);
    words.clock.advance(GRACE_MS);
    expect(await world.ended(job)).toMatchObject({
      state: 'error',
      unable: true,
      message: expect.stringContaining('should it return, they come by themselves'),
    });
    await world.jobs.across.acceptOutcome(ANNA, taken(job), 'node-b', new AbortController().signal);
    expect((await world.view()).get('job', job)?.outcome).toMatchObject({ state: 'ok', executor: 'node-b' });
  });

  it('ends with the cause when that knows them no more', async () => {
    const { world, job, words } = await upload();
    words.answer = 'unknown';
    words.clock.advance(REMOTE_JOB_POLL_INITIAL_MS);
    const { state, message } = await world.ended(job);
    expect(state).toBe('error');
    expect(message).toMatch(/^The uploaded bytes cannot be had any more: .*knows nothing of it any more\. Upload/);
    expect(world.fake.given).toEqual([]);
  });

  it('is there again when the home that had heard of it comes back after a later home gave it up', async () => {
    const { former, world: second, job } = await upload();
    await second.jobs.across.acceptOutcome(ANNA, taken(job), 'node-b', new AbortController().signal);
    // The second home is gone before anybody else has its word, and node B has delivered its outcome.
    const { world: third, words } = await takeOver(former, 'node-c', 3);
    words.answer = 'unknown';
    words.clock.advance(REMOTE_JOB_POLL_INITIAL_MS);
    expect(await third.ended(job)).toMatchObject({ state: 'error' });
    await merge(second, third);
    expect((await third.view()).get('job', job)?.outcome).toMatchObject({ state: 'ok', executor: 'node-b' });
    await merge(third, second);
    expect((await second.view()).get('job', job)?.outcome).toMatchObject({ state: 'ok', executor: 'node-b' });
  });

  it('is there again also when the later home is the node that had the bytes', async () => {
    const { former, world: second, job } = await upload();
    await second.jobs.across.acceptOutcome(ANNA, taken(job), 'node-b', new AbortController().signal);
    await former.store.commit([{ ns: JOB_NAMESPACES.queue, key: job, delete: true }]);
    await former.close();
    former.leases.set(ANNA, 3);
    await former.open();
    expect(await former.ended(job)).toMatchObject({
      state: 'error',
      message: 'The uploaded bytes are no longer on this node. Upload them again.',
    });
    await merge(second, former);
    expect((await former.view()).get('job', job)?.outcome).toMatchObject({ state: 'ok', attempt: 1 });
  });

  it('is reported once more, also after a restart, when the home that had heard of it is lost', async () => {
    const { former, world: second, job } = await upload();
    former.leases.set(ANNA, undefined);
    await former.jobs.across.release(ANNA);
    let home = second;
    const deliver: HomeNodeClient['deliver'] = (account, outcome, signal) =>
      home.jobs.across.acceptOutcome(account, outcome, 'node-b', signal);
    former.deps = { home: { ...standaloneHomeNodeClient, deliver } };
    await former.close();
    await former.open();
    former.fake.grow(1);
    await former.fake.until(1);
    former.fake.finish(job);
    await second.ended(job);
    await vi.waitFor(() => expect(former.jobs.undelivered).toBe(0), HANG_MS);
    await former.close();
    await former.open();
    // Nobody waits for what was delivered, a drain neither.
    expect(former.jobs.undelivered).toBe(0);
    expect(await former.jobs.across.wordsOn(BERT, [job])).toEqual(new Map([[job, 'unknown']]));
    // Nobody else has the second home's log.
    const { world: third } = await takeOver(former, 'node-c', 3);
    home = third;
    expect(await former.jobs.across.wordsOn(ANNA, [job])).toEqual(new Map([[job, 'finished']]));
    expect(await third.ended(job)).toMatchObject({ state: 'ok', executor: 'node-b' });
  });

  it('is in the log of the node that took it in when that is the next home itself', async () => {
    const { former, world: second, job } = await upload();
    former.leases.set(ANNA, undefined);
    await former.jobs.across.release(ANNA);
    const deliver: HomeNodeClient['deliver'] = (account, outcome, signal) =>
      second.jobs.across.acceptOutcome(account, outcome, 'node-b', signal);
    former.deps = { home: { ...standaloneHomeNodeClient, deliver } };
    await former.close();
    await former.open();
    former.fake.grow(1);
    await former.fake.until(1);
    former.fake.finish(job);
    await vi.waitFor(async () => expect(former.jobs.undelivered + former.jobs.uploadsLeft).toBe(0), HANG_MS);
    former.leases.set(ANNA, 3);
    await former.jobs.across.adopt(ANNA);
    expect(await former.ended(job)).toMatchObject({ state: 'ok', executor: 'node-b' });
  });

  it('is taken in and reported although its home has given it up', async () => {
    const { former, world, job, words } = await upload();
    former.leases.set(ANNA, undefined);
    await former.jobs.across.release(ANNA);
    words.answer = 'unknown';
    words.clock.advance(REMOTE_JOB_POLL_INITIAL_MS);
    await world.ended(job);
    await merge(world, former);
    await former.close();
    await former.open();
    former.fake.grow(1);
    await former.fake.until(1);
    former.fake.finish(job);
    await former.idle();
    expect(former.jobs.undelivered).toBe(1);
    const { signal } = new AbortController();
    await world.jobs.across.acceptOutcome(ANNA, taken(job), 'node-b', signal);
    expect((await world.view()).get('job', job)?.outcome).toMatchObject({ state: 'ok' });
  });
});

describe('the node that ran a job of an account that left', () => {
  async function left(how: (world: World, job: string) => Promise<void> | void) {
    const told: string[][] = [];
    const world = await World.create('node-b');
    let heard = () => {};
    const hears = new Promise<void>((resolve) => {
      heard = resolve;
    });
    let refusals = 2;
    world.deps = {
      home: {
        deliver: () => Promise.reject(new Error('away')),
        gaveUp: async (...word) => {
          refusals -= 1;
          if (refusals >= 0) throw new Error('away');
          told.push(word.slice(0, 3) as string[]);
          heard();
        },
      },
    };
    await world.open();
    const { job } = await world.submit('a');
    await world.fake.until(1);
    await how(world, job);
    await hears;
    return { world, job, told };
  }

  const leave = async (world: World) => {
    world.leases.set(ANNA, undefined);
    await world.jobs.across.release(ANNA);
  };

  it.each<[string, (world: World, job: string) => Promise<void> | void, RegExp]>([
    [
      'its handler died',
      async (world, job) => {
        await leave(world);
        world.fake.lose(job, 'its handler died');
      },
      /its handler died/,
    ],
    [
      'it gave it up',
      async (world, job) => {
        await leave(world);
        await world.jobs.abandon(job);
      },
      /gave it up/,
    ],
    [
      'it was only to be started again there',
      async (world, job) => {
        world.fake.slotCount = 0;
        world.fake.lose(job);
        await world.untilState(job, 'queued');
        await leave(world);
      },
      /waited to be started again/,
    ],
  ])('tells its home, until that hears it, when %s', async (_case, how, reason) => {
    const { world, job, told } = await left(how);
    expect(told).toEqual([[ANNA, job, expect.stringMatching(reason)]]);
    expect(await world.jobs.across.wordsOn(ANNA, [job])).toEqual(new Map([[job, 'unknown']]));
    expect(world.fake.given).toHaveLength(1);
  });

  it('says of a job what it knows: it runs, its outcome is on its way or in the log, or nothing', async () => {
    const world = await (await World.create('node-b')).open();
    const [ended, runs] = [(await world.submit('a')).job, (await world.submit('b')).job];
    await world.fake.until(2);
    world.fake.finish(ended);
    await world.ended(ended);
    const { job: kept } = await world.submit('c');
    await world.fake.until(3);
    await leave(world);
    expect([...(await world.jobs.across.wordsOn(ANNA, [runs])).values()]).toEqual(['running']);
    expect([...(await world.jobs.across.wordsOn(BERT, [runs])).values()]).toEqual(['unknown']);
    world.fake.finish(kept);
    world.fake.finish(runs);
    await world.idle();
    expect(world.jobs.undelivered).toBe(2);
    const words = await world.jobs.across.wordsOn(ANNA, [ended, kept, '00000000000000ff']);
    expect([...words.values()]).toEqual(['finished', 'finished', 'unknown']);
  });
});
