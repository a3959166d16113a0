import { hash } from '@node-rs/argon2';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { rehomeUsers } from '../../../coordinator/app/operator.js';
import { getNodeStatus, getStatusReason } from '../../../coordinator/dashboard/app/node-status.js';
import { CoordinatorSerialNumberCounters } from '../../../coordinator/directory/counters.js';
import { CoordinatorAccountDirectory } from '../../../coordinator/directory/directory.js';
import { NodeInvitationService } from '../../../coordinator/directory/invitations.js';
import { GatewayBrowserSessions } from '../../../coordinator/directory/sessions.js';
import { isArgon2idHashWithinCostLimits, SignInPasswordVerifier } from '../../../coordinator/directory/sign-in.js';
import { SpentSingleUseTokenStore } from '../../../coordinator/directory/spent.js';
import { HomeNodeAssigner } from '../../../coordinator/homes/homes.js';
import { hasLeftLongAgo, type OperatorNodeListEntry } from '../../../coordinator/members/peer.js';
import { MemberNodeRegistry } from '../../../coordinator/members/registry.js';
import { describePeerChanges } from '../../../coordinator/watch/event-recorder.js';
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { issueMemberCredential } from '../../../protocol/trust/credential.js';
import { composeEpochFromCoordinatorTerm } from '../../../protocol/trust/epoch.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { parseInvitation } from '../../../protocol/trust/invitation.js';
import { checkLease } from '../../../protocol/trust/lease.js';
import { NodeMembershipList } from '../../../protocol/trust/members.js';
import { issueRevocation } from '../../../protocol/trust/revocation.js';
import { ManualClock, MemoryStore } from '../../fixtures/coordinator/support.js';
import { OPEN_DIRECTORY_GUARDS } from '../../support/open-guards.js';

const CHEAP = { memoryCost: 8, timeCost: 1, parallelism: 1 };
const id = (n: number) => n.toString(16).padStart(16, '0');
const claim = (n: number, change: object = {}) => ({
  account: id(n),
  email: `user${n}@example.org`,
  username: `user${n}`,
  passwordHash: 'h',
  ...change,
});

let key: NodeKey;
let clock: ManualClock;
let store: MemoryStore;

beforeEach(async () => {
  key = await NodeKey.generate();
  clock = new ManualClock();
  store = new MemoryStore();
});

async function openDirectory(on: MemoryStore): Promise<CoordinatorAccountDirectory> {
  const counters = new CoordinatorSerialNumberCounters({ store: on, seat: undefined });
  await counters.start();
  const directory = new CoordinatorAccountDirectory({
    store: on,
    clock,
    signer: key,
    counters,
    ...OPEN_DIRECTORY_GUARDS,
  });
  await directory.start();
  return directory;
}

describe('the directory', () => {
  it('grants an e-mail address or username to exactly one of many concurrent claims', async () => {
    const directory = await openDirectory(store);
    for (const same of ['email', 'username'] as const) {
      const text = same === 'email' ? 'Same@Example.org' : 'SameName';
      const claims = Array.from({ length: 20 }, (_, n) => {
        const written = n % 2 === 0 ? text : text.toUpperCase();
        return directory.claim(claim(n + (same === 'email' ? 100 : 200), { [same]: written }), `home${n % 3}`);
      });
      const results = await Promise.allSettled(claims);
      expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
      const rejections = results.filter((result) => result.status === 'rejected').map(({ reason }) => reason.code);
      expect(new Set(rejections)).toEqual(new Set([`directory/${same}-taken`]));
    }
  });

  it('returns the same result for a repeated claim', async () => {
    const directory = await openDirectory(store);
    const first = await directory.claim(claim(1), 'a');
    expect(await directory.claim(claim(1), 'a')).toEqual(first);
    await expect(directory.claim(claim(1, { email: 'x@example.org' }), 'a')).rejects.toMatchObject({
      code: 'directory/account-exists',
    });
  });

  it('records the node that claimed an account as the origin in every lease', async () => {
    const [a, b] = [await NodeKey.generate(), await NodeKey.generate()];
    const directory = await openDirectory(store);
    const one = await directory.claim(claim(1), a.peerId);
    const moved = await directory.rehome(id(1), a.peerId, b.peerId);
    for (const [account, node] of [
      [one, a.peerId],
      [moved, b.peerId],
    ] as const) {
      const lease = checkLease(directory.lease(account), { coordinator: key.peerId });
      expect(lease).toMatchObject({ node, origin: a.peerId });
    }
  });

  it('retains its state across a restart, and never reuses an epoch', async () => {
    const before = await openDirectory(store);
    const one = await before.claim(claim(1), 'a');
    const moved = await before.rehome(id(1), 'a', 'b');
    expect(moved.epoch).toBeGreaterThan(one.epoch);
    const after = await openDirectory(store.restart());
    expect(await after.find('USER1')).toEqual(moved);
    expect([after.homes('a'), after.homes('b'), after.homeOf(id(1))]).toEqual([0, 1, 'b']);
    const two = await after.claim(claim(2), 'a');
    expect(two.epoch).toBeGreaterThan(moved.epoch);
    expect(one.epoch).toBe(composeEpochFromCoordinatorTerm(1, 1));
  });

  it('applies no change whose write failed', async () => {
    const directory = await openDirectory(store);
    await directory.claim(claim(1), 'a');
    store.failNext = true;
    await expect(directory.claim(claim(2), 'a')).rejects.toThrow('disk is full');
    expect(await directory.byId(id(2))).toBeUndefined();
    store.failNext = true;
    await expect(directory.rehome(id(1), 'a', 'b')).rejects.toThrow('disk is full');
    expect((await directory.byId(id(1)))?.home).toBe('a');
    expect((await directory.claim(claim(2), 'a')).epoch).toBe(composeEpochFromCoordinatorTerm(1, 4));
  });

  it('matches the store after a write that reported failure but was persisted', async () => {
    const directory = await openDirectory(store);
    await directory.claim(claim(1), 'a');
    const changes: unknown[] = [];
    directory.onRehomed(({ account, from, to }) => changes.push([account, from, to]));
    store.failLate = true;
    await expect(directory.rehome(id(1), 'a', 'b')).rejects.toThrow('disk is full');
    expect(directory.homeOf(id(1))).toBe('b');
    expect([directory.homes('a'), directory.homes('b')]).toEqual([0, 1]);
    expect(changes).toEqual([[id(1), 'a', 'b']]);
    expect((await directory.rehome(id(1), 'a', 'c')).home).toBe('b');
    store.failLate = true;
    await expect(directory.claim(claim(2), 'a')).rejects.toThrow('disk is full');
    expect([directory.homeOf(id(2)), directory.homes('a')]).toEqual(['a', 1]);
    expect((await directory.claim(claim(2), 'a')).home).toBe('a');
  });

  it('rejects operations on an account whose stored state is unknown, and counts it at both possible home nodes', async () => {
    const directory = await openDirectory(store);
    await directory.claim(claim(1), 'a');
    const changes: unknown[] = [];
    directory.onRehomed(({ to }) => changes.push(to));
    const commit = store.commit.bind(store);
    const full = async () => {
      throw new Error('the disk is full');
    };
    store.failLate = true;
    let isFirst = true;
    store.commit = async (ops) => {
      if (!isFirst) return full();
      isFirst = false;
      return commit(ops);
    };
    await expect(directory.rehome(id(1), 'a', 'b')).rejects.toThrow('disk is full');
    await expect(directory.byId(id(1))).rejects.toThrow('disk is full');
    await expect(directory.rehome(id(1), 'a', 'c')).rejects.toThrow('disk is full');
    expect([directory.homes('a'), directory.homes('b'), changes.length]).toEqual([1, 1, 0]);
    store.commit = commit;
    expect((await directory.byId(id(1)))?.home).toBe('b');
    expect([directory.homes('a'), directory.homes('b'), changes]).toEqual([0, 1, ['b']]);
  });

  it('re-homes an account once on concurrent requests', async () => {
    const directory = await openDirectory(store);
    const { epoch } = await directory.claim(claim(1), 'a');
    const changes: unknown[] = [];
    directory.onRehomed((change) => changes.push(change));
    const results = await Promise.all(['b', 'c', 'b'].map((to) => directory.rehome(id(1), 'a', to)));
    expect(new Set(results.map((account) => account.epoch)).size).toBe(1);
    expect(changes).toEqual([{ account: id(1), from: 'a', to: 'b', epoch: results[0]?.epoch }]);
    expect(results[0]?.epoch).toBeGreaterThan(epoch);
  });

  it('frees a name when it is changed, and revokes keys permanently', async () => {
    const directory = await openDirectory(store);
    await directory.claim(claim(1), 'a');
    await directory.update(id(1), { email: 'new@example.org', username: 'USER1' });
    expect((await directory.claim(claim(2, { email: 'user1@example.org' }), 'a')).account).toBe(id(2));
    await expect(directory.update(id(2), { email: 'NEW@example.org' })).rejects.toMatchObject({
      code: 'directory/email-taken',
    });
    const k = { account: id(1), hash: 'a'.repeat(64) };
    await directory.putKey({ ...k, revoked: false });
    expect((await directory.byKeyHash(k.hash))?.account).toBe(id(1));
    await directory.putKey({ ...k, revoked: true });
    expect(await directory.byKeyHash(k.hash)).toBeUndefined();
    expect([await directory.isKeyRevoked(k.hash), await directory.isKeyRevoked('f'.repeat(64))]).toEqual([true, false]);
    await expect(directory.putKey({ ...k, revoked: false })).rejects.toMatchObject({ code: 'directory/key-revoked' });
    // The revocation may come before the key it revokes.
    const early = { account: id(1), hash: 'b'.repeat(64) };
    await directory.putKey({ ...early, revoked: true });
    await expect(directory.putKey({ ...early, revoked: false })).rejects.toMatchObject({
      code: 'directory/key-revoked',
    });
  });

  it('lists the accounts of a home node in order, starting after any given account', async () => {
    const directory = await openDirectory(store);
    for (const n of [3, 1, 2]) await directory.claim(claim(n), 'a');
    await directory.claim(claim(4), 'ab');
    const collect = async (after?: string) => {
      const found = [];
      for await (const account of directory.homedAt('a', after)) found.push(account);
      return found;
    };
    expect(await collect()).toEqual([id(1), id(2), id(3)]);
    expect(await collect(id(1))).toEqual([id(2), id(3)]);
  });
});

