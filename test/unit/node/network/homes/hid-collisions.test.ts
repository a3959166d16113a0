import * as fc from 'fast-check';
import { afterEach, describe, expect, it } from 'vitest';
import { resolveHidCollisions } from '../../../../../node/network/homes/hid-collisions.js';
import { RemoteLogEntryMerger } from '../../../../../node/network/homes/merges.js';
import { UnmergedAccountLogEntryTracker } from '../../../../../node/network/homes/unmerged.js';
import { getHistoryItemNumber } from '../../../../../protocol/account/records.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import {
  ACCOUNT,
  copyAccountLog,
  datasetCreated,
  HISTORY,
  historyCreated,
  openTestLog,
  removeTestLogs,
  toHexEntityId,
} from '../../../../fixtures/protocol/log/fixture.js';
import { MemoryStore } from '../../../../support/memory-store.js';

afterEach(removeTestLogs);

const open = (node: string) => openTestLog({ node, wrap: () => new MemoryStore() });
const hids = async (test: Awaited<ReturnType<typeof open>>) =>
  new Map((await test.log.view(ACCOUNT)).items(HISTORY).datasets.map((item) => [item.id, getHistoryItemNumber(item)]));

describe('resolving item number collisions', () => {
  it('resolves all collisions in one pass, leaves unique numbers unchanged, and converges on every node', async () => {
    const side = fc.array(fc.integer({ min: 1, max: 6 }), { maxLength: 6 });
    await fc.assert(
      fc.property(side, side, async (ours, theirs) => {
        const a = await open('a');
        const b = await open('b');
        await a.log.append(ACCOUNT, () => [
          historyCreated(),
          ...ours.map((hid, index) => datasetCreated(toHexEntityId(0xa00 + index), hid, { createdAt: index })),
        ]);
        if (theirs.length > 0) {
          const drafts = theirs.map((hid, index) =>
            datasetCreated(toHexEntityId(0xb00 + index), hid, { createdAt: index }),
          );
          await b.log.append(ACCOUNT, () => drafts);
        }
        await copyAccountLog(b.log, a.log);
        const before = await hids(a);
        const numbers = [...before.values()];
        await a.log.append(ACCOUNT, (view) => resolveHidCollisions(view, [HISTORY]));
        const after = await hids(a);
        expect(new Set(after.values()).size).toBe(before.size);
        for (const [id, hid] of before) {
          if (numbers.filter((other) => other === hid).length === 1) expect(after.get(id)).toBe(hid);
        }
        // Every number that was in use is still assigned to an item.
        expect([...new Set(numbers)].every((hid) => [...after.values()].includes(hid))).toBe(true);
        expect(resolveHidCollisions(await a.log.view(ACCOUNT), [HISTORY])).toEqual([]);
        await copyAccountLog(a.log, b.log);
        expect(await hids(b)).toEqual(after);
        await removeTestLogs();
      }),
      { numRuns: 25 },
    );
  });

  it('leaves the number with the item that was created first, regardless of ids', async () => {
    const test = await open('a');
    await test.log.append(ACCOUNT, () => [
      historyCreated(),
      datasetCreated('00000000000000a1', 1, { createdAt: 20 }),
      datasetCreated('ffffffffffffffff', 1, { createdAt: 10 }),
    ]);
    await test.log.append(ACCOUNT, (view) => resolveHidCollisions(view, [HISTORY]));
    expect(Object.fromEntries(await hids(test))).toEqual({ ffffffffffffffff: 1, '00000000000000a1': 2 });
  });
});

