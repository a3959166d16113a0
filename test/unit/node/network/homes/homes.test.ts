import { afterEach, describe, expect, it } from 'vitest';
import { HeldAccountLeases } from '../../../../../node/accounts/held-leases.js';
import { BulkAccountLogWriteService } from '../../../../../node/data/bulk/changes.js';
import { BULK_CHANGE_BATCH_WRITE_COST_MAX } from '../../../../../node/data/bulk/plan.js';
import { AccountHomeManager, type HomeNodeChangeListener } from '../../../../../node/network/homes/homes.js';
import type { AccountLogTransport } from '../../../../../node/network/homes/log-collector.js';
import { UnmergedAccountLogEntryTracker } from '../../../../../node/network/homes/unmerged.js';
import type { ReplicaHolder, ReplicaHolderList } from '../../../../../node/network/replication/holders.js';
import { getHistoryItemNumber } from '../../../../../protocol/account/records.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { advanceClockUntil, advanceUntilSettled } from '../../../../fixtures/node/network/drain/fixture.js';
import {
  ACCOUNT,
  copyAccountLog,
  datasetCreated,
  HISTORY,
  historyCreated,
  leaseToken,
  openTestLog,
  removeTestLogs,
  type TestLog,
  toHexEntityId,
} from '../../../../fixtures/protocol/log/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';

afterEach(removeTestLogs);

const never = new AbortController().signal;

class FakeHolders implements ReplicaHolderList {
  readonly connected = new Set<string>();
  private readonly listeners = new Set<() => void>();

  list(): ReplicaHolder[] {
    return [...this.connected].map((peer) => ({
      peer,
      domain: peer,
      kind: peer === 'repository' ? 'repository' : 'node',
      capacityBytes: 1,
      freeBytes: 1,
      serving: true,
      connected: true,
    }));
  }

  onChange(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  set(...peers: string[]): void {
    this.connected.clear();
    for (const peer of peers) this.connected.add(peer);
    for (const listener of [...this.listeners]) listener();
  }
}

/** Creates a home manager with a real account log. Other nodes are plain logs that the fake transport copies from. */
async function createFixture() {
  const clock = new ManualClock();
  const mine = await openTestLog({ node: 'me', clock: Object.assign(clock, { ms: 0 }), wrap: () => new MemoryStore() });
  const own = { current: () => undefined };
  const leases = new HeldAccountLeases({ isErased: () => false, store: mine.store, own, isOwn: () => false });
  await leases.start();
  // Make the log use the real `HeldAccountLeases` instead of the fixture's leases.
  mine.leases.current = (account: string) => leases.current(account) as ReturnType<typeof mine.leases.current>;
  const others = new Map<string, TestLog>();
  const hanging = new Set<string>();
  const refusing = new Set<string>();
  const offered: string[] = [];
  const events: string[] = [];
  const state = { offerFails: false, followerFails: 0, isOwnClaim: false, flush: async (_signal: AbortSignal) => {} };
  const courier: AccountLogTransport = {
    async pull(peer, account, signal, onVector) {
      if (hanging.has(peer)) {
        await new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason), { once: true }));
      }
      const other = others.get(peer);
      if (other === undefined) throw new Error(`${peer} does not respond`);
      onVector?.(await other.log.vector(account));
      if (refusing.has(peer)) throw new Error(`${peer} went away in the middle`);
      await copyAccountLog(other.log, mine.log, account);
      return Object.keys(await other.log.vector(account)).length;
    },
    async offerAccount(peer) {
      offered.push(peer);
      if (state.offerFails) throw new Error('not now');
    },
  };
  const follower: HomeNodeChangeListener = {
    async adopted(account, view, from) {
      if (state.followerFails-- > 0) throw new Error('a full disk');
      events.push(`adopted ${account} from ${from ?? 'a merge'}, ${view.items(HISTORY).datasets.length} datasets`);
    },
    async released(account) {
      events.push(`released ${account}`);
    },
  };
  const holders = new FakeHolders();
  const changes = new BulkAccountLogWriteService({
    secrets: undefined,
    ...{ log: mine.log, store: mine.store, leases, clock, logger: silentLogger },
    ...{ whenHere: async () => {}, ids: { next: () => toHexEntityId(0x9000) } },
  });
  const homes = new AccountHomeManager({
    unmerged: new UnmergedAccountLogEntryTracker({ store: mine.store, leases }),
    fetchRightsOf: async () => {},
    changes,
    self: 'me',
    isOwnClaim: () => state.isOwnClaim,
    log: mine.log,
    leases,
    courier,
    holders,
    followers: [follower],
    flushLog: (signal) => state.flush(signal),
    clock,
    logger: silentLogger,
  });
  await homes.start();
  const other = async (name: string, epoch: number) => {
    const log = await openTestLog({ node: name, wrap: () => new MemoryStore() });
    log.leases.epoch = epoch;
    others.set(name, log);
    return log;
  };
  const lease = (epoch: number) => ({ epoch, token: leaseToken(ACCOUNT, epoch, 'me') });
  return {
    clock,
    mine,
    leases,
    homes,
    holders,
    others,
    hanging,
    refusing,
    offered,
    events,
    state,
    other,
    lease,
    changes,
  };
}