describe('signing in', () => {
  it('accepts the correct password, and gives the same error for a wrong password and an unknown name', async () => {
    const directory = await openDirectory(store);
    await directory.claim(claim(1, { passwordHash: await hash('secret', CHEAP) }), 'a');
    const signIn = new SignInPasswordVerifier({ directory, clock });
    expect((await signIn.check('USER1@example.org', 'secret', 'node')).account).toBe(id(1));
    await expect(signIn.check('user1', 'wrong', 'node')).rejects.toMatchObject({ code: 'directory/wrong-password' });
    await expect(signIn.check('nobody', 'secret', 'node')).rejects.toMatchObject({ code: 'directory/wrong-password' });
  });

  it('accepts the password of a wrapped hash from an imported server', async () => {
    const directory = await openDirectory(store);
    const sha1 = 'e5e9fa1ba31ecd1ae84f75caaa474f3a663f05f4';
    await directory.claim(claim(1, { passwordHash: `$galaxy$sha1${await hash(sha1, CHEAP)}` }), 'a');
    const signIn = new SignInPasswordVerifier({ directory, clock });
    expect((await signIn.check('user1', 'secret', 'node')).account).toBe(id(1));
    await expect(signIn.check('user1', sha1, 'node')).rejects.toMatchObject({ code: 'directory/wrong-password' });
  });

  it('blocks attempts for a minute after too many failures', async () => {
    const directory = await openDirectory(store);
    await directory.claim(claim(1, { passwordHash: await hash('secret', CHEAP) }), 'a');
    const signIn = new SignInPasswordVerifier({ directory, clock }, { failuresPerMinuteMax: 2 });
    for (let n = 0; n < 2; n++) await expect(signIn.check('user1', 'wrong', 'node')).rejects.toThrow();
    await expect(signIn.check('user1', 'secret', 'node')).rejects.toMatchObject({ code: 'directory/busy' });
    clock.jump(60_001);
    expect((await signIn.check('user1', 'secret', 'node')).account).toBe(id(1));
  });

  it('applies the failure limit to concurrent wrong passwords, and accepts all concurrent correct ones', async () => {
    const directory = await openDirectory(store);
    await directory.claim(claim(1, { passwordHash: await hash('secret', CHEAP) }), 'a');
    const signIn = new SignInPasswordVerifier({ directory, clock }, { failuresPerMinuteMax: 2 });
    const checkConcurrently = (password: string) =>
      Promise.all(
        Array.from({ length: 5 }, () =>
          signIn.check('user1', password, 'node').then(
            () => 'in',
            ({ code }) => code,
          ),
        ),
      );
    expect(await checkConcurrently('secret')).toEqual(Array(5).fill('in'));
    expect(await checkConcurrently('wrong')).toEqual([
      ...Array(2).fill('directory/wrong-password'),
      ...Array(3).fill('directory/busy'),
    ]);
  });

  it('does not let one node lock out a login on other nodes, and slows down guessing across nodes', async () => {
    const directory = await openDirectory(store);
    await directory.claim(claim(1, { passwordHash: await hash('secret', CHEAP) }), 'a');
    const signIn = new SignInPasswordVerifier(
      { directory, clock },
      { failuresPerMinuteMax: 2, failuresSlowAfter: 4, slowMs: 20 },
    );
    for (let n = 0; n < 2; n++) await expect(signIn.check('user1', 'wrong', 'bad')).rejects.toThrow();
    await expect(signIn.check('user1', 'secret', 'bad')).rejects.toMatchObject({ code: 'directory/busy' });
    expect((await signIn.check('user1', 'secret', 'good')).account).toBe(id(1));
    for (let n = 0; n < 2; n++) await expect(signIn.check('user1', 'wrong', 'worse')).rejects.toThrow();
    let isSettled = false;
    const slowed = signIn.check('user1', 'secret', 'good').finally(() => {
      isSettled = true;
    });
    await new Promise((resolve) => setImmediate(resolve));
    expect(isSettled).toBe(false);
    clock.advance(20);
    expect((await slowed).account).toBe(id(1));
  });

  it('rejects hashes that are too expensive to verify or use another algorithm', async () => {
    expect(isArgon2idHashWithinCostLimits(await hash('x', CHEAP))).toBe(true);
    expect(isArgon2idHashWithinCostLimits('$argon2id$v=19$m=4194304,t=2,p=1$c29tZXNhbHQ$aGFzaA')).toBe(false);
    expect(isArgon2idHashWithinCostLimits('$2b$10$abcdefghijklmnopqrstuv')).toBe(false);
    expect(isArgon2idHashWithinCostLimits('$argon2id$rubbish')).toBe(false);
  });
});

