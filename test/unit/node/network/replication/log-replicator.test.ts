import { afterEach, describe, expect, it } from 'vitest';
import { createServingFailureDomainLookup } from '../../../../../node/network/replication/holders.js';
import { buildNextAccountLogPush } from '../../../../../node/network/replication/journal-push.js';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import { AccountLogReplicator } from '../../../../../node/network/replication/log-replicator.js';
import { WriteReplicationWaiter } from '../../../../../node/network/replication/second-holder.js';
import { PUSH_BURST, PUSH_INTERVAL_MS } from '../../../../../protocol/log/push-allowance.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../../../../../protocol/wire/limits.js';
import { encodeJsonMessage } from '../../../../../protocol/wire/rpc.js';
import {
  advanceClockUntil,
  advanceUntilSettled,
  constantRandom,
} from '../../../../fixtures/node/network/drain/fixture.js';
import {
  ACCOUNT,
  copyAccountLog,
  datasetCreated,
  historyCreated,
  historyRenamed,
  jobSubmitted,
  openTestLog,
  removeTestLogs,
  toHexEntityId,
} from '../../../../fixtures/protocol/log/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { openPlacementGuards } from '../../../../support/placement-guards.js';
import { FakeHolder, FakeHolders, FakeReplicationTransport } from './fake-transport.js';

afterEach(removeTestLogs);

const OTHER = '00000000000000a2';

async function createFixture(
  all = [new FakeHolder('repo', 'repository', 'repository'), new FakeHolder('b'), new FakeHolder('c')],
  more: { siblings?: number } = {},
) {
  const clock = new ManualClock();
  const store = new MemoryStore();
  const mine = await openTestLog({ node: 'me', clock: Object.assign(clock, { ms: 0 }), wrap: () => store });
  const ledger = new ReplicationLedger({ store, clock, logger: silentLogger });
  await ledger.start();
  const holders = new FakeHolders(all);
  const lanes = new FakeReplicationTransport(holders);
  const homeChanged = new Set<(account: string) => void>();
  const leases = {
    current: (account: string) => mine.leases.current(account),
    onChange: (listener: (account: string) => void) => {
      homeChanged.add(listener);
      return () => homeChanged.delete(listener);
    },
  };
  const { createSeparateLogs } = await openPlacementGuards(store);
  const make = () =>
    new AccountLogReplicator(
      {
        separate: createSeparateLogs({ log: mine.log, leases, lane: lanes, holders, clock }),
        log: mine.log,
        ledger,
        leases,
        lane: lanes,
        holders,
        clock,
        random: constantRandom,
        logger: silentLogger,
      },
      { peerId: 'me', partners: 2, maySendTo: null, paused: false, ...more },
    );
  const replicator = make();
  const position = (peer: string) => holders.of(peer).journals.get(mine.log.writer) ?? 0;
  const came = (account: string) => {
    for (const listener of homeChanged) listener(account);
  };
  return { clock, store, mine, ledger, holders, lanes, replicator, position, came, make };
}