describe('an arriving account', () => {
  it('is not served while no holder has its log, and is adopted automatically once one appears', async () => {
    const { clock, homes, other, others, holders, lease, events } = await createFixture();
    others.set('empty', await openTestLog({ node: 'empty', wrap: () => new MemoryStore() }));
    holders.set('empty');
    await expect(advanceUntilSettled(clock, homes.adopt(ACCOUNT, 'dead', lease(2)))).rejects.toMatchObject({
      code: 'homes/no-holder',
    });
    expect(homes.status(ACCOUNT)).toEqual({ at: 'arriving' });
    await expect(advanceUntilSettled(clock, homes.whenHere(ACCOUNT))).rejects.toMatchObject({ code: 'homes/arriving' });
    const partner = await other('partner', 1);
    await partner.log.append(ACCOUNT, () => [historyCreated()]);
    holders.set('empty', 'partner');
    await advanceUntilSettled(clock, homes.whenHere(ACCOUNT));
    expect(homes.status(ACCOUNT)).toEqual({ at: 'here' });
    expect(events).toEqual([`adopted ${ACCOUNT} from dead, 0 datasets`]);
    await homes.stop();
  });

  it('does not wait for a hanging holder once another has sent the log, and merges later entries', async () => {
    const { clock, homes, other, holders, hanging, lease, events, mine } = await createFixture();
    const good = await other('good', 1);
    await good.log.append(ACCOUNT, () => [historyCreated(), datasetCreated('00000000000000c1', 1)]);
    hanging.add('hung');
    holders.set('good', 'hung');
    const before = clock.now();
    await advanceUntilSettled(clock, homes.adopt(ACCOUNT, undefined, lease(2)));
    expect(clock.now() - before).toBeLessThan(5000);
    const late = await other('late', 1);
    await late.log.append(ACCOUNT, () => [datasetCreated('00000000000000c2', 1)]);
    await copyAccountLog(late.log, mine.log);
    await advanceClockUntil(clock, () => events.length === 2);
    expect(events[1]).toBe(`adopted ${ACCOUNT} from a merge, 2 datasets`);
    const items = (await mine.log.view(ACCOUNT)).items(HISTORY).datasets;
    expect(items.map(({ hid, settledHid }) => settledHid ?? hid).sort()).toEqual([1, 2]);
    await homes.stop();
  });

  it('is not served while entries that a reachable holder has announced are missing', async () => {
    const { clock, homes, other, holders, refusing, lease, events } = await createFixture();
    const some = await other('some', 1);
    await some.log.append(ACCOUNT, () => [historyCreated()]);
    const more = await other('more', 1);
    await copyAccountLog(some.log, more.log, ACCOUNT);
    await more.log.append(ACCOUNT, () => [datasetCreated('00000000000000c1', 1)]);
    refusing.add('more');
    holders.set('some', 'more');
    await expect(advanceUntilSettled(clock, homes.adopt(ACCOUNT, 'dead', lease(2)))).rejects.toMatchObject({
      code: 'homes/incomplete',
    });
    expect(homes.status(ACCOUNT)).toEqual({ at: 'arriving' });
    refusing.delete('more');
    await advanceUntilSettled(clock, homes.whenHere(ACCOUNT));
    expect(events).toEqual([`adopted ${ACCOUNT} from dead, 1 datasets`]);
    await homes.stop();
  });

  it('is not served from an old local replica until an authoritative holder has responded', async () => {
    const { clock, homes, other, others, holders, mine, lease } = await createFixture();
    const old = await other('old', 1);
    await old.log.append(ACCOUNT, () => [historyCreated()]);
    await copyAccountLog(old.log, mine.log, ACCOUNT);
    others.set('empty', await openTestLog({ node: 'empty', wrap: () => new MemoryStore() }));
    holders.set('empty', 'silent');
    await expect(advanceUntilSettled(clock, homes.adopt(ACCOUNT, 'dead', lease(2)))).rejects.toMatchObject({
      code: 'homes/no-holder',
    });
    await homes.stop();
  });

  it('is adopted immediately if this node claimed it and it has no entries yet', async () => {
    const { clock, homes, others, holders, lease, state } = await createFixture();
    others.set('repository', await openTestLog({ node: 'repository', wrap: () => new MemoryStore() }));
    holders.set('repository');
    state.isOwnClaim = true;
    await advanceUntilSettled(clock, homes.adopt(ACCOUNT, undefined, lease(2)));
    expect(homes.status(ACCOUNT)).toEqual({ at: 'here' });
    await homes.stop();
  });

  it('is rejected under a stale epoch', async () => {
    const { clock, homes, leases, other, holders, lease, events } = await createFixture();
    const good = await other('good', 1);
    await good.log.append(ACCOUNT, () => [historyCreated()]);
    holders.set('good');
    await advanceUntilSettled(clock, homes.adopt(ACCOUNT, undefined, lease(5)));
    await expect(homes.adopt(ACCOUNT, undefined, lease(4))).rejects.toMatchObject({ code: 'homes/superseded' });
    // A repeated command does not adopt the account again.
    await homes.adopt(ACCOUNT, undefined, lease(5));
    expect(events).toHaveLength(1);
    await advanceUntilSettled(clock, homes.leave(ACCOUNT, 6, 'b'));
    await expect(homes.adopt(ACCOUNT, undefined, lease(6))).rejects.toMatchObject({ code: 'homes/superseded' });
    expect(leases.movedTo(ACCOUNT)).toEqual({ epoch: 6, home: 'b' });
    await homes.stop();
  });

  it('is not adopted if another node has become its home meanwhile', async () => {
    const { clock, homes, holders, hanging, lease, events } = await createFixture();
    hanging.add('hung');
    holders.set('hung');
    const adopted = homes.adopt(ACCOUNT, undefined, lease(2));
    adopted.catch(() => {});
    await advanceUntilSettled(clock, homes.leave(ACCOUNT, 3, 'b'));
    await expect(advanceUntilSettled(clock, adopted)).rejects.toMatchObject({ code: 'homes/no-holder' });
    await advanceClockUntil(clock, () => homes.status(ACCOUNT).at === 'elsewhere');
    expect(events).toEqual([`released ${ACCOUNT}`]);
    await homes.stop();
  });

  it('gets the newer lease of two overlapping adoptions', async () => {
    const { clock, homes, leases, other, holders, hanging, others, lease } = await createFixture();
    hanging.add('hung');
    holders.set('hung');
    const first = homes.adopt(ACCOUNT, undefined, lease(2));
    first.catch(() => {});
    const good = await other('good', 1);
    await good.log.append(ACCOUNT, () => [historyCreated()]);
    hanging.delete('hung');
    others.set('hung', good);
    await advanceUntilSettled(clock, homes.adopt(ACCOUNT, undefined, lease(4)));
    await advanceClockUntil(clock, () => homes.status(ACCOUNT).at === 'here');
    expect(leases.current(ACCOUNT)?.epoch).toBe(4);
    await homes.stop();
  });

  it('is retried until the adoption listeners succeed', async () => {
    const { clock, homes, leases, other, holders, lease, events, state } = await createFixture();
    const good = await other('good', 1);
    await good.log.append(ACCOUNT, () => [historyCreated()]);
    holders.set('good');
    state.followerFails = 3;
    await expect(advanceUntilSettled(clock, homes.adopt(ACCOUNT, undefined, lease(2)))).rejects.toThrow('a full disk');
    expect(leases.isArriving(ACCOUNT)).toBe(true);
    await advanceClockUntil(clock, () => homes.status(ACCOUNT).at === 'here');
    expect(events).toHaveLength(1);
    await advanceClockUntil(clock, () => !leases.isArriving(ACCOUNT));
    await homes.stop();
  });
});

