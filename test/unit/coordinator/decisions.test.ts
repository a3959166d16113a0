import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  checkInventoryCopies,
  findInventoryOrderError,
  versionVectorCovers,
} from '../../../coordinator/drains/receipts.js';
import { decideAccountFailback } from '../../../coordinator/homes/failback.js';
import { type AccountFailoverDecisionInput, decideAccountFailover } from '../../../coordinator/homes/rehome.js';
import { decideNodeRegistration, type RegisteringNodeKnownStatus } from '../../../coordinator/members/admission.js';
import type { CoordinatorPeerView } from '../../../coordinator/members/peer.js';
import { computePeerPresence } from '../../../coordinator/members/presence.js';
import type { UserRoutingCandidateNode } from '../../../coordinator/members/routing.js';
import { type DrainInventoryItem, toInventoryMerkleLeaf } from '../../../protocol/calls/handover.js';
import { compareVersions } from '../../../protocol/wire/versions.js';

const NOW = 1_700_000_000_000;

describe('the admission of a registering node', () => {
  const request = { peerId: 'p', boot: 5, bootNonce: 'n5', storeId: 's', nowMs: NOW, version: '1.2.0' };
  const record: RegisteringNodeKnownStatus = {
    revoked: false,
    credentialExpiresAtMs: NOW + 1,
    last: { boot: 4, bootNonce: 'n4', storeId: 's' },
    live: false,
    reachable: true,
    reachableReason: '',
  };
  const rules = { nowMs: NOW, graceMs: 1000, versionMin: '1.0.0', requireReachableUrl: false };

  it.each<
    [string, Partial<typeof request>, Partial<RegisteringNodeKnownStatus> | undefined, Partial<typeof rules>, string]
  >([
    ['a non-member', {}, undefined, {}, 'not-a-member'],
    ['a revoked node', {}, { revoked: true }, {}, 'revoked'],
    ['an expired credential after its grace', {}, { credentialExpiresAtMs: NOW - 1001 }, {}, 'credential-expired'],
    ['an old version', { version: '0.9.9' }, {}, {}, 'protocol-version'],
    ['a clock that is slow', { nowMs: NOW - 60_001 }, {}, {}, 'clock-skew'],
    ['a clock that is fast', { nowMs: NOW + 60_001 }, {}, {}, 'clock-skew'],
    ['a boot number that was used', { boot: 4 }, {}, {}, 'old-boot'],
    ['a boot number from before', { boot: 3 }, {}, {}, 'old-boot'],
    ['a restored folder with the same number', { boot: 4, bootNonce: 'other' }, {}, {}, 'old-boot'],
    ['a newer start while the previous one is running', {}, { live: true }, {}, 'second-boot'],
    ['the same start with another store', { boot: 4, bootNonce: 'n4', storeId: 'x' }, {}, {}, 'other-store'],
    [
      'no reachable URL where one is needed',
      {},
      { reachable: false, reachableReason: 'no' },
      { requireReachableUrl: true },
      'no-reachable-url',
    ],
  ])('rejects %s', (_name, changedRequest, changedRecord, changedRules, code) => {
    const decision = decideNodeRegistration(
      { ...request, ...changedRequest },
      changedRecord && { ...record, ...changedRecord },
      {
        ...rules,
        ...changedRules,
      },
    );
    expect(decision).toMatchObject({ admitted: false, code });
    expect(decision.reasons.length).toBeGreaterThan(0);
  });

  it.each<[string, Partial<typeof request>, Partial<RegisteringNodeKnownStatus>, boolean]>([
    ['the first start', {}, { last: undefined }, false],
    ['a newer start', {}, {}, false],
    [
      'the same process again, even while its old stream looks open',
      { boot: 4, bootNonce: 'n4' },
      { live: true },
      true,
    ],
    ['a new store under a newer start', { storeId: 'new' }, {}, false],
    ['a credential in its grace', {}, { credentialExpiresAtMs: NOW - 999 }, false],
    ['a clock within the limit', { nowMs: NOW - 60_000 }, {}, false],
  ])('admits %s', (_name, changedRequest, changedRecord, resumed) => {
    expect(
      decideNodeRegistration({ ...request, ...changedRequest }, { ...record, ...changedRecord }, rules),
    ).toMatchObject({
      admitted: true,
      resumed,
    });
  });

  it('detects a restored data folder from its start history, if both sides have recorded one', () => {
    const last = { boot: 4, bootNonce: 'n4', storeId: 's', mark: 9 };
    const decide = (starts: { nonce: string; mark: number }[] | undefined, storeId = 's', before = last) =>
      decideNodeRegistration({ ...request, starts, storeId }, { ...record, last: before }, rules);
    expect(decide([{ nonce: 'n4', mark: 9 }])).toMatchObject({ admitted: true, isNewStore: false });
    for (const starts of [[], [{ nonce: 'n4', mark: 8 }], [{ nonce: 'n3', mark: 20 }]]) {
      expect(decide(starts)).toMatchObject({ admitted: false, code: 'restored', data: { start: 'n4' } });
    }
    expect(decide([], 'new')).toMatchObject({ admitted: true, isNewStore: true });
    // An older version sends no start history, and a node upgraded since its last start has no mark to compare.
    expect(decide(undefined)).toMatchObject({ admitted: true });
    const { mark: _, ...older } = last;
    expect(decide([], 's', older as typeof last)).toMatchObject({ admitted: true });
  });

  it('compares versions numerically', () => {
    expect(compareVersions('1.10.0', '1.9.9')).toBe(1);
    expect(compareVersions('1.0', '1.0.0')).toBe(0);
    expect(compareVersions('0.1.0-rc1', '0.1.0')).toBe(0);
    expect(compareVersions('rubbish', '0.0.1')).toBe(-1);
  });
});