describe('journal replication', () => {
  it('sends each append to the repository and two partners in other institutions', async () => {
    const holders = [
      new FakeHolder('repo', 'repository', 'repository'),
      new FakeHolder('sister', 'own'),
      new FakeHolder('b'),
      new FakeHolder('c'),
      new FakeHolder('c2', 'c'),
    ];
    const { clock, mine, replicator, position, lanes } = await createFixture(holders);
    await replicator.start();
    expect(replicator.partners()).toHaveLength(3);
    await mine.log.append(ACCOUNT, () => [historyCreated()]);
    await advanceClockUntil(clock, () => replicator.partners().every((peer) => position(peer) === 1));
    await mine.log.append(ACCOUNT, () => [historyRenamed('x')]);
    await advanceUntilSettled(clock, replicator.flushed(new AbortController().signal));
    expect(replicator.partners().every((peer) => position(peer) === 2)).toBe(true);
    expect(lanes.pushed.some(({ peer }) => peer === 'sister')).toBe(false);
    await replicator.stop();
  });

  it('sends a stream of jobs to one partner immediately and to the others in batches, unless that partner fails', async () => {
    const { clock, mine, replicator, position, lanes, holders } = await createFixture();
    await replicator.start();
    let last = 0;
    const upToDate = () => replicator.partners().filter((peer) => position(peer) === last);
    const submit = async () => {
      last += 1;
      await mine.log.append(ACCOUNT, () => [jobSubmitted(toHexEntityId(last), toHexEntityId(0xc000))]);
      await advanceClockUntil(clock, () => upToDate().length > 0, 0);
    };
    while (last < 100) await submit();
    expect(lanes.pushed.length).toBeLessThanOrEqual(100 + 2 * PUSH_BURST);
    clock.advance(PUSH_INTERVAL_MS);
    await advanceClockUntil(clock, () => upToDate().length === 3, 0);

    last += 1;
    await mine.log.append(ACCOUNT, () => [historyRenamed('not a job')]);
    await advanceClockUntil(clock, () => upToDate().length === 3, 0);

    await submit();
    holders.of(upToDate()[0] as string).failing = true;
    await submit();
    await replicator.stop();
  });

  it('sends the start of a job with the next push of a stream, or when a response waits for it', async () => {
    const { clock, mine, replicator, position, lanes, ledger } = await createFixture();
    const waiter = new WriteReplicationWaiter({ log: mine.log, ledger, clock, mayPlace: () => true }, { waitMs: 10 });
    await Promise.all([replicator.start(), waiter.start()]);
    waiter.use(replicator);
    const isCopied = () =>
      replicator.partners().some((peer) => position(peer) === mine.log.writtenBy(Infinity).position);
    const start = (job: number) => {
      const payload = { id: toHexEntityId(job), attempt: 1, executor: 'here', startedAt: 1 };
      return mine.log.append(ACCOUNT, () => [{ type: 'job.started', payload }]);
    };
    for (let job = 1; job <= 100; job++) {
      await mine.log.append(ACCOUNT, () => [jobSubmitted(toHexEntityId(job), toHexEntityId(0xc000))]);
      await advanceClockUntil(clock, isCopied, 0);
      await start(job);
    }
    expect(lanes.pushed.length).toBeLessThanOrEqual(100 + 3 * PUSH_BURST);
    expect(await waiter.wait(waiter.mark(), { account: ACCOUNT })).toBe(true);
    await start(101);
    clock.advance(PUSH_INTERVAL_MS);
    await advanceClockUntil(clock, isCopied, 0);
    await Promise.all([replicator.stop(), waiter.stop()]);
  });

  it('can also use nodes of the same institution, replaces one that dies, and does not count them as safe copies', async () => {
    const localPeers = ['s1', 's2', 's3'].map((peer) => new FakeHolder(peer, 'own'));
    const { clock, mine, replicator, position, ledger, holders } = await createFixture(localPeers, { siblings: 2 });
    await replicator.start();
    expect(replicator.partners()).toHaveLength(2);
    await mine.log.append(ACCOUNT, () => [historyCreated()]);
    await advanceUntilSettled(clock, replicator.flushed(new AbortController().signal));
    holders.of(replicator.partners()[0] as string).connected = false;
    holders.changed();
    await advanceClockUntil(clock, () => localPeers.every(({ peer }) => position(peer) === 1));
    expect(ledger.safeLogPosition(mine.log.writer, 1, createServingFailureDomainLookup(holders))).toBe(0);
    await replicator.stop();
  });

  it('sends many entries per push when the writes of two accounts are interleaved', async () => {
    const { clock, mine, replicator, position, lanes } = await createFixture([
      new FakeHolder('repo', 'r', 'repository'),
    ]);
    await Promise.all([ACCOUNT, OTHER].map((account) => mine.log.append(account, () => [historyCreated()])));
    for (let i = 0; i < 400; i++) {
      for (const account of [ACCOUNT, OTHER]) {
        await mine.log.append(account, () => [
          datasetCreated(toHexEntityId(0xc000 + i), i + 1, { annotation: 'x'.repeat(4000) }),
        ]);
      }
    }
    const [journal] = await mine.log.writers();
    await replicator.start();
    await advanceClockUntil(clock, () => position('repo') === journal?.last);
    // The journal has about 3.2 MB, and a push carries up to 1 MiB.
    expect(lanes.pushed.length).toBeLessThanOrEqual(6);
    const entries = lanes.pushed.flatMap(({ push }) => push.runs).reduce((sum, run) => sum + run.entries.length, 0);
    expect(entries).toBeLessThan((journal?.last ?? 0) * 1.3);
    await replicator.stop();
  });

  it('sends a burst from hundreds of accounts in one push, and reads them concurrently', async () => {
    const { mine } = await createFixture();
    const accounts = Array.from({ length: 300 }, (_, number) => toHexEntityId(0x1000 + number));
    for (const draft of [historyCreated(), historyRenamed('a'), historyRenamed('b')]) {
      await Promise.all(accounts.map((account) => mine.log.append(account, () => [draft])));
    }
    let [reading, most] = [0, 0];
    const log: Parameters<typeof buildNextAccountLogPush>[0] = {
      journal: (...args) => mine.log.journal(...args),
      read: (...args) => {
        most = Math.max(most, ++reading);
        return mine.log.read(...args).finally(() => reading--);
      },
    };
    expect((await buildNextAccountLogPush(log, mine.log.writer, 0))?.through).toBe(900);
    expect(most).toBe(300);
  });

  it('fills its pushes when the entries of hundreds of accounts do not fit into one', async () => {
    const { mine } = await createFixture();
    const drafts = [1, 2, 3].map((hid) =>
      datasetCreated(toHexEntityId(0xc000 + hid), hid, { annotation: 'x'.repeat(3000) }),
    );
    await Promise.all(
      Array.from({ length: 300 }, (_, number) => mine.log.append(toHexEntityId(0x1000 + number), () => drafts)),
    );
    const first = await buildNextAccountLogPush(mine.log, mine.log.writer, 0);
    expect(first?.runs.flatMap(({ entries }) => entries)).toHaveLength(first?.through ?? 0);
    expect(first?.through).toBeLessThan(900);
    expect((await buildNextAccountLogPush(mine.log, mine.log.writer, first?.through ?? 0))?.through).toBe(900);
  });

  it('uses smaller pushes on a connection that is too slow for a full one', async () => {
    const { clock, mine, replicator, position, lanes } = await createFixture([
      new FakeHolder('repo', 'r', 'repository'),
    ]);
    const large = (hid: number) => datasetCreated(toHexEntityId(0xc000 + hid), hid, { annotation: 'x'.repeat(30_000) });
    await mine.log.append(ACCOUNT, () => Array.from({ length: 40 }, (_, index) => large(index + 1)));
    const push = lanes.push.bind(lanes);
    lanes.push = (peer, one, signal) =>
      one.through - one.after > 5 ? Promise.reject(new Error('too late')) : push(peer, one, signal);
    await replicator.start();
    await advanceClockUntil(clock, () => position('repo') === 40);
    await replicator.stop();
  });

  it('fits each push into a message, with hundreds of accounts and with the largest entries', async () => {
    const { clock, mine, replicator, position, lanes } = await createFixture([
      new FakeHolder('repo', 'r', 'repository'),
    ]);
    for (let i = 0; i < 600; i++) {
      const large = { annotation: i % 10 === 0 ? 'ü'.repeat(30_000) : '' };
      await mine.log.append(toHexEntityId(0x1000 + i), () => [
        historyCreated(),
        datasetCreated(toHexEntityId(0xc000 + i), 1, large),
      ]);
    }
    const [journal] = await mine.log.writers();
    await replicator.start();
    await advanceClockUntil(clock, () => position('repo') === journal?.last);
    for (const { push } of lanes.pushed) {
      const runs = push.runs.map((run) => ({
        ...run,
        entries: run.entries.map((one) => Buffer.from(one).toString('base64')),
      }));
      expect(encodeJsonMessage({ call: 'push', body: { ...push, runs } }).byteLength).toBeLessThan(
        LIBP2P_PROTOCOL_LIMITS.log.messageBytesMax,
      );
      const entries = push.runs.reduce((sum, run) => sum + run.entries.length, 0);
      expect(entries).toBeGreaterThanOrEqual(push.through - push.after);
      expect(push.runs.length).toBeLessThanOrEqual(512);
    }
    await replicator.stop();
  });

  it('backs off from a failing partner despite new appends, and resumes when it responds', async () => {
    const { clock, mine, replicator, position, holders, lanes } = await createFixture([
      new FakeHolder('repo', 'r', 'repository'),
    ]);
    holders.of('repo').failing = true;
    await replicator.start();
    for (let i = 0; i < 200; i++) {
      await mine.log.append(ACCOUNT, () => (i === 0 ? [historyCreated()] : [historyRenamed(`name ${i}`)]));
      await new Promise((resolve) => setImmediate(resolve));
      clock.advance(10);
    }
    expect(lanes.positions.length).toBeLessThan(10);
    holders.of('repo').failing = false;
    await advanceClockUntil(clock, () => position('repo') === 200);
    await replicator.stop();
  });

  it('does not let a hanging partner delay the others', async () => {
    const { clock, mine, replicator, position, holders } = await createFixture();
    holders.of('b').hold = new Promise(() => {});
    await replicator.start();
    await mine.log.append(ACCOUNT, () => [historyCreated()]);
    await advanceClockUntil(clock, () => position('repo') === 1 && position('c') === 1, 1);
    const limit = new AbortController();
    const flushed = replicator.flushed(limit.signal);
    flushed.catch(() => {});
    limit.abort(new Error('too long'));
    await expect(flushed).rejects.toThrow('too long');
    await replicator.stop();
  });

  it('starts from the beginning for a holder with a different store', async () => {
    const { clock, mine, ledger, replicator, position, holders } = await createFixture([
      new FakeHolder('repo', 'r', 'repository'),
    ]);
    await replicator.start();
    await mine.log.append(ACCOUNT, () => [historyCreated()]);
    await advanceClockUntil(clock, () => position('repo') === 1);
    const repo = holders.of('repo');
    repo.storeId = 'restored';
    repo.journals.clear();
    repo.failing = true;
    await mine.log.append(ACCOUNT, () => [historyRenamed('x')]);
    await advanceClockUntil(clock, () => true);
    repo.failing = false;
    await advanceClockUntil(clock, () => position('repo') === 2);
    await advanceClockUntil(clock, () => ledger.logConfirmation(mine.log.writer, 'repo')?.storeId === 'restored');
    await replicator.stop();
  });

  it('sends nothing while paused, and catches up afterwards', async () => {
    const { clock, mine, replicator, position } = await createFixture();
    await replicator.start();
    replicator.setPaused(true);
    await mine.log.append(ACCOUNT, () => [historyCreated()]);
    clock.advance(60_000);
    await advanceClockUntil(clock, () => true);
    expect(position('repo')).toBe(0);
    replicator.setPaused(false);
    await advanceUntilSettled(clock, replicator.flushed(new AbortController().signal));
    await replicator.stop();
  });

  it('replaces a partner that disconnects', async () => {
    const holders = ['b', 'c', 'd'].map((peer) => new FakeHolder(peer));
    const { clock, mine, replicator, position, holders: all } = await createFixture(holders);
    await replicator.start();
    const before = replicator.partners();
    expect(before).toHaveLength(2);
    all.of(before[0] as string).connected = false;
    all.changed();
    expect(replicator.partners()).not.toContain(before[0]);
    expect(replicator.partners()).toHaveLength(2);
    await mine.log.append(ACCOUNT, () => [historyCreated()]);
    await advanceClockUntil(clock, () => replicator.partners().every((peer) => position(peer) === 1));
    await replicator.stop();
  });
});