describe('a merge', () => {
  async function atHome() {
    const fixture = await createFixture();
    const good = await fixture.other('good', 1);
    await good.log.append(ACCOUNT, () => [historyCreated(), datasetCreated('00000000000000c1', 1)]);
    fixture.holders.set('good');
    await advanceUntilSettled(fixture.clock, fixture.homes.adopt(ACCOUNT, undefined, fixture.lease(2)));
    fixture.events.length = 0;
    const back = await fixture.other('back', 1);
    await back.log.append(ACCOUNT, () => [datasetCreated('00000000000000c2', 1)]);
    return { ...fixture, back };
  }

  it('is retried when it fails', async () => {
    const { clock, mine, events, state, back, homes } = await atHome();
    state.followerFails = 2;
    await copyAccountLog(back.log, mine.log);
    await advanceClockUntil(clock, () => events.length > 0);
    expect(events).toEqual([`adopted ${ACCOUNT} from a merge, 2 datasets`]);
    await homes.stop();
  });

  it('waits while the account is sealed, and runs when it is unsealed', async () => {
    const { clock, mine, events, back, homes } = await atHome();
    await homes.seal(ACCOUNT, never);
    await copyAccountLog(back.log, mine.log);
    await advanceUntilSettled(clock, Promise.resolve());
    expect(events).toEqual([]);
    homes.unseal(ACCOUNT);
    await advanceClockUntil(clock, () => events.length > 0);
    await homes.stop();
  });

  it('lets a bulk change finish before the account is sealed, even if its request starts another', async () => {
    const { clock, mine, homes, changes } = await atHome();
    const write = (first: number) => {
      const steps = Array.from({ length: 3 * BULK_CHANGE_BATCH_WRITE_COST_MAX }, (_, at) =>
        datasetCreated(toHexEntityId(first + at), first + at),
      );
      return changes.write(ACCOUNT, { name: 'making', steps: () => steps });
    };
    let sealed: Promise<void> | undefined;
    mine.log.onApplied(() => {
      sealed ??= homes.seal(ACCOUNT, never);
    });
    await write(0x1000);
    expect(homes.status(ACCOUNT)).toEqual({ at: 'here' });
    expect((await write(0x2000)).itemIds(HISTORY, 'dataset')).toHaveLength(1 + 6 * BULK_CHANGE_BATCH_WRITE_COST_MAX);
    await advanceUntilSettled(clock, sealed as Promise<void>);
    await expect(write(0x3000)).rejects.toMatchObject({ code: 'log/sealed' });
    await homes.stop();
  });

  it('fetches new entries from holders when a catch-up is requested', async () => {
    const { clock, events, homes, holders } = await atHome();
    holders.set('good', 'back');
    await advanceUntilSettled(clock, homes.catchUp(ACCOUNT));
    await advanceClockUntil(clock, () => events.length > 0);
    await homes.stop();
  });
});

