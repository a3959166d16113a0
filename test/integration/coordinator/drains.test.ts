import { chmod, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { formatPeerTable } from '../../../bin/coordinator-commands/peer-table.js';
import { verifyReceipt } from '../../../coordinator/drains/receipts.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { openBlobStore } from '../../../protocol/blobs/blob-store.js';
import { computeMerkleRoot } from '../../../protocol/blobs/inventory.js';
import { pushBlobs } from '../../../protocol/blobs/push.js';
import { serveBlobs } from '../../../protocol/blobs/serve.js';
import { accountDirectoryCalls } from '../../../protocol/calls/directory.js';
import { type DrainInventoryItem, nodeDrainCalls, toInventoryMerkleLeaf } from '../../../protocol/calls/handover.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { callPeer } from '../../../protocol/wire/rpc.js';
import {
  eventually,
  joinPeer,
  MemoryStore,
  serveAsNode,
  startCoordinator,
  type TestCoordinator,
  type TestPeer,
  temporaryFolder,
} from '../../fixtures/coordinator/support.js';
import { OPEN_BLOB_ACCESS } from '../../support/open-guards.js';

const HASH = '$argon2id$v=19$m=8,t=1,p=1$c29tZXNhbHRzb21lc2FsdA$RdescudvJCsgt3ub+b4dWRWJTmaaJObG';
const ACCOUNT = '00000000000000c1';
const allowAll = OPEN_BLOB_ACCESS;

interface Node {
  peer: TestPeer;
  line: Awaited<ReturnType<typeof serveAsNode>>;
  blobs: BlobStore;
  folder: string;
}

describe('drain verification at the coordinator', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let coordinator: TestCoordinator;
  const stops: (() => Promise<void>)[] = [];

  const addNode = async (name: string): Promise<Node> => {
    const peer = await joinPeer(coordinator, { name });
    const path = join(folder.path, name);
    const deps = { store: new MemoryStore(), clock: systemClock, log: silentLogger, random: systemRandom };
    const blobs = await openBlobStore(deps, { folder: path, capacityBytes: null, minFreeBytes: 0 });
    await serveBlobs(
      { host: peer.host, blobs, access: allowAll, clock: systemClock, log: silentLogger },
      { storeId: 'ab'.repeat(16) },
    );
    const line = await serveAsNode(peer);
    await eventually(() =>
      coordinator.peers().peers.some((row) => row.name === name && row.presence === 'alive' && row.state === 'serving'),
    );
    stops.push(async () => {
      await line.stop();
      await peer.host.stop();
      await blobs.stop?.();
    });
    return { peer, line, blobs, folder: path };
  };

  const put = async (node: Node, text: string) => (await node.blobs.put(pieces(text))).blob;
  async function* pieces(text: string) {
    yield Buffer.from(text);
  }
  const copy = async (node: Node, ids: string[]) => {
    const deps = { host: node.peer.host, blobs: node.blobs, clock: systemClock, log: silentLogger };
    const outcomes: boolean[] = [];
    await pushBlobs(deps, { peer: coordinator.key.peerId, ids, onOutcome: ({ held }) => outcomes.push(held) });
    expect(outcomes).toEqual(ids.map(() => true));
  };
  const connection = (node: Node) => [node.peer.host, coordinator.key.peerId] as const;
  const buildInventory = async (node: Node): Promise<DrainInventoryItem[]> => {
    const items: DrainInventoryItem[] = [{ kind: 'account', id: ACCOUNT, bytes: 0, vector: {} }];
    for await (const { blob, size } of node.blobs.list()) items.push({ kind: 'blob', id: blob, bytes: size });
    return items;
  };
  const rootOf = (items: DrainInventoryItem[]) =>
    Buffer.from(computeMerkleRoot(items.map(toInventoryMerkleLeaf))).toString('hex');
  const send = async (node: Node, items: DrainInventoryItem[]) => {
    await callPeer(...connection(node), nodeDrainCalls.inventory, { page: 0, items: items.slice(0, 1), last: false });
    await callPeer(...connection(node), nodeDrainCalls.inventory, { page: 1, items: items.slice(1), last: true });
    return runComparison(node, items);
  };
  let round = 0;
  /** Runs a new comparison round to completion, and requests the receipt if no copies are missing. */
  const runComparison = async (node: Node, items: DrainInventoryItem[]) => {
    const root = rootOf(items);
    round += 1;
    const { missing } = await eventually(async () => {
      const response = await callPeer(...connection(node), nodeDrainCalls.compare, { root, round });
      return response.state === 'comparing' ? undefined : response;
    });
    if (missing.objects > 0) return { receipt: null, unsafe: missing };
    return { ...(await callPeer(...connection(node), nodeDrainCalls.receipt, { root })), unsafe: missing };
  };

  beforeEach(async () => {
    folder = await temporaryFolder();
    coordinator = await startCoordinator(join(folder.path, 'coordinator'));
  });

  afterEach(async () => {
    for (const stop of stops.splice(0).reverse()) await stop();
    await coordinator.stop();
    await folder.remove();
  });

  it('rejects a drain while too few other institutions serve, unless the operator accepts fewer copies', async () => {
    const drainingNode = await addNode('Uppsala');
    await expect(callPeer(...connection(drainingNode), nodeDrainCalls.announce, {})).rejects.toMatchObject({
      code: 'handover/too-few-domains',
      data: { domains: 1, copies: 2 },
    });
    const accepted = await callPeer(...connection(drainingNode), nodeDrainCalls.announce, { acceptCopies: 1 });
    expect(accepted).toEqual({ copies: 1, domains: 1, accounts: 0 });
  });

  it('leaves accounts on a node that has just announced an absence, and assigns it no new ones', async () => {
    const [drainingNode] = [await addNode('Uppsala'), await addNode('Freiburg')];
    const claim = { account: ACCOUNT, email: 'a@example.org', username: 'a', passwordHash: HASH };
    await callPeer(...connection(drainingNode), accountDirectoryCalls.claim, claim);
    await callPeer(...connection(drainingNode), nodeDrainCalls.away, { forMs: 60_000 });
    const located = await callPeer(...connection(drainingNode), accountDirectoryCalls.locate, { account: ACCOUNT });
    expect(located).toMatchObject({ home: drainingNode.peer.key.peerId, serves: true });
    await expect(coordinator.rehome({ login: 'a' }, 'Uppsala')).rejects.toThrow(/has announced a temporary absence/);
  });

  it('issues a verifiable receipt only when every object has enough copies', async () => {
    const [drainingNode, other] = [await addNode('Uppsala'), await addNode('Freiburg')];
    await callPeer(...connection(drainingNode), accountDirectoryCalls.claim, {
      account: ACCOUNT,
      email: 'a@example.org',
      username: 'a',
      passwordHash: HASH,
    });
    const ids = [await put(drainingNode, 'one'), await put(drainingNode, 'two'), await put(drainingNode, '')];
    for (const text of ['one', 'two', '']) await put(other, text);
    await copy(drainingNode, ids.slice(0, 1));

    await expect(
      callPeer(...connection(drainingNode), nodeDrainCalls.rehome, { account: ACCOUNT }),
    ).rejects.toMatchObject({
      code: 'handover/not-draining',
    });
    expect(await callPeer(...connection(drainingNode), nodeDrainCalls.announce, {})).toEqual({
      copies: 2,
      domains: 2,
      accounts: 1,
    });
    expect(coordinator.peers().peers[0]?.state).toBe('draining');
    const items = await buildInventory(drainingNode);
    await expect(send(drainingNode, items)).rejects.toMatchObject({ code: 'handover/accounts-left' });
    const moved = await callPeer(...connection(drainingNode), nodeDrainCalls.rehome, { account: ACCOUNT });
    expect(moved).toMatchObject({ home: other.peer.key.peerId, name: 'Freiburg' });
    expect(await callPeer(...connection(drainingNode), nodeDrainCalls.rehome, { account: ACCOUNT })).toMatchObject({
      epoch: moved.epoch,
    });
    await eventually(() => JSON.stringify(drainingNode.line.received).includes('"seal"'));
    await eventually(() => JSON.stringify(other.line.received).includes('"adopt"'));

    // Freiburg's log is not served in this test, so the account has its one copy at the repository.
    await callPeer(...connection(drainingNode), nodeDrainCalls.announce, { acceptCopies: 1 });
    await callPeer(...connection(drainingNode), nodeDrainCalls.announce, {});
    const lacking = await send(drainingNode, items);
    expect(lacking.receipt).toBeNull();
    expect(lacking.unsafe.objects).toBe(3);
    expect(lacking.unsafe.first.map(({ reason }) => reason)).toEqual(Array(3).fill('1 of 2 copies were found'));
    expect(coordinator.peers().peers[0]?.state).toBe('draining');

    await copy(drainingNode, ids);
    await callPeer(...connection(drainingNode), nodeDrainCalls.announce, { acceptCopies: 1 });
    const done = await send(drainingNode, items);
    expect(done.unsafe.objects).toBe(0);
    const text = done.receipt as string;
    expect(verifyReceipt(`${text}\n`, coordinator.key.peerId).receipt).toMatchObject({
      name: 'Uppsala',
      accounts: 1,
      blobs: 3,
      bytes: 6,
      copiesAsked: 1,
      root: rootOf(items),
    });
    expect(coordinator.peers().peers[0]?.state).toBe('drained');
    // A repeated request, as after a lost response, returns the same receipt.
    expect((await callPeer(...connection(drainingNode), nodeDrainCalls.receipt, { root: rootOf(items) })).receipt).toBe(
      text,
    );
    for (const at of [0, text.indexOf('.') + 5, text.length - 3]) {
      const flipped = text.slice(0, at) + (text[at] === 'A' ? 'B' : 'A') + text.slice(at + 1);
      expect(() => verifyReceipt(flipped)).toThrow(expect.objectContaining({ code: 'handover/receipt-invalid' }));
    }
    expect(() => verifyReceipt(text, drainingNode.peer.key.peerId)).toThrow('another coordinator');

    await coordinator.stop();
    coordinator = await startCoordinator(join(folder.path, 'coordinator'));
    expect(coordinator.peers().peers[0]).toMatchObject({ state: 'drained', presence: 'left', receipt: '1' });
    const table = formatPeerTable(coordinator.peers());
    expect(table[0]).toContain('1 node and 1 that left');
    expect(table.find((line) => line.startsWith('Uppsala'))).toMatch(/drained \(receipt 1\), left/);
    const listing = { ...coordinator.peers(), peers: [], leftBefore: 2 };
    expect(formatPeerTable(listing).at(-1)).toBe(
      '2 nodes left over a month ago. To list all nodes: galaxy-coordinator peers --all',
    );
  });

  it('requires a new announcement and comparison before issuing a receipt for a different inventory', async () => {
    const drainingNode = await addNode('Uppsala');
    const ids = [await put(drainingNode, 'one')];
    await copy(drainingNode, ids);
    await callPeer(...connection(drainingNode), nodeDrainCalls.announce, { acceptCopies: 1 });
    const blobs = async () => (await buildInventory(drainingNode)).filter(({ kind }) => kind === 'blob');
    const whole = async () => {
      const items = await blobs();
      await callPeer(...connection(drainingNode), nodeDrainCalls.inventory, { page: 0, items, last: true });
      return runComparison(drainingNode, items);
    };
    const first = await whole();
    expect(first.receipt).not.toBeNull();
    const more = await put(drainingNode, 'two');
    const root = rootOf(await blobs());
    const notDraining = { code: 'handover/not-draining' };
    await expect(callPeer(...connection(drainingNode), nodeDrainCalls.receipt, { root })).rejects.toMatchObject(
      notDraining,
    );
    expect(coordinator.peers().peers[0]?.state).toBe('draining');
    await callPeer(...connection(drainingNode), nodeDrainCalls.announce, { acceptCopies: 1 });
    expect((await whole()).unsafe.first).toMatchObject([{ kind: 'blob', id: more }]);
    await copy(drainingNode, [more]);
    const second = await whole();
    expect(verifyReceipt(second.receipt as string).receipt.root).toBe(root);
  });

  it('does not count a holder whose copy of a blob is corrupt', async () => {
    const [drainingNode, other] = [await addNode('Uppsala'), await addNode('Freiburg')];
    const id = await put(drainingNode, 'some bytes');
    await put(other, 'some bytes');
    await copy(drainingNode, [id]);
    const path = other.blobs.path(id);
    await chmod(path, 0o644);
    await writeFile(path, 'rotten byt');
    await callPeer(...connection(drainingNode), nodeDrainCalls.announce, {});
    const items = (await buildInventory(drainingNode)).filter(({ kind }) => kind === 'blob');
    await callPeer(...connection(drainingNode), nodeDrainCalls.inventory, { page: 0, items, last: true });
    const result = await runComparison(drainingNode, items);
    expect(result).toMatchObject({ receipt: null, unsafe: { objects: 1, bytes: 10, first: [{ kind: 'blob', id }] } });
  });

  it('rejects an inventory that has a gap, is out of order, or does not match its root', async () => {
    const drainingNode = await addNode('Uppsala');
    await callPeer(...connection(drainingNode), nodeDrainCalls.announce, { acceptCopies: 1 });
    const [a, b] = [await put(drainingNode, 'a'), await put(drainingNode, 'b')].sort() as [string, string];
    const item = (id: string): DrainInventoryItem => ({ kind: 'blob', id, bytes: 1 });
    const page = (number: number, items: DrainInventoryItem[], last = false) =>
      callPeer(...connection(drainingNode), nodeDrainCalls.inventory, { page: number, items, last });
    const outOfOrder = { code: 'handover/inventory-order' };
    await expect(page(1, [item(a)])).rejects.toMatchObject(outOfOrder);
    await expect(page(0, [item(b), item(a)])).rejects.toMatchObject(outOfOrder);
    await page(0, [item(b)]);
    await expect(page(1, [item(a)])).rejects.toMatchObject(outOfOrder);
    await page(0, [item(a)]);
    const early = callPeer(...connection(drainingNode), nodeDrainCalls.compare, { root: rootOf([item(a)]), round: 1 });
    await expect(early).rejects.toMatchObject(outOfOrder);
    await page(1, [item(b)], true);
    const other = callPeer(...connection(drainingNode), nodeDrainCalls.compare, { root: rootOf([item(a)]), round: 1 });
    await expect(other).rejects.toMatchObject(outOfOrder);
  });

  it('returns the node to service when the drain is cancelled', async () => {
    const [drainingNode] = [await addNode('Uppsala'), await addNode('Freiburg')];
    await callPeer(...connection(drainingNode), nodeDrainCalls.announce, {});
    await drainingNode.line.beat({ state: 'serving' });
    expect(coordinator.peers().peers[0]?.state).toBe('draining');
    await callPeer(...connection(drainingNode), nodeDrainCalls.cancel, {});
    await drainingNode.line.beat({ state: 'serving' });
    await eventually(() => coordinator.peers().peers[0]?.state === 'serving');
  });
});
