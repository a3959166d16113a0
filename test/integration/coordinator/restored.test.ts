/** Tests the recovery of a coordinator or node that was restored from a backup. */
import { cp, rm } from 'node:fs/promises';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { formatPeerTable } from '../../../bin/coordinator-commands/peer-table.js';
import { hasLostCoordinatorState } from '../../../coordinator/directory/terms.js';
import { checkBlobDeletionCall } from '../../../protocol/calls/deletion.js';
import { accountDirectoryCalls } from '../../../protocol/calls/directory.js';
import { ownNodeRevocationStatusCall } from '../../../protocol/calls/join.js';
import { fetchMemberListCall, MEMBER_NODE_LIST_PAGE_CHARS_MAX } from '../../../protocol/calls/members.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { createLibp2pHost } from '../../../protocol/runtime/p2p/libp2p-host.js';
import { allowAllPeersGate } from '../../../protocol/trust/gater.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { checkLease } from '../../../protocol/trust/lease.js';
import { callPeer, defineRpcHandler, serveCalls } from '../../../protocol/wire/rpc.js';
import {
  eventually,
  joinPeer,
  openRegistration,
  presentInvitation,
  serveAsNode,
  startCoordinator,
  type TestCoordinator,
  type TestPeer,
  temporaryFolder,
} from '../../fixtures/coordinator/support.js';
import { HANG_MS } from '../../support/deadlines.js';

const HASH = '$argon2id$v=19$m=8,t=1,p=1$c29tZXNhbHRzb21lc2FsdA$RdescudvJCsgt3ub+b4dWRWJTmaaJObG';
const createClaim = (n: number) => ({
  account: n.toString(16).padStart(16, '0'),
  email: `user${n}@example.org`,
  username: `user${n}`,
  passwordHash: HASH,
});

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let coordinator: TestCoordinator;
const stops: (() => Promise<unknown>)[] = [];

beforeEach(async () => {
  folder = await temporaryFolder();
  coordinator = await startCoordinator(folder.path);
});

afterEach(async () => {
  for (const stop of stops.splice(0).reverse()) await stop();
  await coordinator.stop();
  await folder.remove();
  await rm(`${folder.path}.backup`, { recursive: true, force: true });
});

const join = async (name: string): Promise<TestPeer> => {
  const peer = await joinPeer(coordinator, { name });
  stops.push(() => peer.host.stop());
  return peer;
};
const row = ({ key }: TestPeer) => coordinator.peers().peers.find(({ peerId }) => peerId === key.peerId);
const at = (peer: TestPeer) => [peer.host, coordinator.key.peerId] as const;

/** Makes the peer fetch the current member list and serve it to others, as a real node does. */
async function serveMemberList(peer: TestPeer): Promise<void> {
  const version = { digest: '0'.repeat(64), members: 0, revocation: 0 };
  const { tokens } = await callPeer(...at(peer), fetchMemberListCall, { version });
  await serveCalls({ host: peer.host, clock: systemClock, log: silentLogger }, 'members', [
    defineRpcHandler(fetchMemberListCall, async () => ({
      version,
      tokens: tokens.slice(0, MEMBER_NODE_LIST_PAGE_CHARS_MAX),
    })),
  ]);
}

/** Restores the coordinator from the backup, and reconnects the peers at its new addresses. */
async function restore(...peers: TestPeer[]): Promise<void> {
  await coordinator.stop();
  await rm(folder.path, { recursive: true });
  await cp(`${folder.path}.backup`, folder.path, { recursive: true });
  coordinator = await startCoordinator(folder.path);
  const { network } = coordinator.addresses();
  for (const { host } of peers) await host.connect(coordinator.key.peerId, network, AbortSignal.timeout(HANG_MS));
}

