import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { verifyReceipt } from '../../../coordinator/drains/receipts.js';
import { COORDINATOR_STORE_NAMESPACES } from '../../../coordinator/namespaces.js';
import { DRAIN_INVENTORY_ITEMS_MAX, DRAIN_INVENTORY_PAGE_ITEMS_MAX } from '../../../protocol/calls/handover.js';
import {
  CoordinatorDrainFixture,
  computeMerkleRootHex,
  createBlobItem,
  DRAINING_NODE,
  FREIBURG,
  MELBOURNE,
} from '../../fixtures/coordinator/drain-fixture.js';

const ITEMS = Array.from({ length: 60 }, (_, n) => createBlobItem(`b${String(n).padStart(3, '0')}`));
const IDS = ITEMS.map(({ id }) => id);
const PER_PAGE = 10;
const ROOT = computeMerkleRootHex(ITEMS);

describe('an inventory comparison', () => {
  let fixture: CoordinatorDrainFixture;

  beforeEach(async () => {
    fixture = await CoordinatorDrainFixture.create();
    fixture.held.set('repository', new Set(IDS));
    fixture.addHolder(FREIBURG, IDS);
    await fixture.drains.announce(DRAINING_NODE, undefined);
    await fixture.send(ITEMS, PER_PAGE);
  });

  afterEach(() => fixture.drains.stop());

  it('runs in the background, reports its progress, and runs once however often it is requested', async () => {
    let open: () => void = () => {};
    const opened = new Promise<void>((resolve) => {
      open = resolve;
    });
    fixture.hold = (_peer, ids) => (ids[0] === 'b030' ? opened : Promise.resolve());
    const first = await fixture.drains.compare(DRAINING_NODE, ROOT, 1);
    expect(first).toMatchObject({ state: 'comparing', checked: { objects: 0 }, total: { objects: 60, bytes: 60 } });
    await fixture.until(() => fixture.asked.length === 7);
    const again = await Promise.all([1, 1, 1].map((round) => fixture.drains.compare(DRAINING_NODE, ROOT, round)));
    for (const { checked } of again) expect(checked).toEqual({ objects: 30, bytes: 30 });
    await expect(fixture.drains.receipt(DRAINING_NODE, ROOT)).rejects.toMatchObject({ code: 'handover/not-compared' });
    // The comparison continues although the node has stopped polling.
    open();
    await fixture.until(() => fixture.asked.length === 12);
    expect(await fixture.compared(ITEMS, 1)).toMatchObject({ state: 'safe', checked: { objects: 60 } });
    expect(fixture.asked).toHaveLength(12);
    const text = await fixture.drains.receipt(DRAINING_NODE, ROOT);
    expect(verifyReceipt(text).receipt).toMatchObject({ blobs: 60, bytes: 60, copiesLeast: 2, root: ROOT });
    expect(await fixture.drains.receipt(DRAINING_NODE, ROOT)).toBe(text);
    expect((await fixture.drains.compare(DRAINING_NODE, ROOT, 1)).state).toBe('safe');
  });

  it('resumes where it stopped after a coordinator restart', async () => {
    fixture.hold = (_peer, ids) => (ids[0] === 'b040' ? new Promise(() => {}) : Promise.resolve());
    await fixture.drains.compare(DRAINING_NODE, ROOT, 1);
    await fixture.until(() => fixture.asked.length === 9);
    fixture.hold = () => Promise.resolve();
    fixture.asked.length = 0;
    await fixture.restart();
    const resumed = await fixture.drains.compare(DRAINING_NODE, ROOT, 1);
    expect(resumed).toMatchObject({ state: 'comparing', checked: { objects: 40 } });
    expect((await fixture.compared(ITEMS, 1)).state).toBe('safe');
    expect(fixture.asked).toHaveLength(4);
    expect(verifyReceipt(await fixture.drains.receipt(DRAINING_NODE, ROOT)).receipt.root).toBe(ROOT);
  });

  it('rechecks only the pages that lacked copies in the next round, even after a restart', async () => {
    fixture.held.get(FREIBURG)?.delete('b015');
    fixture.held.get('repository')?.delete('b055');
    const first = await fixture.compared(ITEMS, 1);
    expect(first).toMatchObject({ state: 'unsafe', missing: { objects: 2, bytes: 2 } });
    expect(first.missing.first.map(({ id }) => id)).toEqual(['b015', 'b055']);
    expect(await fixture.compared(ITEMS, 1)).toEqual(first);
    await fixture.restart();
    expect(await fixture.compared(ITEMS, 1)).toEqual(first);
    fixture.asked.length = 0;
    fixture.held.get(FREIBURG)?.add('b015');
    expect((await fixture.compared(ITEMS, 2)).missing.first.map(({ id }) => id)).toEqual(['b055']);
    expect(new Set(fixture.asked.map((line) => line.split(/[ ,]/)[1]))).toEqual(new Set(['b010', 'b050']));
    fixture.held.get('repository')?.add('b055');
    expect((await fixture.compared(ITEMS, 3)).state).toBe('safe');
  });

  it('rechecks objects whose holder has stopped serving or returned with a different store', async () => {
    fixture.addHolder(MELBOURNE, IDS);
    fixture.away.add(MELBOURNE);
    expect((await fixture.compared(ITEMS, 1)).state).toBe('safe');
    // While a holder is briefly unreachable, no receipt is issued and no query is repeated.
    fixture.away.add(FREIBURG);
    fixture.asked.length = 0;
    await expect(fixture.drains.receipt(DRAINING_NODE, ROOT)).rejects.toMatchObject({ code: 'handover/not-compared' });
    expect(fixture.asked).toEqual([]);
    fixture.away.clear();
    fixture.setState(FREIBURG, 'draining');
    await expect(fixture.drains.receipt(DRAINING_NODE, ROOT)).rejects.toMatchObject({ code: 'handover/not-compared' });
    expect((await fixture.compared(ITEMS, 1)).state).toBe('safe');
    expect(fixture.asked.filter((line) => line.startsWith(MELBOURNE))).toHaveLength(6);
    fixture.setState(MELBOURNE, 'serving', 2, 'another store');
    fixture.held.set(MELBOURNE, new Set());
    expect(await fixture.compared(ITEMS, 1)).toMatchObject({ state: 'unsafe', missing: { objects: 60 } });
  });

  it('disregards all copies of a holder that returned a corrupt chunk, until that chunk is correct', async () => {
    fixture.hold = async (peer, ids) => {
      if (peer === FREIBURG && ids[0] === 'b050') fixture.wrong.add(FREIBURG);
    };
    expect(await fixture.compared(ITEMS, 1)).toMatchObject({ state: 'unsafe', missing: { objects: 60 } });
    await fixture.restart();
    expect(await fixture.compared(ITEMS, 2)).toMatchObject({ state: 'unsafe', missing: { objects: 60 } });
    fixture.hold = () => Promise.resolve();
    fixture.wrong.clear();
    expect((await fixture.compared(ITEMS, 3)).state).toBe('safe');
  });

  it('restarts when the required copies or the inventory change, or the node restarts', async () => {
    await fixture.compared(ITEMS, 1);
    expect(await fixture.drains.announce(DRAINING_NODE, 1)).toMatchObject({ copies: 1 });
    fixture.asked.length = 0;
    expect((await fixture.compared(ITEMS, 1)).state).toBe('safe');
    expect(fixture.asked).toHaveLength(6);
    await fixture.send(ITEMS.slice(1), PER_PAGE);
    await expect(fixture.drains.compare(DRAINING_NODE, ROOT, 1)).rejects.toMatchObject({
      code: 'handover/inventory-order',
    });
    expect((await fixture.compared(ITEMS.slice(1), 1)).total.objects).toBe(59);
    fixture.setState(DRAINING_NODE, 'draining', 2);
    await expect(fixture.drains.compare(DRAINING_NODE, ROOT, 1)).rejects.toMatchObject({
      code: 'handover/not-draining',
    });
    await fixture.until(() => [...fixture.store.data.keys()].every((key) => !key.includes(DRAINING_NODE)));
  });

  it('reports a failure once, and resumes on the next request', async () => {
    fixture.store.failNext = true;
    const broken = expect(fixture.compared(ITEMS, 2)).rejects.toThrow('the disk is full');
    await broken;
    expect((await fixture.compared(ITEMS, 2)).state).toBe('safe');
  });

  it('deletes its stored pages when the drain is cancelled', async () => {
    const left = () =>
      [...fixture.store.data.keys()].filter((key) => key.includes(`${DRAINING_NODE}/`) || key.startsWith('drains'));
    expect(left().length).toBeGreaterThan(6);
    await fixture.drains.cancel(DRAINING_NODE);
    await fixture.until(() => left().length === 0);
    await expect(fixture.drains.compare(DRAINING_NODE, ROOT, 1)).rejects.toMatchObject({
      code: 'handover/not-draining',
    });
  });
});