describe('sessions at the network address', () => {
  it('accept a hand-off token once, even across a restart, and only within a minute', async () => {
    const directory = await openDirectory(store);
    await directory.claim(claim(1), 'a');
    const deps = { clock, random: systemRandom, signer: key, directory };
    const sessions = new GatewayBrowserSessions({ ...deps, store }, { sessionDays: 30 });
    const handOff = sessions.issueHandOff(id(1));
    const results = await Promise.allSettled(Array.from({ length: 5 }, () => sessions.acceptHandOff(handOff)));
    expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
    const again = new GatewayBrowserSessions({ ...deps, store: store.restart() }, { sessionDays: 30 });
    await again.start();
    await expect(again.acceptHandOff(handOff)).rejects.toMatchObject({ code: 'gateway/bad-token' });
    const late = sessions.issueHandOff(id(1));
    clock.jump(60_000);
    await expect(sessions.acceptHandOff(late)).rejects.toMatchObject({ code: 'gateway/bad-token' });
  });

  it('expire with time or a password change, and accept only a genuine session cookie', async () => {
    const directory = await openDirectory(store);
    await directory.claim(claim(1), 'a');
    const sessions = new GatewayBrowserSessions(
      { store, clock, random: systemRandom, signer: key, directory },
      { sessionDays: 1 },
    );
    const sign = async () => (await sessions.acceptHandOff(sessions.issueHandOff(id(1)))).cookie;
    const first = await sign();
    expect((await sessions.account(first))?.account).toBe(id(1));
    expect(await sessions.account(sessions.issueHandOff(id(1)))).toBeUndefined();
    const flipped = first.slice(0, -10) + (first.at(-10) === 'A' ? 'B' : 'A') + first.slice(-9);
    expect(await sessions.account(flipped)).toBeUndefined();
    expect(await sessions.account('rubbish')).toBeUndefined();
    clock.jump(1000);
    await directory.update(id(1), { passwordHash: 'other' });
    expect(await sessions.account(first)).toBeUndefined();
    const second = await sign();
    expect((await sessions.account(second))?.account).toBe(id(1));
    clock.jump(24 * 3600 * 1000);
    expect(await sessions.account(second)).toBeUndefined();
  });

  it('expire on a password change even if they were created while the clock was ahead', async () => {
    const directory = await openDirectory(store);
    await directory.claim(claim(1), 'a');
    const sessions = new GatewayBrowserSessions(
      { store, clock, random: systemRandom, signer: key, directory },
      { sessionDays: 1 },
    );
    clock.jump(3_600_000);
    const { cookie } = await sessions.acceptHandOff(sessions.issueHandOff(id(1)));
    clock.jump(-3_600_000);
    await directory.update(id(1), { passwordHash: 'other' });
    expect(await sessions.account(cookie)).toBeUndefined();
  });

  it('retain used hand-off tokens only until they expire', async () => {
    const directory = await openDirectory(store);
    await directory.claim(claim(1), 'a');
    const deps = { clock, random: systemRandom, signer: key, directory };
    const sessions = new GatewayBrowserSessions({ ...deps, store }, { sessionDays: 1 });
    await sessions.start();
    const remembered = async (on: MemoryStore) => {
      let count = 0;
      for await (const _row of on.iterate('spent')) count++;
      return count;
    };
    for (let minute = 0; minute < 3; minute++) {
      for (let n = 0; n < 5; n++) await sessions.acceptHandOff(sessions.issueHandOff(id(1)));
      expect(await remembered(store)).toBe(5);
      clock.jump(60_000);
    }
    const later = store.restart();
    await new GatewayBrowserSessions({ ...deps, store: later }, { sessionDays: 1 }).start();
    expect(await remembered(later)).toBe(0);
  });
});