it('a restored coordinator recovers its lost state from one member, and reuses no epoch or node number', async () => {
  const [uppsala, freiburg] = [await join('Uppsala'), await join('Freiburg')];
  const before = await callPeer(...at(uppsala), accountDirectoryCalls.claim, createClaim(1));
  await coordinator.stop();
  await cp(folder.path, `${folder.path}.backup`, { recursive: true });
  coordinator = await startCoordinator(folder.path);
  const { network } = coordinator.addresses();
  for (const { host } of [uppsala, freiburg]) {
    await host.connect(coordinator.key.peerId, network, AbortSignal.timeout(HANG_MS));
  }

  // The following changes are not in the backup.
  const late = await join('Melbourne');
  const since = await callPeer(...at(uppsala), accountDirectoryCalls.claim, createClaim(2));
  await coordinator.revoke('Freiburg', 'stolen', true);
  await serveMemberList(uppsala);
  const first = await serveAsNode(uppsala, { mark: 0, starts: [] });
  const { witness, repositoryStore } = first.welcome;
  await first.stop();

  await restore(uppsala, freiburg);
  const open = (await coordinator.invite({ name: 'Oslo' })).line;
  expect(coordinator.peers().notice).toBeNull();
  const hello = { boot: 2, bootNonce: 'ef'.repeat(8), witness, mark: 0, starts: [{ nonce: 'ab'.repeat(8), mark: 0 }] };
  const node = await serveAsNode(uppsala, hello);
  stops.push(() => node.stop());

  expect(node.welcome.term).toBe(2);
  expect(node.welcome.repositoryStore).not.toBe(repositoryStore);
  expect(row(freiburg)?.state).toBe('revoked');
  expect(row(late)?.name).toBe('Melbourne');
  await eventually(() => !freiburg.host.isConnected(coordinator.key.peerId));
  // Melbourne is known only from the member list, and may have accounts that still refer to the blob.
  const question = { graceMs: 0, blobs: [{ blob: 'old', keptAt: 0 }] };
  expect((await callPeer(...at(uppsala), checkBlobDeletionCall, question)).late).toEqual(['Melbourne', 'Uppsala']);
  const { notice } = coordinator.peers();
  expect(notice).toMatch(/restored from a backup \(detected from Uppsala\).* 1 open invitation was withdrawn/);
  expect(formatPeerTable(coordinator.peers()).join('\n')).toContain(notice);
  expect(coordinator.status()).toMatchObject({ notice });
  await expect(presentInvitation(await NodeKey.generate(), open)).rejects.toMatchObject({
    code: 'join/unknown-invitation',
  });

  // An account missing from the backup is restored under its old lease; a new account gets a higher epoch.
  const { account } = await callPeer(...at(uppsala), accountDirectoryCalls.restore, {
    ...createClaim(2),
    lease: since.lease,
  });
  expect(account).toMatchObject({ home: uppsala.key.peerId, epoch: since.account.epoch });
  const next = await callPeer(...at(uppsala), accountDirectoryCalls.claim, createClaim(3));
  expect(next.account.epoch).toBeGreaterThan(2 ** 33);
  const newcomer = await join('Oslo');
  expect(newcomer.joined.nodeNumber).toBeGreaterThan(1000);
  // A former home node reports a move that the restored directory does not have.
  const moved = { account: before.account.account, epoch: since.account.epoch + 1, home: late.key.peerId };
  await callPeer(...at(uppsala), accountDirectoryCalls.wentOn, moved);
  expect(
    (await callPeer(...at(uppsala), accountDirectoryCalls.byId, { account: moved.account })).account,
  ).toMatchObject(moved);
});

it('a member that joined after the backup is readmitted when it presents its credential in the lobby', async () => {
  await coordinator.stop();
  await cp(folder.path, `${folder.path}.backup`, { recursive: true });
  coordinator = await startCoordinator(folder.path);
  const late = await join('Melbourne');
  await restore();
  const { network, lobby } = coordinator.addresses();
  const { peerId } = coordinator.key;
  await expect(late.host.connect(peerId, network, AbortSignal.timeout(5000))).rejects.toThrow();
  const deps = { key: late.key, gate: allowAllPeersGate, check: undefined, log: silentLogger, clock: systemClock };
  const lobbyClient = await createLibp2pHost(deps, {
    listen: [],
    announce: [],
    keptPorts: undefined,
    gossip: false,
    dht: false,
  });
  await lobbyClient.start();
  stops.push(() => lobbyClient.stop());
  await lobbyClient.connect(peerId, lobby, AbortSignal.timeout(HANG_MS));
  const { credential } = late.joined;
  expect(await callPeer(lobbyClient, peerId, ownNodeRevocationStatusCall, { network: 'testnet', credential })).toEqual({
    revocation: null,
  });
  await late.host.connect(peerId, network, AbortSignal.timeout(HANG_MS));
  expect(row(late)?.name).toBe('Melbourne');
});

it('a restore is detected, but not on an ordinary restart or from evidence of an earlier term', () => {
  const evidence = { network: 'n', term: 2, nonce: 'b', mark: 5, nodeNumber: 7 };
  const starts = [
    { nonce: 'a', mark: 9 },
    { nonce: 'b', mark: 6 },
    { nonce: 'c', mark: 0 },
  ];
  expect(hasLostCoordinatorState(evidence, { term: 2, starts })).toBe(false);
  expect(hasLostCoordinatorState({ ...evidence, mark: 7 }, { term: 2, starts })).toBe(true);
  expect(hasLostCoordinatorState({ ...evidence, nonce: 'd' }, { term: 2, starts })).toBe(true);
  expect(hasLostCoordinatorState({ ...evidence, nonce: 'd' }, { term: 3, starts })).toBe(false);
  expect(hasLostCoordinatorState(evidence, { term: 1, starts })).toBe(true);
});

it('a restored node is rejected at every start until it uses a new store id, and then regains its accounts', async () => {
  const peer = await join('Uppsala');
  const { account, lease } = await callPeer(...at(peer), accountDirectoryCalls.claim, createClaim(1));
  const original = await serveAsNode(peer, { boot: 7, mark: 3, starts: [] });
  await original.stop();
  const old = { mark: 0, starts: [{ nonce: 'ab'.repeat(8), mark: 2 }] };
  for (const boot of [8, 9, 10]) {
    const { first } = await openRegistration(peer, { ...old, boot, bootNonce: `${boot}`.padStart(16, '0') });
    expect(first).toMatchObject({ kind: 'refused', code: 'register/restored' });
  }
  const resetHello = { ...old, boot: 50_000_000, bootNonce: 'ef'.repeat(8), storeId: '11'.repeat(16) };
  const node = await serveAsNode(peer, resetHello);
  stops.push(() => node.stop());
  const { leases } = await callPeer(...at(peer), accountDirectoryCalls.leases, {});
  expect(leases.map((one) => one.account)).toEqual([account.account]);
  const given = checkLease(leases[0]?.lease ?? '', { coordinator: coordinator.key.peerId });
  expect(given.epoch).toBeGreaterThan(checkLease(lease, { coordinator: coordinator.key.peerId }).epoch);
});