describe('merging items created during a partition', () => {
  /** Creates a home node that merges incoming entries. `settled` runs a transfer and waits for its merge. */
  async function home() {
    const test = await open('a');
    let notifyMerged = () => {};
    let left = 0;
    const merges = new RemoteLogEntryMerger({
      unmerged: new UnmergedAccountLogEntryTracker(test),
      log: test.log,
      isHere: () => true,
      onMerged: async () => notifyMerged(),
      clock: systemClock,
      logger: silentLogger,
    });
    test.log.onApplied(({ account, entries, own }) => {
      if (own) return;
      left += 1;
      merges.cameIn(account, entries);
    });
    const settled = async (transfer: () => Promise<unknown>) => {
      left = 0;
      const merged = new Promise<void>((resolve) => {
        notifyMerged = resolve;
      });
      await transfer();
      if (left > 0) await merged;
      await merges.stop();
    };
    return { test, merges, settled };
  }

  it.each(['staged', 'waiting'])('retains a seen number against an item of a later batch that is %s', async (state) => {
    const [a, b] = [await open('a'), await open('b')];
    const [seen, older] = [toHexEntityId(0xa1), toHexEntityId(0xb1)];
    await a.log.append(ACCOUNT, () => [historyCreated(), datasetCreated(seen, 1, { createdAt: 20 })]);
    await b.log.append(ACCOUNT, () => [datasetCreated(older, 1, { createdAt: 10 })]);
    const leases = { current: () => ({ account: ACCOUNT, epoch: 1, token: '' }) };
    const unmerged = new UnmergedAccountLogEntryTracker({ store: new MemoryStore(), leases });
    const merges = new RemoteLogEntryMerger({
      unmerged,
      log: a.log,
      isHere: () => false,
      onMerged: async () => {},
      clock: systemClock,
      logger: silentLogger,
    });
    a.log.onApplied(({ entries, own }) => {
      if (own || entries[0] === undefined) return;
      if (state === 'staged') unmerged.note(entries[0], entries);
      else merges.cameIn(ACCOUNT, entries);
    });
    await copyAccountLog(b.log, a.log);
    await merges.settle(ACCOUNT, new Set([HISTORY]));
    expect(Object.fromEntries(await hids(a))).toEqual({ [seen]: 1, [older]: 2 });
    await merges.stop();
  });

  it('retains every number that the user has seen, and makes all numbers unique in one pass', async () => {
    const numbers = fc.array(fc.record({ hid: fc.integer({ min: 1, max: 5 }), createdAt: fc.nat(3) }), {
      minLength: 1,
      maxLength: 4,
    });
    await fc.assert(
      fc.property(numbers, fc.array(numbers, { maxLength: 3 }), async (shown, sides) => {
        const a = await open('a');
        const used = new Set<number>();
        const unique = shown.filter(({ hid }) => !used.has(hid) && used.add(hid));
        const drafts = (side: number, items: typeof shown) =>
          items.map(({ hid, createdAt }, index) =>
            datasetCreated(toHexEntityId(0xa00 + side * 16 + index), hid, { createdAt }),
          );
        await a.log.append(ACCOUNT, () => [historyCreated(), ...drafts(0, unique)]);
        const others: Awaited<ReturnType<typeof open>>[] = [];
        for (const [index, items] of sides.entries()) {
          const other = await open(`b${index}`);
          await other.log.append(ACCOUNT, () => drafts(index + 1, items));
          // The partitioned home node has also resolved its own collisions.
          await other.log.append(ACCOUNT, (view) => resolveHidCollisions(view, [HISTORY]));
          others.push(other);
        }
        let screen = await hids(a);
        for (const other of others) {
          const merges = new RemoteLogEntryMerger({
            unmerged: new UnmergedAccountLogEntryTracker(a),
            log: a.log,
            isHere: () => false,
            onMerged: async () => {},
            clock: systemClock,
            logger: silentLogger,
          });
          const incoming = { histories: new Set<string>(), items: new Set<string>() };
          const release = a.log.onApplied(({ entries, own }) => {
            if (own) return;
            for (const { payload } of entries) {
              if (typeof payload.history === 'string') incoming.histories.add(payload.history);
              incoming.items.add(String(payload.id));
            }
          });
          await copyAccountLog(other.log, a.log);
          release();
          await merges.settle(ACCOUNT, incoming.histories, incoming.items);
          const after = await hids(a);
          for (const [id, hid] of screen) expect(after.get(id)).toBe(hid);
          expect(new Set(after.values()).size).toBe(after.size);
          const view = await a.log.view(ACCOUNT);
          expect(resolveHidCollisions(view, [HISTORY], incoming.items)).toEqual([]);
          expect(resolveHidCollisions(view, [HISTORY])).toEqual([]);
          screen = after;
        }
        expect(screen.size).toBe(unique.length + sides.flat().length);
        await removeTestLogs();
      }),
      { numRuns: 25 },
    );
  });

  it('renumbers the incoming item automatically, even if it is older and was already renumbered', async () => {
    const { test, settled } = await home();
    await test.log.append(ACCOUNT, () => [historyCreated(), datasetCreated(toHexEntityId(0xa1), 1, { createdAt: 20 })]);
    const other = await open('b');
    await other.log.append(ACCOUNT, () => [datasetCreated(toHexEntityId(0xb1), 7, { createdAt: 10 })]);
    await other.log.append(ACCOUNT, () => [
      { type: 'item.hid', payload: { kind: 'dataset', id: toHexEntityId(0xb1), hid: 1 } },
    ]);
    await settled(() => copyAccountLog(other.log, test.log));
    expect(await hids(test)).toEqual(
      new Map([
        [toHexEntityId(0xa1), 1],
        [toHexEntityId(0xb1), 8],
      ]),
    );
  });

  it('checks the history of an item for which only a renumbering arrived', async () => {
    const { test, settled } = await home();
    await test.log.append(ACCOUNT, () => [historyCreated(), datasetCreated(toHexEntityId(0xa1), 1)]);
    const other = await open('b');
    await copyAccountLog(test.log, other.log);
    await test.log.append(ACCOUNT, () => [datasetCreated(toHexEntityId(0xa2), 2)]);
    await other.log.append(ACCOUNT, () => [
      { type: 'item.hid', payload: { kind: 'dataset', id: toHexEntityId(0xa1), hid: 2 } },
    ]);
    await settled(() => copyAccountLog(other.log, test.log));
    expect(await hids(test)).toEqual(
      new Map([
        [toHexEntityId(0xa1), 3],
        [toHexEntityId(0xa2), 2],
      ]),
    );
  });
});