describe('presence', () => {
  const rules = { startedAtMs: NOW - 60_000, silentMs: 4000, deadMs: 5000, redialMs: 700, loopLateMs: 0 };

  it.each([
    ['never heard', { open: false }, 'away'],
    ['heard just now', { open: true, lastHeardMs: NOW - 1000 }, 'alive'],
    ['silent for long', { open: true, lastHeardMs: NOW - 4001 }, 'unroutable'],
    ['silent for very long', { open: true, lastHeardMs: NOW - 9001 }, 'dead'],
    ['closed, redialling', { open: false, lastHeardMs: NOW - 500, closedAtMs: NOW - 500 }, 'alive'],
    ['closed, no answer', { open: false, lastHeardMs: NOW - 800, closedAtMs: NOW - 701 }, 'unroutable'],
    [
      'closed, refused',
      { open: false, lastHeardMs: NOW - 100, closedAtMs: NOW - 100, redialed: 'refused' },
      'unroutable',
    ],
    ['closed, answered', { open: false, lastHeardMs: NOW - 900, closedAtMs: NOW - 800, redialed: 'answered' }, 'alive'],
    [
      'silent, then disconnected',
      { open: false, lastHeardMs: NOW - 6000, closedAtMs: NOW - 900, redialed: 'refused' },
      'dead',
    ],
    ['closed long ago', { open: false, lastHeardMs: NOW - 5000, closedAtMs: NOW - 5000, redialed: 'refused' }, 'dead'],
    [
      'closed after announcing an absence',
      { open: false, closedAtMs: NOW - 5000, lastHeardMs: NOW - 5000, awayUntil: NOW },
      'away',
    ],
    ['still connected after announcing an absence', { open: true, lastHeardMs: NOW, awayUntil: NOW }, 'alive'],
  ] as const)('%s', (_name, contact, presence) => {
    const result = computePeerPresence(contact, NOW, rules);
    expect(result.presence).toBe(presence);
    expect(result.lostAtMs === undefined).toBe(presence === 'alive');
  });

  it("waits longer when the coordinator's event loop is lagging", () => {
    const contact = { open: true, lastHeardMs: NOW - 5000 };
    expect(computePeerPresence(contact, NOW, { ...rules, loopLateMs: 2000 }).presence).toBe('alive');
  });

  it('waits longer for a silent node while either of them has been lagging, but not after a refused redial', () => {
    const silent = { open: true, lastHeardMs: NOW - 9000 };
    expect(computePeerPresence(silent, NOW, rules).presence).toBe('dead');
    expect(computePeerPresence({ ...silent, lagMs: 3000 }, NOW, rules).presence).toBe('alive');
    expect(computePeerPresence(silent, NOW, { ...rules, lagMs: 3000 }).presence).toBe('alive');
    expect(computePeerPresence({ ...silent, lagMs: 3000 }, NOW + 2000, rules).presence).toBe('dead');
    const closed = { open: false, lastHeardMs: NOW - 5000, closedAtMs: NOW - 5000 };
    expect(computePeerPresence({ ...closed, lagMs: 3000 }, NOW, rules).presence).toBe('alive');
    const crashed = { open: false, lastHeardMs: NOW - 5000, closedAtMs: NOW - 5000, redialed: 'refused' } as const;
    expect(computePeerPresence({ ...crashed, lagMs: 3000 }, NOW, rules).presence).toBe('dead');
  });

  it('never improves while a node stays silent', async () => {
    const order = ['alive', 'unroutable', 'dead'];
    await fc.assert(
      fc.property(fc.nat(20_000), fc.nat(20_000), fc.boolean(), (early, more, open) => {
        const contact = { open, lastHeardMs: NOW, ...(open ? {} : { closedAtMs: NOW, redialed: 'refused' as const }) };
        const at = (ms: number) => order.indexOf(computePeerPresence(contact, NOW + ms, rules).presence);
        expect(at(early + more)).toBeGreaterThanOrEqual(at(early));
      }),
    );
  });
});