describe('spent tokens', () => {
  const openSpentTokens = async (on: MemoryStore) => {
    const spent = new SpentSingleUseTokenStore({ store: on, clock });
    await spent.start();
    return spent;
  };
  const inSeconds = (seconds: number) => clock.now() + seconds * 1000;
  const onDisk = async (on: MemoryStore) => {
    const found: string[] = [];
    for await (const [name] of on.iterate('spent')) found.push(name);
    return found;
  };

  it('are deleted in order of expiry, not of arrival', async () => {
    const spent = await openSpentTokens(store);
    for (const [name, seconds] of [
      ['c', 30],
      ['a', 10],
      ['b', 20],
    ] as const) {
      await spent.spend({ id: name, expiresAt: inSeconds(seconds) });
    }
    clock.jump(20_000);
    await spent.spend({ id: 'd', expiresAt: inSeconds(60) });
    expect(await onDisk(store)).toEqual(['c', 'd']);
    await expect(spent.spend({ id: 'c', expiresAt: inSeconds(10) })).rejects.toMatchObject({
      code: 'gateway/bad-token',
    });
  });

  it('are deleted by the next write if their deletion failed', async () => {
    const spent = await openSpentTokens(store);
    await spent.spend({ id: 'a', expiresAt: inSeconds(10) });
    clock.jump(10_000);
    store.failNext = true;
    await expect(spent.spend({ id: 'b', expiresAt: inSeconds(60) })).rejects.toThrow('the disk is full');
    expect(await onDisk(store)).toEqual(['a']);
    await spent.spend({ id: 'c', expiresAt: inSeconds(60) });
    expect(await onDisk(store)).toEqual(['c']);
    // The failed write of token b may have been persisted, so the token is not accepted again.
    await expect(spent.spend({ id: 'b', expiresAt: inSeconds(60) })).rejects.toMatchObject({
      code: 'gateway/bad-token',
    });
  });

  it('are limited in number, and are deleted in small batches when many expire', async () => {
    const ends = inSeconds(60);
    await store.commit(Array.from({ length: 100_000 }, (_, n) => ({ ns: 'spent', key: id(n), value: String(ends) })));
    const spent = await openSpentTokens(store);
    await expect(spent.spend({ id: 'x', expiresAt: inSeconds(90) })).rejects.toMatchObject({
      code: 'gateway/too-many-sign-ins',
    });
    clock.jump(60_000);
    await spent.spend({ id: 'y', expiresAt: inSeconds(60) });
    await spent.spend({ id: 'z', expiresAt: inSeconds(60) });
    expect(await onDisk(store)).toHaveLength(100_000 - 200 + 2);
    await openSpentTokens(store);
    expect(await onDisk(store)).toEqual(['y', 'z']);
  });
});

describe('invitations', () => {
  const compose = async (on: MemoryStore) => {
    const members = new NodeMembershipList(
      { store: on, log: silentLogger },
      { network: 'testnet', coordinator: key.peerId, namespace: 'members' },
    );
    await members.start();
    const counters = new CoordinatorSerialNumberCounters({ store: on, seat: undefined });
    await counters.start();
    const registry = new MemberNodeRegistry(
      { store: on, clock, log: silentLogger, members },
      { silentMs: 4000, deadMs: 5000, redialMs: 700, peersMax: 10 },
    );
    await registry.start();
    const invitations = new NodeInvitationService(
      {
        store: on,
        clock,
        log: silentLogger,
        random: systemRandom,
        signer: key,
        counters,
        members,
        memberOps: (member) => registry.memberOps(member),
        requireAuthority: async () => {},
      },
      { network: 'testnet' },
    );
    const invite = async (name: string) => {
      const { line } = await invitations.create({
        name,
        location: null,
        lifeMs: 1000,
        lobby: ['/ip4/127.0.0.1/tcp/1'],
      });
      return parseInvitation(line).secret;
    };
    return { members, registry, invitations, invite };
  };
  const peerIds = async (count: number) =>
    Promise.all(Array.from({ length: count }, async () => (await NodeKey.generate()).peerId));

  it('admit exactly one of many peers that redeem the same invitation concurrently, and let that peer repeat it', async () => {
    const { invitations, invite, members, registry } = await compose(store);
    const secret = await invite('Uppsala');
    const peers = await peerIds(8);
    const results = await Promise.allSettled(peers.map((peer) => invitations.redeem(secret, peer)));
    const winner = results.findIndex(({ status }) => status === 'fulfilled');
    expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
    for (const result of results) {
      if (result.status === 'rejected') expect(result.reason.code).toBe('join/used-invitation');
    }
    const peer = peers[winner] as string;
    expect(members.get(peer)?.credential.name).toBe('Uppsala');
    expect(registry.get(peer)?.record).toMatchObject({ name: 'Uppsala', nodeNumber: 1, state: 'joined' });
    const later = await compose(store.restart());
    const first = (results[winner] as PromiseFulfilledResult<{ credential: string }>).value;
    expect(await later.invitations.redeem(secret, peer)).toMatchObject({ credential: first.credential, again: true });
    expect(
      (await later.invitations.redeem(await later.invite('Freiburg'), (await peerIds(1))[0] as string)).nodeNumber,
    ).toBe(2);
  });

  it('are rejected for an existing member, without renaming it or consuming the invitation', async () => {
    const { invitations, invite, members } = await compose(store);
    const [member, newcomer] = (await peerIds(2)) as [string, string];
    await invitations.redeem(await invite('Uppsala'), member);
    const second = await invite('Freiburg');
    await expect(invitations.redeem(second, member)).rejects.toMatchObject({
      code: 'join/already-member',
      data: { name: 'Uppsala' },
    });
    expect(members.get(member)?.credential.name).toBe('Uppsala');
    expect(await invitations.redeem(second, newcomer)).toMatchObject({ name: 'Freiburg', nodeNumber: 2 });
  });

  it('can be withdrawn until they are used', async () => {
    const { invitations, invite } = await compose(store);
    const [peer] = (await peerIds(1)) as [string];
    const [used, unused] = [await invite('Uppsala'), await invite('Freiburg')];
    await invitations.redeem(used, peer);
    const idOf = async (name: string) => (await invitations.list()).find((one) => one.name === name)?.id as string;
    await expect(invitations.withdraw(await idOf('Uppsala'))).rejects.toMatchObject({
      code: 'coordinator/invitation-used',
    });
    expect(await invitations.withdraw(await idOf('Freiburg'))).toMatchObject({ name: 'Freiburg' });
    await expect(invitations.redeem(unused, peer)).rejects.toMatchObject({ code: 'join/unknown-invitation' });
    await expect(invitations.withdraw('0000')).rejects.toMatchObject({ code: 'coordinator/unknown-invitation' });
  });

  it('are deleted a month after they were used or expired, and not before', async () => {
    const first = await compose(store);
    const [peer, other] = (await peerIds(2)) as [string, string];
    const [used, expired] = [await first.invite('Uppsala'), await first.invite('Freiburg')];
    await first.invitations.redeem(used, peer);
    clock.jump(30 * 24 * 3600 * 1000);
    const later = await compose(store);
    await later.invitations.start();
    await expect(later.invitations.redeem(used, other)).rejects.toMatchObject({ code: 'join/used-invitation' });
    await expect(later.invitations.redeem(expired, other)).rejects.toMatchObject({ code: 'join/expired-invitation' });
    clock.jump(1001);
    const fresh = await later.invite('Brno');
    expect((await later.invitations.list()).map(({ name }) => name)).toEqual(['Brno']);
    await expect(later.invitations.redeem(used, other)).rejects.toMatchObject({ code: 'join/unknown-invitation' });
    await later.invitations.redeem(fresh, other);
    clock.jump(32 * 24 * 3600 * 1000);
    clock.advance(1);
    await yieldToEventLoop();
    await later.invitations.stop();
    expect(await later.invitations.list()).toEqual([]);
  });

  it("are limited in number, and cannot use the repository's name", async () => {
    const { invite } = await compose(store);
    await expect(invite('The main  repository'.replace('  ', ' '))).rejects.toMatchObject({
      code: 'coordinator/reserved-name',
    });
    const row = JSON.stringify({ name: 'x', location: null, createdAt: 1, expiresAt: clock.now() });
    for (let n = 0; n < 10_000; n++) store.data.set(`invitations\u0000${n}`, Buffer.from(row));
    await expect(invite('Uppsala')).rejects.toMatchObject({ code: 'coordinator/too-many-invitations' });
  });

  it('are rejected with specific errors when expired, unknown, or presented by a revoked node', async () => {
    const { invitations, invite, members } = await compose(store);
    const [peer, thief] = (await peerIds(2)) as [string, string];
    await expect(invitations.redeem('0'.repeat(32), peer)).rejects.toMatchObject({ code: 'join/unknown-invitation' });
    const secret = await invite('Uppsala');
    const used = await invite('Freiburg');
    await invitations.redeem(used, thief);
    const revocation = { network: 'testnet', number: 1, peerId: thief, name: 'Freiburg', reason: '' };
    await members.merge([issueRevocation(key, revocation, clock.now())]);
    await expect(invitations.redeem(used, thief)).rejects.toMatchObject({ code: 'join/revoked' });
    await expect(invitations.redeem(secret, thief)).rejects.toMatchObject({ code: 'join/revoked' });
    clock.jump(1000);
    await expect(invitations.redeem(secret, peer)).rejects.toMatchObject({ code: 'join/expired-invitation' });
    expect(JSON.stringify([...store.data.values()].map((value) => Buffer.from(value).toString()))).not.toContain(
      secret,
    );
  });
});