describe('an account that leaves', () => {
  it('is sent to its new home node although a log partner hangs', async () => {
    const { clock, homes, leases, lease, offered, state, other, holders } = await createFixture();
    const good = await other('good', 1);
    await good.log.append(ACCOUNT, () => [historyCreated()]);
    holders.set('good');
    await advanceUntilSettled(clock, homes.adopt(ACCOUNT, undefined, lease(2)));
    state.flush = (signal) =>
      new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason), { once: true }));
    const left = homes.leave(ACCOUNT, 3, 'b');
    await advanceClockUntil(clock, () => offered.length > 0, 1);
    expect(leases.toGive()).toEqual([]);
    await advanceUntilSettled(clock, left);
    await homes.stop();
  });

  it('is offered again at intervals after a failure, not on every change of the holder list', async () => {
    const { clock, homes, leases, lease, offered, state, other, holders } = await createFixture();
    const good = await other('good', 1);
    await good.log.append(ACCOUNT, () => [historyCreated()]);
    holders.set('good');
    await advanceUntilSettled(clock, homes.adopt(ACCOUNT, undefined, lease(2)));
    state.offerFails = true;
    await advanceUntilSettled(clock, homes.leave(ACCOUNT, 3, 'b'));
    const attempts = offered.length;
    for (let second = 0; second < 30; second++) {
      holders.set('good', 'b');
      await advanceClockUntil(clock, () => true);
      clock.advance(1000);
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(offered.length - attempts).toBeGreaterThanOrEqual(2);
    expect(offered.length - attempts).toBeLessThanOrEqual(4);
    state.offerFails = false;
    await advanceClockUntil(clock, () => leases.toGive().length === 0);
    await homes.stop();
  });

  it('has late entries from earlier epochs forwarded to its new home node', async () => {
    const { clock, homes, leases, lease, mine, offered, other, holders } = await createFixture();
    const good = await other('good', 1);
    await good.log.append(ACCOUNT, () => [historyCreated()]);
    holders.set('good', 'b');
    await advanceUntilSettled(clock, homes.adopt(ACCOUNT, undefined, lease(2)));
    await advanceUntilSettled(clock, homes.leave(ACCOUNT, 3, 'b'));
    const before = offered.length;
    // Entries that the current home node sends to this node as its log partner are not forwarded.
    const home = await other('home', 3);
    await home.log.append(ACCOUNT, () => [datasetCreated('00000000000000c3', 2)]);
    await copyAccountLog(home.log, mine.log);
    await advanceClockUntil(clock, () => true);
    expect(leases.toGive()).toEqual([]);
    const lost = await other('lost', 1);
    await lost.log.append(ACCOUNT, () => [datasetCreated('00000000000000c2', 1)]);
    await copyAccountLog(lost.log, mine.log);
    await advanceClockUntil(clock, () => offered.length > before);
    await advanceClockUntil(clock, () => leases.toGive().length === 0);
    await homes.stop();
  });
});