const node = (peerId: string, change: Partial<UserRoutingCandidateNode> = {}): UserRoutingCandidateNode => ({
  peerId,
  name: peerId,
  state: 'serving',
  routable: true,
  slots: 1,
  queued: 0,
  running: 0,
  assigned: 0,
  ...change,
});
const rehomeInput = (change: Partial<AccountFailoverDecisionInput> = {}): AccountFailoverDecisionInput => ({
  nowMs: NOW,
  home: { peerId: 'a', name: 'A', state: 'serving', presence: 'dead', lostAtMs: NOW - 6000 },
  nodes: [node('a', { routable: false }), node('b'), node('c')],
  servers: [{ peerId: 'a', lostAtMs: NOW - 6000 }, { peerId: 'b' }, { peerId: 'c' }],
  witnesses: { reach: [], lack: ['B', 'C'], isAsking: false },
  missing: undefined,
  self: { startedAtMs: NOW - 100_000, loopLateMs: 0 },
  thresholds: { deadMs: 5000, massWindowMs: 10_000, massHoldMs: 60_000, loopLateMs: 1000, startGraceMs: 15_000 },
  ...change,
});
const home = (change: Partial<AccountFailoverDecisionInput['home']>) => ({ ...rehomeInput().home, ...change });

describe('a new home node', () => {
  it('is assigned when the old one has been unreachable for long enough', () => {
    expect(decideAccountFailover(rehomeInput())).toMatchObject({ rehome: true, to: 'b' });
  });

  it.each<[string, Partial<AccountFailoverDecisionInput>, RegExp]>([
    ['the old one responds', { home: home({ presence: 'alive', lostAtMs: undefined }) }, /and responding/],
    ['it was lost a moment ago', { home: home({ presence: 'unroutable', lostAtMs: NOW - 4999 }) }, /only 4999 ms/],
    ["the coordinator's loop is late", { self: { startedAtMs: NOW - 100_000, loopLateMs: 1001 } }, /lagging/],
    ['the coordinator has just started', { self: { startedAtMs: NOW - 14_000, loopLateMs: 0 } }, /just started/],
    ['nobody else serves', { nodes: [node('b', { state: 'draining' })] }, /no other node/],
    [
      'too many fell silent together',
      { servers: [{ peerId: 'a', lostAtMs: NOW - 6000 }, { peerId: 'b', lostAtMs: NOW - 9000 }, { peerId: 'c' }] },
      /2 of 3 nodes stopped responding at the same time/,
    ],
    [
      'it was stopped, together with another node',
      {
        home: home({ isStopped: true }),
        servers: [{ peerId: 'a', lostAtMs: NOW - 6000 }, { peerId: 'b', lostAtMs: NOW - 9000 }, { peerId: 'c' }],
      },
      /^A was stopped$/,
    ],
    ['others are being asked', { witnesses: { reach: [], lack: [], isAsking: true } }, /are checking whether/],
    [
      'another node reaches it',
      { witnesses: { reach: ['C'], lack: ['B'], isAsking: false } },
      /^C reaches A, but the coordinator cannot/,
    ],
  ])('is not assigned while %s', (_name, change, reason) => {
    const decision = decideAccountFailover(rehomeInput(change));
    expect(decision).toMatchObject({ rehome: false, homeServes: change.home?.presence === 'alive' });
    expect(decision.reasons[0]).toMatch(reason);
  });

  it('is assigned after one failure in a network of two nodes, but not if no other node exists', () => {
    const two = rehomeInput({ servers: [{ peerId: 'a', lostAtMs: NOW - 6000 }, { peerId: 'b' }] });
    expect(decideAccountFailover(two)).toMatchObject({ rehome: true });
    const alone = rehomeInput({
      nodes: [node('a', { routable: false })],
      servers: [{ peerId: 'a', lostAtMs: NOW - 6000 }],
    });
    expect(decideAccountFailover(alone)).toMatchObject({ rehome: false, homeServes: false });
  });

  it('is assigned after two of three nodes die, if the third confirms it and no changes would be missing', () => {
    const together = {
      servers: [{ peerId: 'a', lostAtMs: NOW - 6000 }, { peerId: 'b', lostAtMs: NOW - 6000 }, { peerId: 'c' }],
      witnesses: { reach: [], lack: ['C'], isAsking: false },
    };
    expect(decideAccountFailover(rehomeInput({ ...together, missing: 0 }))).toMatchObject({ rehome: true });
    for (const missing of [1, undefined]) {
      const held = decideAccountFailover(rehomeInput({ ...together, missing }));
      expect(held).toMatchObject({ rehome: false, retryAfterMs: 54_000 });
      expect(held.reasons[0]).toMatch(/only A has the latest changes to this account/);
    }
    const unheard = { ...together, missing: 0, witnesses: { reach: [], lack: [], isAsking: false } };
    expect(decideAccountFailover(rehomeInput(unheard)).reasons[0]).toMatch(/own connection may be at fault/);
  });

  it('is assigned after a minute even if other nodes reach the old one, because they cannot relay its users', () => {
    const witnesses = { reach: ['B'], lack: [], isAsking: false };
    const lost = (ms: number) => rehomeInput({ home: home({ lostAtMs: NOW - ms }), servers: [], witnesses });
    expect(decideAccountFailover(lost(59_999))).toMatchObject({ rehome: false, retryAfterMs: 1 });
    expect(decideAccountFailover(lost(60_000))).toMatchObject({ rehome: true });
  });

  it('waits at most a minute for a second serving witness', () => {
    const witnesses = { reach: [], lack: ['B'], awaited: ['C'], isAsking: false };
    const lost = (ms: number) => rehomeInput({ home: home({ lostAtMs: NOW - ms }), servers: [], witnesses });
    expect(decideAccountFailover(lost(6000))).toMatchObject({ rehome: false, isHold: true, retryAfterMs: 54_000 });
    expect(decideAccountFailover(lost(60_000))).toMatchObject({ rehome: true });
  });

  it('is not delayed by nodes that failed much earlier, and is never delayed indefinitely', () => {
    const before = [{ peerId: 'a', lostAtMs: NOW - 6000 }, { peerId: 'b', lostAtMs: NOW - 600_000 }, { peerId: 'c' }];
    expect(decideAccountFailover(rehomeInput({ servers: before }))).toMatchObject({ rehome: true });
    const lostAtMs = NOW - 60_001;
    const held = rehomeInput({
      home: home({ lostAtMs }),
      servers: [{ peerId: 'a', lostAtMs }, { peerId: 'b', lostAtMs }, { peerId: 'c' }],
    });
    expect(decideAccountFailover(held)).toMatchObject({ rehome: true });
  });

  it('is assigned immediately when the old one was drained or revoked', () => {
    for (const state of ['drained', 'revoked'] as const) {
      const self = { startedAtMs: NOW, loopLateMs: 9999 };
      expect(decideAccountFailover(rehomeInput({ home: home({ state, presence: 'alive' }), self }))).toMatchObject({
        rehome: true,
      });
    }
  });
});