describe('entries that other nodes wrote for an account homed on this node', () => {
  async function withForeign() {
    const fixture = await createFixture();
    const former = await openTestLog({ node: 'former', wrap: () => new MemoryStore() });
    await former.log.append(ACCOUNT, () => [historyCreated()]);
    await copyAccountLog(former.log, fixture.mine.log);
    return { ...fixture, former };
  }

  it('do not block journal replication', async () => {
    const { clock, mine, lanes, replicator, position } = await withForeign();
    let offers = 0;
    lanes.offerAccount = (_peer, _account, signal) => {
      offers += 1;
      return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
    };
    await replicator.start();
    await advanceClockUntil(clock, () => offers === 3, 1);
    await mine.log.append(OTHER, () => [historyCreated()]);
    await advanceClockUntil(clock, () => position('repo') === 1, 1);
    expect(offers).toBe(3);
    await replicator.stop();
  });

  it('reach a partner that was dropped and chosen again before its aborted transfer ended', async () => {
    const { clock, lanes, holders, replicator } = await withForeign();
    const offerAccount = lanes.offerAccount.bind(lanes);
    let failFirst: ((error: Error) => void) | undefined;
    lanes.offerAccount = (peer, ...rest) => {
      if (peer !== 'b' || failFirst) return offerAccount(peer, ...rest);
      return new Promise((_, reject) => {
        failFirst = reject;
      });
    };
    await replicator.start();
    await advanceClockUntil(clock, () => failFirst !== undefined);
    for (const connected of [false, true]) {
      holders.of('b').connected = connected;
      holders.changed();
    }
    await advanceClockUntil(clock, () => replicator.followers().includes('b'));
    expect(replicator.hasForeign('b')).toBe(false);
    failFirst?.(new Error('aborted'));
    await advanceClockUntil(clock, () => replicator.hasForeign('b'));
    await replicator.stop();
  });

  it('are sent to every partner once, and again when more arrive', async () => {
    const { clock, mine, lanes, replicator, former } = await withForeign();
    await replicator.start();
    await advanceClockUntil(clock, () => lanes.offered.length === 3);
    await mine.log.append(OTHER, () => [historyCreated()]);
    await advanceUntilSettled(clock, replicator.flushed(new AbortController().signal));
    expect(lanes.offered.map(({ peer }) => peer).sort()).toEqual(['b', 'c', 'repo']);
    await former.log.append(ACCOUNT, () => [historyRenamed('more')]);
    await copyAccountLog(former.log, mine.log);
    await advanceClockUntil(clock, () => lanes.offered.length === 6);
    await replicator.stop();
  });

  it('are at risk until enough institutions have them, including those that arrive after a restart', async () => {
    const { clock, mine, replicator, former, holders, make, ledger } = await withForeign();
    await former.log.append(ACCOUNT, () => [historyRenamed('twice')]);
    await copyAccountLog(former.log, mine.log);
    for (const peer of ['b', 'c']) holders.of(peer).failing = true;
    const domainOf = (peer: string) => peer;
    await replicator.start();
    await advanceClockUntil(clock, () => replicator.foreignAtRisk(2, domainOf) === 2);
    await advanceClockUntil(clock, () => ledger.foreignConfirmation(ACCOUNT, 'repo') !== undefined);
    // Only this node and one holder have the entries, which is one copy too few.
    expect([replicator.foreignAtRisk(1, domainOf), replicator.foreignAtRisk(2, domainOf)]).toEqual([0, 2]);
    holders.of('b').failing = false;
    await advanceClockUntil(clock, () => replicator.foreignAtRisk(2, domainOf) === 0);
    // A holder that has stopped serving does not count, and two in one institution count once.
    expect(replicator.foreignAtRisk(2, (peer) => (peer === 'b' ? undefined : peer))).toBe(2);
    expect(replicator.foreignAtRisk(2, () => 'one')).toBe(2);
    await replicator.stop();
    for (const peer of ['repo', 'b']) holders.of(peer).failing = true;
    const again = make();
    await again.start();
    await former.log.append(ACCOUNT, () => [historyRenamed('more')]);
    await copyAccountLog(former.log, mine.log);
    await advanceClockUntil(clock, () => again.foreignAtRisk(2, domainOf) === 1);
    mine.leases.epoch = undefined;
    expect(again.foreignAtRisk(2, domainOf)).toBe(0);
    await again.stop();
  });

  it("are not offered again after a restart, unless a holder's store has changed", async () => {
    const { clock, lanes, replicator, make, holders, ledger } = await withForeign();
    await replicator.start();
    await advanceClockUntil(clock, () => lanes.offered.length === 3);
    await advanceClockUntil(clock, () => ['b', 'c', 'repo'].every((peer) => ledger.foreignConfirmation(ACCOUNT, peer)));
    await replicator.stop();
    const again = make();
    await again.start();
    await advanceUntilSettled(clock, again.flushed(new AbortController().signal));
    await advanceClockUntil(clock, () => true);
    expect(lanes.offered).toHaveLength(3);
    await again.stop();
    holders.of('b').storeId = 'restored';
    await ledger.lapse('b', 'restored');
    const third = make();
    await third.start();
    await advanceClockUntil(clock, () => lanes.offered.length === 4);
    expect(lanes.offered[3]?.peer).toBe('b');
    await third.stop();
  });

  it('are resent to a restored partner when its confirmations are invalidated', async () => {
    const { clock, replicator, holders, ledger } = await withForeign();
    await replicator.start();
    await advanceClockUntil(clock, () => ['b', 'c', 'repo'].every((peer) => ledger.foreignConfirmation(ACCOUNT, peer)));
    holders.of('repo').storeId = 'restored';
    await ledger.lapse('repo', 'restored');
    expect(ledger.foreignConfirmation(ACCOUNT, 'repo')).toBeUndefined();
    await advanceClockUntil(clock, () => ledger.foreignConfirmation(ACCOUNT, 'repo') !== undefined);
    await replicator.stop();
  });

  it('are retried for a failing partner, and not sent while the account is homed elsewhere', async () => {
    const { clock, mine, lanes, replicator, holders, ledger, came } = await withForeign();
    mine.leases.epoch = undefined;
    await replicator.start();
    await advanceClockUntil(clock, () => true);
    expect(lanes.offered).toEqual([]);
    holders.of('b').failing = true;
    mine.leases.epoch = 5;
    came(ACCOUNT);
    await advanceClockUntil(clock, () => ledger.foreignConfirmation(ACCOUNT, 'repo') !== undefined);
    expect(ledger.foreignConfirmation(ACCOUNT, 'b')).toBeUndefined();
    holders.of('b').failing = false;
    await advanceClockUntil(clock, () => ledger.foreignConfirmation(ACCOUNT, 'b') !== undefined);
    await replicator.stop();
  });
});