describe('the registry', () => {
  const load = (sequence: number, state: 'joining' | 'serving' | 'draining' | 'drained' = 'serving') => ({
    state,
    slots: 2,
    queued: 0,
    running: 0,
    freeBytes: 1,
    atRiskBytes: 0,
    sequence,
  });
  const more = { publicUrl: null, logPartners: [] };
  const hello = (boot: number) => ({
    boot,
    bootNonce: `nonce${boot}`,
    storeId: 's',
    version: '1',
    publicUrl: null,
    addresses: [],
    capacityBytes: 1,
  });
  const build = async (on: MemoryStore) => {
    const members = new NodeMembershipList(
      { store: on, log: silentLogger },
      { network: 'testnet', coordinator: key.peerId, namespace: 'members' },
    );
    await members.start();
    const registry = new MemberNodeRegistry(
      { store: on, clock, log: silentLogger, members },
      { silentMs: 4000, deadMs: 5000, redialMs: 700, peersMax: 10 },
    );
    await registry.start();
    return { members, registry };
  };
  const withPeer = async () => {
    const built = await build(store);
    const { peerId } = await NodeKey.generate();
    const subject = { network: 'testnet', peerId, name: 'Uppsala', nodeNumber: 1, location: null };
    await built.members.merge([issueMemberCredential(key, subject, clock.now()).token]);
    const state = () => built.registry.get(peerId)?.record.state;
    const presence = () => built.registry.get(peerId)?.presence;
    return { ...built, peerId, state, presence };
  };
  /** Admits a node for each name. Every account's log has `entries` entries. */
  const withHomes = async (names: string[], { entries = 0, startGraceMs = 15_000 } = {}) => {
    const { registry, members } = await build(store);
    const directory = await openDirectory(store);
    const thresholds = { deadMs: 5000, massWindowMs: 1, massHoldMs: 1, loopLateMs: 1000, startGraceMs };
    const witnesses = { about: () => ({ reach: [], lack: [], isAsking: false }) };
    const known = { missing: async () => undefined, logEntries: async () => entries };
    const homes = new HomeNodeAssigner(
      {
        directory,
        registry,
        witnesses,
        ...known,
        clock,
        log: silentLogger,
        placement: { whyNotHome: () => undefined },
        fit: async () => () => ({ open: 0, recent: 0 }),
      },
      { thresholds, wellMs: 60_000 },
    );
    const peers: string[] = [];
    for (const [nodeNumber, name] of names.entries()) {
      const { peerId } = await NodeKey.generate();
      const subject = { network: 'testnet', peerId, name, nodeNumber, location: null };
      await members.merge([issueMemberCredential(key, subject, clock.now()).token]);
      await registry.admitted(peerId, hello(1), false);
      peers.push(peerId);
    }
    return { registry, directory, homes, peers };
  };

  it('moves a node through joined, joining, serving, draining and drained, and back to joining', async () => {
    const { registry, peerId, state } = await withPeer();
    expect(state()).toBe('joined');
    await registry.admitted(peerId, hello(1), false);
    expect(state()).toBe('joining');
    registry.heard(peerId, load(1), more);
    expect(state()).toBe('serving');
    registry.draining(peerId);
    registry.heard(peerId, load(2, 'serving'), more);
    expect(state()).toBe('draining');
    registry.heard(peerId, load(3, 'drained'), more);
    expect(state()).toBe('draining');
    const { op, done } = registry.drainedOp(peerId, '1');
    await store.commit([op]);
    done();
    expect(state()).toBe('drained');
    registry.heard(peerId, load(4, 'serving'), more);
    expect(state()).toBe('drained');
    await registry.admitted(peerId, hello(2), false);
    expect(state()).toBe('joining');
    expect(registry.get(peerId)?.record.receipt).toBeUndefined();
  });

  it('distinguishes drained from dead nodes, even after a restart, and lists drained nodes for a month', async () => {
    const { registry, peerId, presence } = await withPeer();
    await registry.admitted(peerId, hello(1), false);
    registry.heard(peerId, load(1), more);
    registry.draining(peerId);
    const { op, done } = registry.drainedOp(peerId, '7');
    await store.commit([op]);
    expect(done()).toBe(true);
    expect(presence()).toBe('alive');
    registry.closed(peerId);
    registry.redialed(peerId, 'refused');
    clock.advance(60_000);
    const [row] = registry.rows();
    expect(row).toMatchObject({
      presence: 'left',
      reason: 'it was drained (receipt 7) and has left',
      receipt: '7',
      leftAtMs: clock.now() - 60_000,
    });
    const again = await build(store.restart());
    const [later] = again.registry.rows() as [OperatorNodeListEntry];
    expect(later.presence).toBe('left');
    const month = 30 * 24 * 3600 * 1000;
    const at = later.leftAtMs as number;
    expect([hasLeftLongAgo(later, at + month - 1), hasLeftLongAgo(later, at + month)]).toEqual([false, true]);
    await again.registry.admitted(peerId, hello(2), false);
    expect(again.registry.rows()[0]).toMatchObject({ presence: 'alive', receipt: null, leftAtMs: null });
    again.registry.closed(peerId);
    again.registry.redialed(peerId, 'refused');
    clock.advance(60_000);
    expect(again.registry.get(peerId)?.presence).toBe('dead');
  });

  it('retains an announced absence until the node starts again, even across a coordinator restart', async () => {
    const { registry, peerId, presence } = await withPeer();
    await registry.admitted(peerId, hello(1), false);
    registry.heard(peerId, load(1), more);
    const until = clock.now() + 20 * 60_000;
    await registry.goesAway(peerId, until);
    expect([presence(), registry.get(peerId)?.wellSinceMs]).toEqual(['alive', undefined]);
    registry.closed(peerId);
    registry.redialed(peerId, 'refused');
    clock.advance(60_000);
    expect(registry.rows()[0]).toMatchObject({ presence: 'away', awayUntilMs: until, state: 'serving' });
    const again = await build(store.restart());
    expect(again.registry.rows()[0]).toMatchObject({ presence: 'away', awayUntilMs: until });
    await again.registry.admitted(peerId, hello(2), false);
    expect(again.registry.rows()[0]).toMatchObject({ presence: 'alive', awayUntilMs: null });
    // A node that does not return in time counts as dead.
    clock.advance(20 * 60_000);
    expect(registry.rows()[0]).toMatchObject({ presence: 'dead', awayUntilMs: null });
  });

  it('shows an orderly stop as such, and a crash of the next start as a crash', async () => {
    const { registry, peerId } = await withPeer();
    const waiting = { changes: 0, objects: 1, bytes: 70_000, uploads: 0, unusedUploads: 0, outcomes: 0 };
    const endStart = async (boot: number) => {
      await registry.admitted(peerId, hello(boot), false);
      registry.heard(peerId, load(1), more);
      const events: string[] = [];
      let before = registry.get(peerId);
      const release = registry.onChange((after) => {
        events.push(...describePeerChanges(before, after).map(({ text, reason }) => `${text}: ${reason}`));
        before = after;
      });
      await registry.stopped(peerId, 1, waiting);
      registry.closed(peerId);
      registry.redialed(peerId, 'refused');
      clock.advance(60_000);
      release();
      return { events, row: { ...(registry.rows()[0] as OperatorNodeListEntry), accounts: 0, problem: null } };
    };
    const stop = await endStart(1);
    expect(stop.events).toEqual([expect.stringContaining('was stopped: only this node has 1 file, 70.0 kB')]);
    // Failover depends on the presence.
    expect([getNodeStatus(stop.row), stop.row.presence]).toEqual(['stopped', 'dead']);
    expect(getStatusReason(stop.row)).toMatch(/^it was stopped at .*, and only this node has 1 file, 70.0 kB$/);
    const crash = await endStart(2);
    expect([getNodeStatus(crash.row), crash.events.at(-1)]).toEqual([
      'dead',
      expect.stringContaining('considered dead'),
    ]);
  });

  it('returns a node to serving after it cancels its drain', async () => {
    const { registry, peerId, state } = await withPeer();
    await registry.admitted(peerId, hello(1), false);
    registry.heard(peerId, load(1), more);
    registry.draining(peerId);
    registry.drainCancelled(peerId);
    registry.heard(peerId, load(2), more);
    expect(state()).toBe('serving');
  });

  it('rejects illegal state transitions, and all transitions of a revoked peer', async () => {
    const { registry, members, peerId, state } = await withPeer();
    expect(() => registry.drainedOp(peerId, '1')).toThrow('invalid peer state transition from joined to drained');
    const revocation = { network: 'testnet', number: 1, peerId, name: 'Uppsala', reason: '' };
    await members.merge([issueRevocation(key, revocation, clock.now())]);
    expect(state()).toBe('revoked');
    expect(() => registry.draining(peerId)).toThrow('invalid peer state transition from revoked');
    expect(registry.admissionRecord(peerId, false)).toMatchObject({ revoked: true });
  });

  it('detects a silent node, lets it recover, and does not blame it for a coordinator stall', async () => {
    const { registry, peerId, presence } = await withPeer();
    await registry.admitted(peerId, hello(1), false);
    registry.heard(peerId, load(1), more);
    expect(registry.get(peerId)?.routable).toBe(true);
    clock.advance(4500);
    expect(presence()).toBe('unroutable');
    registry.heard(peerId, load(2), more);
    expect(presence()).toBe('alive');
    // The coordinator's event loop stalls for 6 s, which must not count as the node's silence.
    clock.jump(6000);
    registry.closed('nobody');
    clock.advance(250);
    expect(presence()).toBe('alive');
    clock.advance(9500);
    expect(presence()).toBe('dead');
  });

  it.each([3_600_000, -3_600_000])(
    'moves accounts only from a dead home node when the wall clock is shifted by %i ms',
    async (ms) => {
      const { registry, directory, homes, peers } = await withHomes(['Node 0', 'Node 1']);
      const [home = '', other = ''] = peers;
      let sequence = 0;
      const live = (seconds: number, ...peers: string[]) => {
        for (let second = 0; second < seconds; second++) {
          sequence += 1;
          for (const peer of peers) registry.heard(peer, load(sequence), more);
          clock.advance(1000);
        }
      };
      const { account } = await directory.claim(claim(1), home);
      const homeNow = async () => {
        const known = await directory.byId(account);
        if (known === undefined) throw new Error('the account is gone');
        return (await homes.resolve(known)).account.home;
      };
      live(60, home, other);
      const heardAt = registry.get(home)?.lastHeardAt ?? 0;
      clock.setBy(ms);
      // Let the next liveness check run before the next digest arrives.
      clock.advance(250);
      expect([await homeNow(), registry.get(home)?.presence]).toEqual([home, 'alive']);
      expect(registry.get(home)?.lastHeardAt).toBe(heardAt + ms);
      live(11, other);
      expect(registry.get(home)?.presence).toBe('dead');
      expect(await homeNow()).toBe(other);
    },
  );

  it('distributes the accounts of a leaving node evenly within its institution, and none outside it', async () => {
    const { registry, directory, homes, peers } = await withHomes(['Uppsala', 'Uppsala', 'Uppsala', 'Freiburg']);
    for (const peer of peers) registry.heard(peer, load(1), more);
    const [home = ''] = peers;
    for (const number of [1, 2, 3, 4]) {
      const account = await directory.byId((await directory.claim(claim(number), home)).account);
      if (account === undefined) throw new Error('the account is gone');
      await homes.handOver(account);
    }
    expect(peers.map((peer) => directory.homes(peer))).toEqual([0, 2, 2, 0]);
  });

  it.each([4999, 5000])('distributes accounts with %i entries that are handed over together', async (entries) => {
    const { registry, directory, homes, peers } = await withHomes(['Freiburg', 'Uppsala', 'Uppsala', 'Uppsala'], {
      entries,
    });
    for (const [index, peer] of peers.entries()) {
      registry.heard(peer, { ...load(1), slots: 64 }, { ...more, logPartners: index === 0 ? [] : peers.slice(0, 1) });
    }
    const accounts = [];
    for (const number of [1, 2, 3, 4, 5, 6]) {
      accounts.push(await directory.byId((await directory.claim(claim(number), peers[1] as string)).account));
    }
    const moves = await Promise.all(accounts.map((account) => account && homes.handOver(account)));
    const chosen = moves.map((move) => move?.account.onward?.to ?? move?.account.home);
    expect(peers.map((peer) => chosen.filter((one) => one === peer).length)).toEqual([0, 0, 3, 3]);
    expect(directory.homes(peers[0] as string)).toBe(entries < 5000 ? 0 : 6);
  });

  it("rehomes a dead node's users without waiting for copies, including one who fails over meanwhile", async () => {
    const { registry, directory, homes, peers } = await withHomes(['Uppsala', 'Freiburg', 'Oslo']);
    const [dead = '', interim = '', chosen = ''] = peers;
    const accounts: string[] = [];
    for (const number of [1, 2]) accounts.push((await directory.claim(claim(number), dead)).account);
    clock.advance(6000);
    for (const peer of [interim, chosen]) registry.heard(peer, load(1), more);
    const prepareMove = vi.spyOn(homes, 'prepareMove');
    const move = homes.move.bind(homes);
    vi.spyOn(homes, 'move').mockImplementationOnce(async (first, ...rest) => {
      await directory.rehome(accounts.find((account) => account !== first.account) ?? '', dead, interim);
      return move(first, ...rest);
    });
    await rehomeUsers({ registry, directory, homes }, { from: 'Uppsala' }, 'Oslo');
    expect(peers.map((peer) => directory.homes(peer))).toEqual([0, 0, 2]);
    expect(prepareMove.mock.calls.map(([{ home }]) => home)).toEqual([interim]);
  });

  it.each([
    { who: 'being copied', to: 'Freiburg', counts: [0, 1, 1] },
    { who: 'next', to: 'Freiburg', counts: [0, 1, 1] },
    { who: 'next', to: 'Uppsala', counts: [1, 0, 1] },
  ])('lets a later command to $to overrule a rehome for the user who is $who', async ({ who, to, counts }) => {
    const { peers, ...core } = await withHomes(['Uppsala', 'Freiburg', 'Oslo']);
    for (const peer of peers) core.registry.heard(peer, load(1), more);
    const users = [claim(1), claim(2)];
    for (const user of users) await core.directory.claim(user, peers[0] as string);
    vi.spyOn(core.homes, 'prepareMove').mockImplementationOnce(async (first) => {
      const user = who === 'next' ? users.find(({ username }) => username !== first.username) : first;
      await rehomeUsers(core, { login: user?.username ?? '' }, to);
      return true;
    });
    expect(await rehomeUsers(core, { from: 'Uppsala' }, 'Oslo')).toEqual({ moved: 1, superseded: 1, to: 'Oslo' });
    expect(peers.map((peer) => core.directory.homes(peer))).toEqual(counts);
    expect(core.homes.choices).toHaveProperty('latest.size', 0);
  });

  it('lets a later command overrule a rehome that is still checking its accounts', async () => {
    const { peers, ...core } = await withHomes(['Uppsala', 'Freiburg', 'Oslo']);
    for (const peer of peers) core.registry.heard(peer, load(1), more);
    for (const number of [1, 2]) await core.directory.claim(claim(number), peers[0] as string);
    const byId = core.directory.byId.bind(core.directory);
    vi.spyOn(core.directory, 'byId').mockImplementationOnce(async (id) => {
      const account = await byId(id);
      await rehomeUsers(core, { login: account?.username ?? '' }, 'Freiburg');
      return account;
    });
    expect(await rehomeUsers(core, { from: 'Uppsala' }, 'Oslo')).toEqual({ moved: 1, superseded: 1, to: 'Oslo' });
    expect(peers.map((peer) => core.directory.homes(peer))).toEqual([0, 1, 1]);
  });

  it.each(['an earlier command', 'a failover'])('rehomes an account that %s moves concurrently', async (cause) => {
    const { peers, ...core } = await withHomes(['Uppsala', 'Freiburg', 'Oslo']);
    const [first = '', other = '', chosen = ''] = peers;
    for (const peer of peers) core.registry.heard(peer, load(1), more);
    const { account, username: login } = await core.directory.claim(claim(1), first);
    const prefer = core.directory.prefer.bind(core.directory);
    let command: Promise<unknown> | undefined;
    vi.spyOn(core.directory, 'prefer').mockImplementationOnce(async (...args) => {
      const preferring = await prefer(...args);
      if (cause === 'a failover') await core.directory.rehome(account, first, other);
      else command = rehomeUsers(core, { login }, 'Oslo');
      // The store is in memory, so the later command gets as far as it can within one turn.
      await yieldToEventLoop();
      return preferring;
    });
    const result = await rehomeUsers(core, { login }, cause === 'a failover' ? 'Oslo' : 'Freiburg');
    expect((await command) ?? result).toEqual({ moved: 1, to: 'Oslo' });
    expect(await core.directory.byId(account)).toMatchObject({ home: chosen, preferred: chosen });
  });

  it('leaves a peer marked dead when it refuses a redial after being declared dead', async () => {
    const { registry, peerId, presence } = await withPeer();
    await registry.admitted(peerId, hello(1), false);
    registry.heard(peerId, load(1), more);
    clock.advance(2000);
    registry.closed(peerId);
    registry.redialed(peerId, 'answered');
    clock.advance(3500);
    expect(presence()).toBe('dead');
    registry.redialed(peerId, 'refused');
    expect(presence()).toBe('dead');
  });

  it("distributes a dead node's users by their expected job load when they all arrive concurrently", async () => {
    const { registry, directory, homes, peers } = await withHomes(['Uppsala', 'Freiburg', 'Oslo'], { startGraceMs: 0 });
    for (const peer of peers) registry.heard(peer, { ...load(1), queued: 190 }, more);
    const [dead = '', ...others] = peers;
    const accounts = [];
    for (let number = 1; number <= 20; number++) {
      accounts.push(await directory.byId((await directory.claim(claim(number), dead)).account));
    }
    clock.advance(6000);
    for (const [index, peer] of others.entries()) registry.heard(peer, { ...load(2), queued: 300 + 60 * index }, more);
    await Promise.all(accounts.map((account) => account && homes.resolve(account)));
    expect(peers.map((peer) => directory.homes(peer))).toEqual([0, 11, 9]);
  });

  it('marks a peer unroutable immediately if it refuses the redial, but not if it accepts', async () => {
    const { registry, peerId, presence } = await withPeer();
    await registry.admitted(peerId, hello(1), false);
    registry.heard(peerId, load(1), more);
    registry.closed(peerId);
    expect(presence()).toBe('alive');
    registry.redialed(peerId, 'refused');
    expect(presence()).toBe('unroutable');
    await registry.admitted(peerId, hello(1), true);
    expect(presence()).toBe('alive');
    registry.closed(peerId);
    registry.redialed(peerId, 'answered');
    clock.advance(2000);
    expect(presence()).toBe('alive');
  });

  it('persists boots and states across a restart, but not presence', async () => {
    const { registry, peerId } = await withPeer();
    await registry.admitted(peerId, hello(7), false);
    registry.heard(peerId, load(1), more);
    await registry.stop();
    await Promise.resolve();
    const again = await build(store.restart());
    expect(again.registry.get(peerId)?.record).toMatchObject({
      state: 'serving',
      last: { boot: 7, bootNonce: 'nonce7' },
    });
    expect(again.registry.get(peerId)).toMatchObject({ presence: 'away', routable: false });
  });

  it('writes a new boot and its state atomically, so that a crash cannot leave a restarted peer marked drained', async () => {
    const { registry, peerId } = await withPeer();
    await registry.admitted(peerId, hello(1), false);
    registry.draining(peerId);
    const { op, done } = registry.drainedOp(peerId, '1');
    await store.commit([op]);
    expect(done()).toBe(true);
    // Record the stored state after each write, because a crash may follow any of them.
    const written: unknown[] = [];
    const commit = store.commit.bind(store);
    store.commit = async (ops) => {
      await commit(ops);
      const { state, last, receipt } = JSON.parse(Buffer.from((await store.get('peers', peerId)) ?? []).toString());
      written.push([state, last.boot, receipt]);
    };
    store.failNext = true;
    await expect(registry.admitted(peerId, hello(2), false)).rejects.toThrow('disk is full');
    expect(registry.get(peerId)?.record).toMatchObject({ state: 'drained', last: { boot: 1 } });
    await registry.admitted(peerId, hello(2), false);
    expect(written).toEqual([['joining', 2, undefined]]);
    const again = await build(store.restart());
    await again.registry.admitted(peerId, hello(2), true);
    again.registry.heard(peerId, load(1), more);
    expect(again.registry.get(peerId)?.record.state).toBe('serving');
  });

  describe('while a receipt is being saved', () => {
    const beginReceipt = async () => {
      const built = await withPeer();
      const { registry, peerId } = built;
      await registry.admitted(peerId, { ...hello(1), mark: 1 }, false);
      registry.draining(peerId);
      const drained = registry.drainedOp(peerId, '1');
      const stored = async () => (await build(store.restart())).registry.get(peerId)?.record;
      return { ...built, drained, stored };
    };
    const draining = load(1, 'draining');

    it.each<[string, (registry: MemberNodeRegistry, peerId: string) => unknown]>([
      ['a higher write counter', (registry, peerId) => registry.heard(peerId, draining, { ...more, mark: 2 })],
      ['a new URL', (registry, peerId) => registry.heard(peerId, draining, { ...more, publicUrl: 'http://a.test' })],
      ['an announced absence', (registry, peerId) => registry.goesAway(peerId, clock.now() + 1000)],
      ['a reconnection', (registry, peerId) => registry.admitted(peerId, hello(1), true)],
    ])('%s does not overwrite the drained record', async (_what, interfere) => {
      const { registry, peerId, drained, stored } = await beginReceipt();
      await Promise.all([store.commit([drained.op]).then(drained.done), interfere(registry, peerId)]);
      expect(await stored()).toMatchObject({ state: 'drained', receipt: '1' });
      expect(await stored()).toEqual(registry.get(peerId)?.record);
    });

    it('a registration after a restart, which was queued first, voids the receipt', async () => {
      const { registry, peerId, drained: earlier, stored } = await beginReceipt();
      earlier.abandon();
      const admitted = registry.admitted(peerId, hello(2), false);
      const { op, done } = registry.drainedOp(peerId, '2');
      await Promise.all([admitted, store.commit([op])]);
      expect(await stored()).toMatchObject({ state: 'joining', last: { boot: 2 }, voidReceipt: '2' });
      expect(done()).toBe(false);
    });

    it('a failed commit leaves no trace in later writes', async () => {
      const { registry, peerId, drained, stored } = await beginReceipt();
      drained.abandon();
      await registry.goesAway(peerId, clock.now() + 1000);
      expect((await stored())?.state).toBe('draining');
    });
  });

  it('preserves a state change made while an admission was being written', async () => {
    const { registry, peerId, state } = await withPeer();
    await registry.admitted(peerId, hello(1), false);
    registry.heard(peerId, load(1), more);
    const admitted = registry.admitted(peerId, hello(1), true);
    registry.draining(peerId);
    await admitted;
    expect(state()).toBe('draining');
    const again = await build(store.restart());
    expect(again.registry.get(peerId)?.record.state).toBe('draining');
  });

  it('counts users assigned to a node until they arrive or the assignment expires', async () => {
    const { registry, peerId } = await withPeer();
    await registry.admitted(peerId, hello(1), false);
    const assigned = () => registry.routingNodes()[0]?.assigned;
    registry.assigned(peerId, 'a');
    registry.assigned(peerId, 'a');
    registry.assigned(peerId, 'b');
    expect(assigned()).toBe(2);
    registry.arrived(peerId, 'a');
    expect(assigned()).toBe(1);
    clock.advance(31_000);
    expect(assigned()).toBe(0);
  });
});

describe('locks', () => {
  it('admit one caller at a time per name, in order and without deadlock', async () => {
    const locks = new KeyedMutex();
    const log: string[] = [];
    const work = (name: string, names: string[]) =>
      locks.take(names, async () => {
        log.push(`${name}+`);
        await Promise.resolve();
        log.push(`${name}-`);
      });
    await Promise.all([work('1', ['a', 'b']), work('2', ['b', 'a']), work('3', ['c']), work('4', ['a'])]);
    const order = log.filter((line) => !line.startsWith('3'));
    expect(order).toEqual(['1+', '1-', '2+', '2-', '4+', '4-']);
    await expect(locks.take(['a'], () => Promise.reject(new Error('no')))).rejects.toThrow('no');
    await locks.take(['a'], async () => {});
  });
});