describe('a home node that announces a temporary absence', () => {
  it('retains its accounts during the handover period, unless it has already stopped', () => {
    const nodes = [node('a', { isAway: true }), node('b')];
    const decide = (presence: 'alive' | 'away', agoMs: number) =>
      decideAccountFailover(rehomeInput({ home: home({ presence, isAway: true, awaySinceMs: NOW - agoMs }), nodes }));
    expect(decide('alive', 30_000)).toMatchObject({ rehome: false, homeServes: true });
    expect(decide('alive', 35_000)).toMatchObject({ rehome: true });
    expect(decide('away', 1000)).toMatchObject({ rehome: true });
  });

  it('loses an account on its next request, but serves it until stopping if no other node can', () => {
    const nodes = (isAway: boolean) => [node('a', { isAway: true }), node('b', { isAway })];
    const going = home({ presence: 'alive', isAway: true });
    const self = { startedAtMs: NOW, loopLateMs: 9999 };
    const decision = decideAccountFailover(rehomeInput({ home: going, nodes: nodes(false), self }));
    expect(decision).toMatchObject({ rehome: true, to: 'b' });
    expect(decision.reasons[0]).toBe('A is temporarily away');
    const alone = rehomeInput({ home: going, nodes: nodes(true) });
    expect(decideAccountFailover(alone)).toMatchObject({ rehome: false, homeServes: true });
    const gone = home({ presence: 'away', isAway: true });
    expect(decideAccountFailover({ ...alone, home: gone })).toMatchObject({ rehome: false, homeServes: false });
  });
});