describe('a restarted node', () => {
  const other = '00000000000000a2';
  const homeOf = async () => ({ home: 'elsewhere', epoch: 9 });

  /** Creates a node that has just restarted with leases for two accounts. */
  async function back() {
    const at = await createFixture();
    at.homes.endCheck();
    for (const account of [ACCOUNT, other]) await at.leases.grant(account, 1, leaseToken(account, 1, 'me'));
    at.homes.beginCheck();
    return at;
  }

  it('serves each account as soon as the coordinator has confirmed it, and not before', async () => {
    const { homes, clock, lease } = await back();
    expect([homes.status(ACCOUNT), homes.status(other)]).toEqual([{ at: 'checking' }, { at: 'checking' }]);
    let isServed = false;
    const waiting = homes.whenHere(ACCOUNT).then(() => {
      isServed = true;
    });
    // Only half of the lease list has arrived, and the rest takes longer than startup waits.
    homes.confirm(other, 1);
    expect(homes.status(other)).toEqual({ at: 'here' });
    await homes.whenHere(other);
    clock.advance(8500);
    await new Promise((resolve) => setImmediate(resolve));
    expect(isServed).toBe(false);
    homes.confirm(ACCOUNT, 2);
    expect(homes.status(ACCOUNT)).toEqual({ at: 'checking' });
    homes.confirm(ACCOUNT, 1);
    await waiting;
    await homes.reconcile(new Map([ACCOUNT, other].map((account) => [account, lease(1)])), homeOf);
    await homes.whenChecked();
    expect(homes.status(ACCOUNT)).toEqual({ at: 'here' });
  });

  it('fails waiting requests when the account has moved, or with a retryable error after ten seconds', async () => {
    const { homes, clock } = await back();
    const late = expect(homes.whenHere(other)).rejects.toMatchObject({ code: 'homes/checking', kind: 'unavailable' });
    clock.advance(10_000);
    await late;
    const moved = expect(homes.whenHere(ACCOUNT)).rejects.toMatchObject({ code: 'homes/moved' });
    let lookups = 0;
    let resume: () => void = () => {};
    const slow = new Promise<void>((resolve) => {
      resume = resolve;
    });
    const done = homes.reconcile(new Map(), async () => {
      if (lookups++ > 0) await slow;
      return { home: 'elsewhere', epoch: 9 };
    });
    // The first account's request does not wait for the lookup of the second account.
    await moved;
    expect([homes.status(ACCOUNT).at, homes.status(other).at]).toEqual(['elsewhere', 'checking']);
    resume();
    await done;
    expect(homes.status(other).at).toBe('elsewhere');
  });

  it('serves its accounts while the coordinator is unreachable, and newly granted ones immediately', async () => {
    const { homes, leases } = await back();
    const third = '00000000000000a3';
    await leases.grant(third, 4, leaseToken(third, 4, 'me'));
    expect(homes.status(third)).toEqual({ at: 'here' });
    const waiting = homes.whenHere(ACCOUNT);
    homes.endCheck();
    await waiting;
    expect(homes.status(other)).toEqual({ at: 'here' });
  });

  it.each<[string, (homes: AccountHomeManager) => void]>([
    ['the lease is confirmed', (homes) => homes.confirm(ACCOUNT, 1)],
    ['the coordinator is found unreachable', (homes) => homes.endCheck()],
  ])('renumbers no items before %s, because a new home node may renumber them differently', async (_case, resume) => {
    const { homes, mine, events, clock, other } = await back();
    await mine.log.append(ACCOUNT, () => [historyCreated(), datasetCreated('00000000000000c1', 1)]);
    const home = await other('home', 1);
    await home.log.append(ACCOUNT, () => [datasetCreated('00000000000000c2', 1)]);
    await copyAccountLog(home.log, mine.log);
    await advanceClockUntil(clock, () => true);
    const numbers = async () => (await mine.log.view(ACCOUNT)).items(HISTORY).datasets.map(getHistoryItemNumber).sort();
    expect([await numbers(), events]).toEqual([[1, 1], []]);
    resume(homes);
    await advanceClockUntil(clock, () => events.length > 0);
    expect(await numbers()).toEqual([1, 2]);
    await homes.stop();
  });
});
