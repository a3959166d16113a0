import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { type GossipLivenessView, KnownMemberNodes } from '../../../../node/peers/peer-book.js';
import type { PeerStatus } from '../../../../protocol/calls/register.js';
import { type Logger, silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { COORDINATOR_STORAGE_FAILURE_DOMAIN } from '../../../../protocol/trust/credential.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { advanceClockUntil, constantRandom } from '../../../fixtures/node/network/drain/fixture.js';
import { createPeerStatus, TestCredentialIssuer } from '../../../fixtures/node/peers/fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { scratchFolder } from '../../../support/processes.js';

const scratch = scratchFolder();
const started: KnownMemberNodes[] = [];
let count = 0;
let issuer: TestCredentialIssuer;
let me: NodeKey;
let others: NodeKey[];

beforeAll(async () => {
  issuer = await TestCredentialIssuer.create();
  me = await NodeKey.generate();
  others = await Promise.all([1, 2, 3].map(() => NodeKey.generate()));
});
afterEach(async () => {
  for (const book of started.splice(0)) await book.stop();
});
afterAll(() => scratch.remove());

const peer = (index: number) => (others[index] as NodeKey).peerId;

class FakeHost {
  readonly peerId = me.peerId;
  readonly connected = new Set<string>();
  readonly dialled: { peer: string; addresses: readonly string[] }[] = [];
  unreachable = new Set<string>();
  private listener: (event: { peer: string; connected: boolean }) => void = () => {};

  async connect(peer: string, addresses: readonly string[]): Promise<void> {
    this.dialled.push({ peer, addresses });
    if (this.unreachable.has(peer)) throw new Error('no way');
    this.turn(peer, true);
  }

  isConnected(peer: string): boolean {
    return this.connected.has(peer);
  }

  onPeer(listener: (event: { peer: string; connected: boolean }) => void): () => void {
    this.listener = listener;
    return () => {
      this.listener = () => {};
    };
  }

  turn(peer: string, connected: boolean): void {
    if (connected) this.connected.add(peer);
    else this.connected.delete(peer);
    this.listener({ peer, connected });
  }
}

async function open(options: { folder?: string; clock?: ManualClock; word?: GossipLivenessView } = {}) {
  const folder = options.folder ?? join(scratch.path, `p${count++}`);
  mkdirSync(folder, { recursive: true });
  const clock = options.clock ?? new ManualClock();
  const now = clock.now();
  const members = await issuer.list(
    issuer.credential(me, 'own', now),
    ...others.map((key, index) => issuer.credential(key, `institution ${index}`, now)),
  );
  const warnings: string[] = [];
  const log: Logger = { ...silentLogger, warn: (_data, message) => warnings.push(message) };
  const host = new FakeHost();
  const file = join(folder, 'peers.json');
  const { word } = options;
  const book = new KnownMemberNodes({
    host,
    members,
    file,
    clock,
    random: constantRandom,
    log,
    ...(word && { word: () => word }),
  });
  started.push(book);
  await book.start();
  return { book, host, file, folder, clock, members, warnings };
}

const inFile = (file: string) => (JSON.parse(readFileSync(file, 'utf8')) as { peers: PeerStatus[] }).peers;

describe('the peer book', () => {
  it('reconnects to peers after a restart without the coordinator', async () => {
    const first = await open();
    first.book.update([createPeerStatus(peer(0)), createPeerStatus(peer(1), { state: 'draining' })]);
    await first.book.stop();
    const { book, host, clock, warnings } = await open({ folder: first.folder });
    await advanceClockUntil(clock, () => host.connected.size === 2);
    expect(warnings).toEqual([]);
    const byPeer = new Map(book.list().map((holder) => [holder.peer, holder]));
    expect(byPeer.get(peer(0))).toMatchObject({ domain: 'institution 0', serving: true, freeBytes: 900 });
    expect(byPeer.get(peer(1))).toMatchObject({ serving: false });
    expect(byPeer.get(peer(2))).toMatchObject({ serving: false, connected: false });
    expect(byPeer.get(issuer.coordinator.peerId)).toMatchObject({
      domain: COORDINATOR_STORAGE_FAILURE_DOMAIN,
      kind: 'repository',
    });
    expect(byPeer.has(me.peerId)).toBe(false);
  });

  it('is saved as readable JSON with owner-only permissions, and is not rewritten for load changes', async () => {
    const { book, file } = await open();
    book.update([createPeerStatus(peer(0))]);
    expect(statSync(file).mode & 0o777).toBe(0o600);
    expect(readFileSync(file, 'utf8').split('\n').length).toBeGreaterThan(10);
    const before = statSync(file).ino;
    for (let i = 0; i < 20; i++) book.update([createPeerStatus(peer(0), { running: i, freeBytes: 900 - i })]);
    expect(statSync(file).ino).toBe(before);
    book.update([createPeerStatus(peer(0), { state: 'draining' })]);
    expect(inFile(file)[0]?.state).toBe('draining');
    // The latest free space of each peer is saved at shutdown.
    book.update([createPeerStatus(peer(0), { state: 'draining', freeBytes: 123 })]);
    await book.stop();
    expect(inFile(file)[0]?.freeBytes).toBe(123);
  });

  it('starts empty if its file is missing or damaged, warns of damage, and overwrites the file only on an update', async () => {
    const { folder, file } = await open();
    rmSync(file, { force: true });
    expect((await open({ folder })).warnings).toEqual([]);
    const damaged = [
      '{"peers": [',
      JSON.stringify({ peers: [{ ...createPeerStatus(peer(0)), state: 'cheerful' }] }),
      JSON.stringify({ peers: [{ ...createPeerStatus(peer(0)), addresses: ['x'.repeat(100_000)] }] }),
      '[]',
    ];
    for (const text of damaged) {
      writeFileSync(file, text);
      const { book, warnings } = await open({ folder });
      expect(warnings).toEqual(['the list of peers cannot be read; starting without it']);
      expect(book.statuses()).toEqual([]);
      await book.stop();
      expect(readFileSync(file, 'utf8')).toBe(text);
    }
    const { book } = await open({ folder });
    book.update([createPeerStatus(peer(0))]);
    expect(inFile(file)).toHaveLength(1);
  });

  it('recreates a deleted file, and continues if the file cannot be written', async () => {
    const { book, file, folder, warnings } = await open();
    book.update([createPeerStatus(peer(0))]);
    rmSync(file);
    book.update([createPeerStatus(peer(0)), createPeerStatus(peer(1))]);
    expect(inFile(file)).toHaveLength(2);
    rmSync(folder, { recursive: true });
    book.update([createPeerStatus(peer(2))]);
    expect(warnings).toEqual(['the list of peers could not be saved']);
    expect(book.statuses()).toHaveLength(3);
    expect(existsSync(file)).toBe(false);
  });

  it('does not dial itself, a revoked peer, or one that is not a member', async () => {
    const { book, host, clock, members } = await open();
    const nonMember = await NodeKey.generate();
    await members.merge([issuer.revocation(others[1] as NodeKey, clock.now())]);
    book.update([
      createPeerStatus(me.peerId),
      createPeerStatus(peer(0)),
      createPeerStatus(peer(1)),
      createPeerStatus(nonMember.peerId),
    ]);
    await advanceClockUntil(clock, () => host.connected.size === 1);
    clock.advance(60_000);
    await advanceClockUntil(clock, () => true);
    expect(new Set(host.dialled.map((dial) => dial.peer))).toEqual(new Set([peer(0)]));
    expect(book.list().some((holder) => holder.peer === nonMember.peerId || holder.peer === peer(1))).toBe(false);
  });

  it("redials with backoff, and immediately when a peer's address changes", async () => {
    const { book, host, clock } = await open();
    host.unreachable.add(peer(0));
    book.update([createPeerStatus(peer(0))]);
    for (let i = 0; i < 240; i++) {
      clock.advance(500);
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(host.dialled.length).toBeGreaterThan(5);
    expect(host.dialled.length).toBeLessThan(25);
    host.unreachable.clear();
    const attempts = host.dialled.length;
    book.update([createPeerStatus(peer(0), { addresses: ['/ip4/127.0.0.1/tcp/5001'] })]);
    await advanceClockUntil(clock, () => host.connected.size === 1, 1);
    expect(host.dialled.slice(attempts)).toEqual([
      { peer: peer(0), addresses: ['/ip4/127.0.0.1/tcp/5001', '/p2p-circuit'] },
    ]);
  });

  it('saves the address that a peer has announced while the coordinator is down', async () => {
    const first = await open();
    first.book.update([createPeerStatus(peer(0), { boot: 1 })]);
    await first.book.stop();
    const addresses = ['/ip4/127.0.0.1/tcp/5009'];
    const news = { liveness: 'alive', announcement: { boot: 2, state: 'serving', addresses } };
    const word = { get: () => news as never, onChange: () => () => {}, counts: () => true };
    await (await open({ folder: first.folder, word })).book.stop();
    expect(inFile(first.file)).toMatchObject([{ addresses }]);
  });

  it('connects again after a connection was lost', async () => {
    const { book, host, clock } = await open();
    book.update([createPeerStatus(peer(0))]);
    await advanceClockUntil(clock, () => host.connected.size === 1);
    host.turn(peer(0), false);
    await advanceClockUntil(clock, () => host.connected.size === 1);
    expect(host.dialled).toHaveLength(2);
  });
});