describe('failback to the preferred node', () => {
  const uppsala = (change: Partial<CoordinatorPeerView> = {}, state = 'serving'): CoordinatorPeerView =>
    ({
      record: { peerId: 'u', name: 'Uppsala', state },
      routable: true,
      wellSinceMs: NOW - 60_000,
      assigned: 0,
      ...change,
    }) as unknown as CoordinatorPeerView;

  it.each<[string, CoordinatorPeerView | undefined, RegExp]>([
    ['is no longer a member', undefined, /no longer a member/],
    ['drains', uppsala({}, 'draining'), /is not serving/],
    ['does not respond', uppsala({ wellSinceMs: undefined }), /is not serving/],
    ['has just come back', uppsala({ wellSinceMs: NOW - 59_000 }), /serving for only 59 s/],
    [
      'is full',
      uppsala({
        load: {
          state: 'serving',
          slots: 1,
          queued: 0,
          running: 0,
          freeBytes: 0,
          roomBytes: 0,
          atRiskBytes: 0,
          sequence: 1,
        },
      }),
      /no free space/,
    ],
    ['is overloaded', uppsala({ assigned: 1000 }), /overloaded/],
  ])('is denied while that node %s', (_name, preferred, reason) => {
    const decision = decideAccountFailback({ home: 'f', preferred, nowMs: NOW }, { wellMs: 60_000 });
    expect(decision.go).toBe(false);
    expect(decision.reason).toMatch(reason);
  });

  it('is allowed once that node has served for a while, unless the account is already there', () => {
    const decide = (home: string) =>
      decideAccountFailback({ home, preferred: uppsala(), nowMs: NOW }, { wellMs: 60_000 });
    expect(decide('f')).toMatchObject({ go: true, to: 'u' });
    expect(decide('u')).toMatchObject({ go: false });
  });
});

describe('a drain inventory', () => {
  const blob = (id: string, bytes = 1): DrainInventoryItem => ({ kind: 'blob', id, bytes });

  it('is unsafe while any object lacks a copy in another failure domain', () => {
    const domains: Record<string, Set<string>> = {
      a: new Set(['x', 'y']),
      b: new Set(['x']),
      c: new Set(['x', 'y', 'z']),
    };
    const items = [blob('a'), blob('b', 7), blob('c')];
    const result = checkInventoryCopies(items, ({ id }) => domains[id] ?? new Set(), 2);
    expect(result).toEqual({
      unsafe: [{ kind: 'blob', id: 'b', bytes: 7, reason: '1 of 2 copies were found' }],
      copiesLeast: 1,
    });
    expect(checkInventoryCopies([], () => new Set(), 2)).toEqual({ unsafe: [], copiesLeast: 2 });
  });

  it('must list accounts before blobs, sorted by id and without duplicates', () => {
    const account: DrainInventoryItem = { kind: 'account', id: '1', bytes: 0 };
    expect(findInventoryOrderError(undefined, [account, blob('a'), blob('b')])).toBeUndefined();
    expect(findInventoryOrderError(blob('a'), [blob('a')])).toMatch(/comes after/);
    expect(findInventoryOrderError(undefined, [blob('a'), account])).toMatch(/comes after/);
    expect(findInventoryOrderError(undefined, [blob('b'), blob('a')])).toMatch(/comes after/);
  });

  it('counts a copy of an account only if it has every segment up to the listed position', () => {
    expect(versionVectorCovers({ s1: 5, s2: 1 }, { s1: 5 })).toBe(true);
    expect(versionVectorCovers({ s1: 4 }, { s1: 5 })).toBe(false);
    expect(versionVectorCovers({}, { s1: 1 })).toBe(false);
    expect(versionVectorCovers({}, {})).toBe(true);
  });

  it('has the same lines regardless of the order of segments', () => {
    const item = (vector: Record<string, number>): DrainInventoryItem => ({
      kind: 'account',
      id: '1',
      bytes: 0,
      vector,
    });
    expect(toInventoryMerkleLeaf(item({ b: 2, a: 1 }))).toBe(toInventoryMerkleLeaf(item({ a: 1, b: 2 })));
    expect(toInventoryMerkleLeaf(item({ a: 1 }))).not.toBe(toInventoryMerkleLeaf(item({ a: 2 })));
  });
});
