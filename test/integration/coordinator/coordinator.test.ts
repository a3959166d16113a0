import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { formatPeerTable } from '../../../bin/coordinator-commands/peer-table.js';
import { accountDirectoryCalls } from '../../../protocol/calls/directory.js';
import { nodeDrainCalls } from '../../../protocol/calls/handover.js';
import { fetchMemberListCall } from '../../../protocol/calls/members.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { checkLease } from '../../../protocol/trust/lease.js';
import { callPeer } from '../../../protocol/wire/rpc.js';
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

describe('a coordinator on loopback', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let coordinator: TestCoordinator;
  const stops: (() => Promise<void>)[] = [];

  beforeEach(async () => {
    folder = await temporaryFolder();
    coordinator = await startCoordinator(folder.path);
  });

  afterEach(async () => {
    for (const stop of stops.splice(0).reverse()) await stop();
    await coordinator.stop();
    await folder.remove();
  });

  const join = async (name: string): Promise<TestPeer> => {
    const peer = await joinPeer(coordinator, { name });
    stops.push(() => peer.host.stop());
    return peer;
  };
  const serve = async (peer: TestPeer, change: Parameters<typeof serveAsNode>[1] = {}) => {
    const node = await serveAsNode(peer, change);
    stops.push(() => node.stop());
    return node;
  };
  const row = (peer: TestPeer) => coordinator.peers().peers.find(({ peerId }) => peerId === peer.key.peerId);

  it('admits a node with an invitation, lists it, and sees it serve', async () => {
    const peer = await join('Uppsala');
    expect(peer.joined.nodeNumber).toBe(1);
    expect(peer.joined.networkKey).toMatch(/^[0-9a-f]{64}$/);
    expect(row(peer)?.state).toBe('joined');
    const node = await serve(peer);
    expect(node.welcome.repository).toBe(coordinator.key.peerId);
    await eventually(() => row(peer)?.state === 'serving' && row(peer)?.presence === 'alive');
  });

  it('accepts an invitation once, and returns the same credential if the same node repeats it', async () => {
    const { line } = await coordinator.invite({ name: 'Freiburg' });
    const key = await NodeKey.generate();
    const first = await presentInvitation(key, line);
    const again = await presentInvitation(key, line);
    expect(again.credential).toBe(first.credential);
    await expect(presentInvitation(await NodeKey.generate(), line)).rejects.toSatisfy((error) =>
      isDomainError(error, 'join/used-invitation'),
    );
  });

  it('rejects a non-member at the address for members', async () => {
    const revoked = await join('Melbourne');
    await coordinator.revoke('Melbourne', 'test', true);
    await expect(
      revoked.host
        .disconnect(coordinator.key.peerId)
        .then(() => revoked.host.connect(coordinator.key.peerId, revoked.joined.addresses, AbortSignal.timeout(5000))),
    ).rejects.toThrow();
  });

  it('rejects a reused boot number, and a clone while the original is running', async () => {
    const peer = await join('Uppsala');
    await serve(peer, { boot: 5 });
    const old = await openRegistration(peer, { boot: 5, bootNonce: 'ef'.repeat(8) });
    expect(old.first).toMatchObject({ kind: 'refused', code: 'register/old-boot' });
    const clone = await openRegistration(peer, { boot: 6, bootNonce: 'ef'.repeat(8) });
    expect(clone.first).toMatchObject({ kind: 'refused', code: 'register/second-boot' });
  });

  it('rejects a node whose clock is skewed', async () => {
    const peer = await join('Uppsala');
    const { first } = await openRegistration(peer, { time: 1_000_000 });
    expect(first).toMatchObject({ kind: 'refused', code: 'register/clock-skew' });
  });

  it('marks a stopped node as unroutable, and as alive again when it returns', async () => {
    const { line } = await coordinator.invite({ name: 'Uppsala' });
    const peer = await joinPeer(coordinator, { name: 'Uppsala', line });
    stops.push(() => peer.host.stop());
    await serve(peer);
    await eventually(() => row(peer)?.presence === 'alive');
    await peer.host.stop();
    await eventually(() => row(peer)?.presence === 'unroutable');
    const back = await joinPeer(coordinator, { name: 'Uppsala', line, key: peer.key });
    stops.push(() => back.host.stop());
    await serve(back, { boot: 2, bootNonce: 'ef'.repeat(8) });
    await eventually(() => row(peer)?.presence === 'alive' && row(peer)?.state === 'serving');
  });

  it('broadcasts state changes of nodes, but not changes of their job counts', async () => {
    const [uppsala, freiburg] = [await join('Uppsala'), await join('Freiburg')];
    const [node, other] = [await serve(uppsala), await serve(freiburg)];
    const messages = () => other.received as { kind: string; peers?: { peerId: string; state: string }[] }[];
    const updates = () =>
      messages().flatMap(({ peers }) => (peers ?? []).filter((one) => one.peerId === uppsala.key.peerId));
    const beats = () => messages().filter(({ kind }) => kind === 'beat').length;
    await eventually(() => updates().at(-1)?.state === 'serving');
    const [before, since] = [updates().length, beats()];
    for (let queued = 1; queued <= 5; queued++) await node.beat({ queued });
    await eventually(() => row(uppsala)?.queued === 5);
    await eventually(() => beats() > since + 1);
    expect(updates()).toHaveLength(before);
    await node.beat({ state: 'draining' });
    await eventually(() => updates().at(-1)?.state === 'draining');
  });

  it('disconnects a silent node, so that requests on a broken connection fail over', async () => {
    await coordinator.stop();
    coordinator = await startCoordinator(folder.path, { 'liveness.silentMs': 200, 'liveness.deadMs': 300 });
    const { channel } = await openRegistration(await join('Uppsala'));
    await eventually(() => channel.closed);
  });

  it('notifies and disconnects a revoked node, and notifies the other nodes', async () => {
    const [uppsala, freiburg] = [await join('Uppsala'), await join('Freiburg')];
    const [node, other] = [await serve(uppsala), await serve(freiburg)];
    await coordinator.revoke(uppsala.key.peerId, 'it was stolen', true);
    await eventually(() => node.channel.closed);
    expect(node.received).toContainEqual(expect.objectContaining({ kind: 'refused', code: 'register/revoked' }));
    await eventually(() => !uppsala.host.isConnected(coordinator.key.peerId));
    await eventually(() => other.received.some((message) => (message as { kind: string }).kind === 'members'));
    expect(row(uppsala)?.state).toBe('revoked');
  });

  it('enforces unique names across nodes, issues leases only to the home node, and persists both', async () => {
    const [uppsala, freiburg] = [await join('Uppsala'), await join('Freiburg')];
    const at = (peer: TestPeer) => [peer.host, peer.joined.coordinator] as const;
    const claimed = await callPeer(...at(uppsala), accountDirectoryCalls.claim, createClaim(1));
    expect(checkLease(claimed.lease, { coordinator: coordinator.key.peerId })).toMatchObject({
      account: createClaim(1).account,
      node: uppsala.key.peerId,
      epoch: claimed.account.epoch,
    });
    await expect(
      callPeer(...at(freiburg), accountDirectoryCalls.claim, { ...createClaim(2), email: 'USER1@example.org' }),
    ).rejects.toMatchObject({ code: 'directory/email-taken' });
    const seen = await callPeer(...at(freiburg), accountDirectoryCalls.find, { login: 'User1' });
    expect(seen.account).toMatchObject({ home: uppsala.key.peerId, passwordHash: '' });
    const change = { account: createClaim(1).account, change: { username: 'other' } };
    await expect(callPeer(...at(freiburg), accountDirectoryCalls.update, change)).rejects.toMatchObject({
      code: 'directory/not-home',
    });
    const mine = await callPeer(...at(uppsala), accountDirectoryCalls.leases, {});
    expect(mine.leases.map(({ account }) => account)).toEqual([createClaim(1).account]);
    expect((await callPeer(...at(freiburg), accountDirectoryCalls.leases, {})).leases).toEqual([]);

    await coordinator.stop();
    coordinator = await startCoordinator(folder.path);
    const addresses = coordinator.addresses().network;
    await uppsala.host.connect(coordinator.key.peerId, addresses, AbortSignal.timeout(HANG_MS));
    const after = await callPeer(...at(uppsala), accountDirectoryCalls.byId, { account: createClaim(1).account });
    expect(after.account).toMatchObject({ epoch: claimed.account.epoch, email: 'user1@example.org' });
    const next = await callPeer(...at(uppsala), accountDirectoryCalls.claim, createClaim(3));
    expect(next.account.epoch).toBeGreaterThan(claimed.account.epoch);
  });

  it('reports a command that a node failed to run, resends it, and clears the problem on success', async () => {
    const [uppsala, freiburg] = [await join('Uppsala'), await join('Freiburg')];
    const [drainingNode] = [await serve(uppsala), await serve(freiburg)];
    await eventually(() => row(freiburg)?.state === 'serving');
    const connection = [uppsala.host, coordinator.key.peerId] as const;
    await callPeer(...connection, accountDirectoryCalls.claim, createClaim(1));
    await callPeer(...connection, nodeDrainCalls.announce, { acceptCopies: 1 });
    await callPeer(...connection, nodeDrainCalls.rehome, { account: createClaim(1).account });
    type CommandMessage = { kind: string; id: number; do: { what: string } };
    const seals = () =>
      (drainingNode.received as CommandMessage[]).filter(
        ({ kind, do: what }) => kind === 'command' && what.what === 'seal',
      );
    await eventually(() => seals().length === 1);
    await drainingNode.channel.send({ kind: 'done', command: seals()[0]?.id as number, code: 'store/full' });
    const problem = await eventually(() => row(uppsala)?.problem ?? undefined);
    expect(problem).toContain(`release the account ${createClaim(1).account} (store/full`);
    expect(coordinator.status()).toMatchObject({ problems: [{ name: 'Uppsala', problem }] });
    // These endpoints are public, so they must not reveal the account id.
    for (const path of ['/api/network/peers.json', '/api/network/status']) {
      const text = await (await fetch(`${coordinator.addresses().http}${path}`)).text();
      expect(text, path).toContain('failed to release an account (store/full');
      expect(text, path).not.toContain(createClaim(1).account);
    }
    expect(formatPeerTable(coordinator.peers()).join('\n')).toContain('Problem at Uppsala: it failed to release');
    await eventually(() => seals().length === 2);
    await drainingNode.channel.send({ kind: 'done', command: seals()[1]?.id as number });
    await eventually(() => row(uppsala)?.problem === null);
  });

  it('sends the member list only to a peer that has a different version', async () => {
    const [uppsala] = [await join('Uppsala'), await join('Freiburg')];
    const none = { digest: '0'.repeat(64), members: 0, revocation: 0 };
    const got = await callPeer(uppsala.host, uppsala.joined.coordinator, fetchMemberListCall, { version: none });
    expect(got.tokens).toHaveLength(2);
    const same = await callPeer(uppsala.host, uppsala.joined.coordinator, fetchMemberListCall, {
      version: got.version,
    });
    expect(same.tokens).toEqual([]);
  });
});