describe('an inventory upload', () => {
  it('accepts duplicate pages, and must start over if it was incomplete at a restart', async () => {
    const fixture = await CoordinatorDrainFixture.create();
    await fixture.drains.announce(DRAINING_NODE, 1);
    fixture.held.set('repository', new Set(IDS));
    const pages = [ITEMS.slice(0, 30), ITEMS.slice(30)] as const;
    expect(await fixture.drains.addPage(DRAINING_NODE, 0, pages[0], false)).toBe(30);
    expect(await fixture.drains.addPage(DRAINING_NODE, 0, pages[0], false)).toBe(30);
    await fixture.restart();
    const gap = { code: 'handover/inventory-order' };
    await expect(fixture.drains.addPage(DRAINING_NODE, 1, pages[1], true)).rejects.toMatchObject(gap);
    await fixture.drains.addPage(DRAINING_NODE, 0, pages[0], false);
    expect(await fixture.drains.addPage(DRAINING_NODE, 1, pages[1], true)).toBe(60);
    expect(await fixture.drains.addPage(DRAINING_NODE, 1, pages[1], true)).toBe(60);
    await expect(fixture.drains.addPage(DRAINING_NODE, 2, [], true)).rejects.toMatchObject(gap);
    expect((await fixture.compared(ITEMS, 1)).state).toBe('safe');
    await fixture.drains.stop();
  });

  it('of a million objects is compared with one page in memory at a time', async () => {
    const fixture = await CoordinatorDrainFixture.create();
    await fixture.drains.announce(DRAINING_NODE, 1);
    // Write the pages directly to the store instead of uploading them; the comparison only reads the store.
    const key = `${COORDINATOR_STORE_NAMESPACES.drains}\u0000${DRAINING_NODE}`;
    const record = JSON.parse(Buffer.from(fixture.store.data.get(key) as Uint8Array).toString('utf8'));
    const page = (first: number) =>
      Array.from({ length: DRAIN_INVENTORY_PAGE_ITEMS_MAX }, (_, n) =>
        createBlobItem(`b${String(first + n).padStart(8, '0')}`),
      );
    const blobs = 1_000_000;
    const pages = blobs / DRAIN_INVENTORY_PAGE_ITEMS_MAX;
    for (let n = 0; n < pages; n++) {
      const at = `${COORDINATOR_STORE_NAMESPACES.inventories}\u0000${DRAINING_NODE}/${String(n).padStart(6, '0')}`;
      fixture.store.data.set(at, Buffer.from(JSON.stringify(page(n * DRAIN_INVENTORY_PAGE_ITEMS_MAX))));
    }
    const whole = {
      ...record,
      pages,
      complete: true,
      root: 'ab'.repeat(32),
      blobs,
      bytes: 1,
    };
    fixture.store.data.set(key, Buffer.from(JSON.stringify(whole)));
    await fixture.restart();
    let most = 0;
    let now = 0;
    const read = fixture.store.get.bind(fixture.store);
    fixture.store.get = async (ns, name) => {
      if (ns === COORDINATOR_STORE_NAMESPACES.inventories) most = Math.max(most, ++now);
      return read(ns, name);
    };
    const write = fixture.store.commit.bind(fixture.store);
    fixture.store.commit = async (ops) => {
      if (ops.some(({ ns }) => ns === COORDINATOR_STORE_NAMESPACES.comparisons)) now -= 1;
      return write(ops);
    };
    const { repository } = { repository: { has: () => true } as unknown as Set<string> };
    fixture.held.set('repository', repository);
    for (;;) {
      const { state, checked } = await fixture.drains.compare(DRAINING_NODE, 'ab'.repeat(32), 1);
      if (state !== 'comparing') {
        expect([state, checked.objects]).toEqual(['safe', blobs]);
        break;
      }
      await fixture.turn();
    }
    expect(most).toBe(1);
    await fixture.drains.stop();
  });

  it('over the limit is rejected with a specific error', async () => {
    const fixture = await CoordinatorDrainFixture.create();
    await fixture.drains.announce(DRAINING_NODE, 1);
    const key = `${COORDINATOR_STORE_NAMESPACES.drains}\u0000${DRAINING_NODE}`;
    await fixture.drains.addPage(DRAINING_NODE, 0, [createBlobItem('a')], false);
    expect(fixture.store.data.has(key)).toBe(true);
    const many = {
      length: DRAIN_INVENTORY_ITEMS_MAX,
      at: () => createBlobItem('z'),
      [Symbol.iterator]: () => [].values(),
    };
    await expect(fixture.drains.addPage(DRAINING_NODE, 1, many as never, false)).rejects.toMatchObject({
      code: 'handover/inventory-too-large',
      data: { max: DRAIN_INVENTORY_ITEMS_MAX },
    });
    await fixture.drains.stop();
  });
});
