import * as fc from 'fast-check';
import { afterEach, describe, expect, it } from 'vitest';
import type { AccountLogEntry } from '../../../../protocol/account/entry.js';
import type { StampedAccountRecord } from '../../../../protocol/account/patch.js';
import {
  ACCOUNT_LOG_DB_NAMESPACES,
  getAccountLogEntryDbKey,
  parseSegmentKey,
} from '../../../../protocol/log/namespaces.js';
import { reduceLogEntriesToRecords } from '../../../../protocol/log/reduce.js';
import { decodeAccountLogEntry } from '../../../../protocol/log/segment.js';
import { viewToCanonicalJson } from '../../../../protocol/log/view.js';
import { type KeyValueStore, openStore } from '../../../../protocol/runtime/store/store.js';
import {
  ACCOUNT,
  collect,
  datasetCreated,
  FaultyStore,
  HISTORY,
  historyCreated,
  historyRenamed,
  openTestLog,
  removeTestLogs,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';
import { PowerLossDb } from '../../../support/forgetful-db.js';

afterEach(removeTestLogs);

async function openFaulty(folder?: string) {
  let faulty: FaultyStore | undefined;
  const test = await openTestLog({
    folder,
    wrap: (store) => {
      faulty = new FaultyStore(store);
      return faulty;
    },
  });
  return { ...test, faulty: faulty as FaultyStore };
}

/** Reads the entries and records directly from the store. */
async function onDisk(
  store: KeyValueStore,
): Promise<{ entries: AccountLogEntry[]; records: Map<string, StampedAccountRecord> }> {
  const entries: AccountLogEntry[] = [];
  for (const [key, row] of await collect(store.iterate(ACCOUNT_LOG_DB_NAMESPACES.entry))) {
    const segment = parseSegmentKey(key.slice(0, key.lastIndexOf('/')));
    if (segment) entries.push(decodeAccountLogEntry(segment, row.subarray(32)));
  }
  const records = new Map<string, StampedAccountRecord>();
  for (const [, row] of await collect(store.iterate(ACCOUNT_LOG_DB_NAMESPACES.record))) {
    const record = JSON.parse(Buffer.from(row).toString()) as StampedAccountRecord;
    records.set(`${record.kind}/${record.id}`, { ...record, applied: 0 });
  }
  return { entries, records };
}

const stripped = (records: Map<string, StampedAccountRecord>) =>
  new Map([...records].map(([name, record]) => [name, { ...record, applied: 0 }]));

describe('an account log whose store fails', () => {
  it('discards unsaved entries, rejects all pending appends, and continues in a new segment', async () => {
    const { log, faulty } = await openFaulty();
    await log.append(ACCOUNT, () => [historyCreated()]);
    const writer = log.writer;
    const seen: string[] = [];
    faulty.fail(1);
    const lost = Array.from({ length: 5 }, (_, index) => log.append(ACCOUNT, () => [historyRenamed(`lost ${index}`)]));
    const outcomes = await Promise.allSettled(lost);
    expect(outcomes.map(({ status }) => status)).toEqual(lost.map(() => 'rejected'));
    log.onApplied(({ entries }) => seen.push(...entries.map(({ type }) => type)));
    const view = await log.view(ACCOUNT);
    expect(view.get('history', HISTORY)?.name).toBe('a history');
    await log.append(ACCOUNT, () => [historyRenamed('saved')]);
    expect(log.writer).not.toBe(writer);
    expect(seen).toEqual(['history.updated']);
    expect(await log.journal(log.writer, 1, 10)).toHaveLength(1);
    expect((await log.view(ACCOUNT)).get('history', HISTORY)?.name).toBe('saved');
  });

  it('never continues a segment whose last write has an unknown outcome', async () => {
    const { log, faulty } = await openFaulty();
    await log.append(ACCOUNT, () => [historyCreated()]);
    const key = { account: ACCOUNT, epoch: 1, writer: log.writer };
    faulty.fail(1, 'kept');
    await expect(log.append(ACCOUNT, () => [historyRenamed('reported lost')])).rejects.toThrow('the disk is gone');
    const { entries } = await log.append(ACCOUNT, (view) => {
      expect(view.get('history', HISTORY)?.name).toBe('reported lost');
      return [historyRenamed('after it')];
    });
    expect(entries[0]).toMatchObject({ seq: 1, writer: log.writer });
    expect(log.writer).not.toBe(key.writer);
    expect((await log.read(key, 1, 10_000))?.entries).toHaveLength(2);
    expect((await log.view(ACCOUNT)).get('history', HISTORY)?.name).toBe('after it');
  });

  it('rejects changes but serves saved data, and recovers automatically', async () => {
    const { log, faulty } = await openFaulty();
    await log.append(ACCOUNT, () => [historyCreated()]);
    for (let tries = 0; tries < 2; tries++) {
      faulty.fail(1);
      await expect(log.append(ACCOUNT, () => [historyRenamed('x')])).rejects.toThrow('the disk is gone');
      expect((await log.view(ACCOUNT)).get('history', HISTORY)?.name).toBe('a history');
    }
    const { view } = await log.append(ACCOUNT, () => [historyRenamed('y')]);
    expect(view.get('history', HISTORY)?.name).toBe('y');
  });

  it('confirms a received batch only once it is on disk', async () => {
    const source = await openTestLog({ node: 'node-b' });
    await source.log.append(ACCOUNT, () => [historyCreated()]);
    const run = await source.log.read({ account: ACCOUNT, epoch: 1, writer: source.log.writer }, 1, 10_000);
    if (!run) throw new Error('nothing to read');
    const { log, faulty } = await openFaulty();
    faulty.fail(1);
    const both = await Promise.allSettled([log.receive(run), log.receive(run)]);
    expect(both[0]).toMatchObject({ status: 'rejected' });
    expect(both[1]).toMatchObject({ status: 'fulfilled', value: { seq: 1 } });
    expect(Object.values(await log.vector(ACCOUNT))).toMatchObject([{ seq: 1 }]);
  });

  it('retains all acknowledged entries, with matching views, after a crash at any write', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.integer({ min: 1, max: 6 }), fc.constantFrom('lost' as const, 'kept' as const)), {
          minLength: 1,
          maxLength: 4,
        }),
        fc.array(fc.integer({ min: 1, max: 8 }), { minLength: 3, maxLength: 6 }),
        async (faults, waves) => {
          const { log, faulty, folder, close } = await openFaulty();
          const acknowledged: string[] = [];
          let id = 0;
          for (const [index, size] of waves.entries()) {
            const fault = faults[index];
            if (fault) faulty.fail(...fault);
            const appends = Array.from({ length: size }, async () => {
              const drafts = [datasetCreated(toHexEntityId(++id), id), datasetCreated(toHexEntityId(++id), id)];
              try {
                await log.append(ACCOUNT, () => drafts);
                acknowledged.push(...drafts.map(({ payload }) => payload.id as string));
              } catch (error) {
                if ((error as Error).message !== 'the disk is gone') throw error;
              }
            });
            await Promise.all(appends);
          }
          await close();
          const store = await openStore(folder);
          const { entries, records } = await onDisk(store);
          await store.close();
          expect(stripped(reduceLogEntriesToRecords(entries))).toEqual(records);
          // Appends are atomic: either both entries are stored or neither is.
          const ids = new Set(entries.map(({ payload }) => payload.id as string));
          for (const known of ids) expect(ids).toContain(toHexEntityId(((Number.parseInt(known, 16) - 1) ^ 1) + 1));
          for (const known of acknowledged) expect(ids).toContain(known);
          const again = await openTestLog({ folder });
          const view = await again.log.view(ACCOUNT);
          expect(new Set([...view.list('dataset')].map((dataset) => dataset.id))).toEqual(ids);
          for (const { writer, last } of await again.log.writers()) {
            expect(await again.log.journal(writer, 1, 1000)).toHaveLength(last);
          }
          await again.close();
        },
      ),
      { numRuns: 20 },
    );
  });
});

describe('an account log after a power cut', () => {
  it('has every acknowledged change in its entries and views', async () => {
    const db = new PowerLossDb();
    const { log, folder, close } = await openTestLog({ openDb: db.openDb });
    await log.append(ACCOUNT, () => [historyCreated()]);
    const ids = Array.from({ length: 20 }, (_, index) => toHexEntityId(index + 1));
    await Promise.all(ids.map((id, index) => log.append(ACCOUNT, () => [datasetCreated(id, index + 1)])));
    await log.append(ACCOUNT, () => [historyRenamed('acknowledged')]);
    await db.cut();
    await close();
    const again = await openTestLog({ folder });
    const view = await again.log.view(ACCOUNT);
    expect(view.get('history', HISTORY)?.name).toBe('acknowledged');
    expect([...view.list('dataset')].map(({ id }) => id)).toEqual(ids);
    const { entries, records } = await onDisk(again.store);
    expect(stripped(reduceLogEntriesToRecords(entries))).toEqual(records);
  });
});

describe('a damaged store', () => {
  async function damaged(harm: (store: KeyValueStore, segment: string) => Promise<void>): Promise<Promise<unknown>> {
    const first = await openTestLog();
    await first.log.append(ACCOUNT, () => [historyCreated(), historyRenamed('b'), historyRenamed('c')]);
    const [segment] = Object.keys(await first.log.vector(ACCOUNT));
    await first.close();
    const store = await openStore(first.folder);
    await harm(store, segment as string);
    const before = await everything(store);
    await store.close();
    const second = await openTestLog({ folder: first.folder });
    const refused = await second.log.append(ACCOUNT, () => [historyRenamed('d')]).catch((error: unknown) => error);
    expect(refused).toMatchObject({ code: 'log/corrupt', data: { folder: first.folder } });
    expect(await everything(second.store)).toEqual(before);
    return refused as Promise<unknown>;
  }

  async function everything(store: KeyValueStore): Promise<[string, string][]> {
    const rows: [string, string][] = [];
    for (const ns of Object.values(ACCOUNT_LOG_DB_NAMESPACES)) {
      for (const [key, value] of await collect(store.iterate(ns))) rows.push([ns + key, Buffer.from(value).toString()]);
    }
    return rows;
  }

  const put = (ns: string, key: string, value: Uint8Array | string) => ({ ns, key, value });
  const gone = (ns: string, key: string) => ({ ns, key, delete: true as const });

  it('with a missing entry is rejected, naming the key, and is not overwritten', async () => {
    const refused = await damaged((store, segment) =>
      store.commit([gone(ACCOUNT_LOG_DB_NAMESPACES.entry, getAccountLogEntryDbKey(segment, 2))]),
    );
    expect(refused).toMatchObject({
      data: { key: expect.stringMatching(/log\.entry .*0000002$/), reason: 'it is missing' },
    });
  });

  it('with a missing last entry is rejected', async () => {
    const refused = await damaged((store, segment) =>
      store.commit([gone(ACCOUNT_LOG_DB_NAMESPACES.entry, getAccountLogEntryDbKey(segment, 3))]),
    );
    expect(refused).toMatchObject({ data: { key: expect.stringMatching(/0000003$/), reason: 'it is missing' } });
  });

  it('with a modified entry is rejected', async () => {
    const refused = await damaged(async (store, segment) => {
      const row = Buffer.from(
        (await store.get(ACCOUNT_LOG_DB_NAMESPACES.entry, getAccountLogEntryDbKey(segment, 2))) ?? [],
      );
      row.writeUInt8(row.readUInt8(row.length - 4) ^ 1, row.length - 4);
      await store.commit([put(ACCOUNT_LOG_DB_NAMESPACES.entry, getAccountLogEntryDbKey(segment, 2), row)]);
    });
    expect(refused).toMatchObject({ data: { reason: 'its hash does not match' } });
  });

  it('with an unreadable record is rejected', async () => {
    const refused = await damaged((store) =>
      store.commit([put(ACCOUNT_LOG_DB_NAMESPACES.record, `${ACCOUNT}/history/${HISTORY}`, '{"kind":"hist')]),
    );
    expect(refused).toMatchObject({ data: { key: `log.record ${ACCOUNT}/history/${HISTORY}` } });
  });

  it('with a missing header, position or segment is rejected', async () => {
    for (const ns of [ACCOUNT_LOG_DB_NAMESPACES.segment, ACCOUNT_LOG_DB_NAMESPACES.position]) {
      const refused = await damaged((store, segment) => store.commit([gone(ns, segment)]));
      expect(refused).toMatchObject({ data: { key: expect.stringContaining(ns), reason: 'it is missing' } });
    }
    const refused = await damaged((store, segment) =>
      store.commit([
        gone(ACCOUNT_LOG_DB_NAMESPACES.segment, segment),
        gone(ACCOUNT_LOG_DB_NAMESPACES.position, segment),
      ]),
    );
    expect(refused).toMatchObject({ code: 'log/corrupt' });
  });
});

describe('records written by another reducer version', () => {
  // Release 0.6.0 has version 20. It stores the entries of later releases, but applies only what it knows of them.
  it.each([0, 20])('are rebuilt from the entries (version %i)', async (reducer) => {
    const first = await openTestLog();
    await first.log.append(ACCOUNT, () => [
      historyCreated(),
      datasetCreated(toHexEntityId(1), 1),
      historyRenamed('now'),
    ]);
    const before = await first.log.view(ACCOUNT);
    const digest = viewToCanonicalJson(before);
    const applied = before.get('history', HISTORY)?.applied;
    await first.close();
    const store = await openStore(first.folder);
    const account = JSON.parse(
      Buffer.from((await store.get(ACCOUNT_LOG_DB_NAMESPACES.account, ACCOUNT)) ?? []).toString(),
    ) as object;
    const dataset = `${ACCOUNT}/dataset/${toHexEntityId(1)}`;
    const record = Buffer.from((await store.get(ACCOUNT_LOG_DB_NAMESPACES.record, dataset)) ?? []).toString();
    await store.commit([
      { ns: ACCOUNT_LOG_DB_NAMESPACES.account, key: ACCOUNT, value: JSON.stringify({ ...account, reducer }) },
      { ns: ACCOUNT_LOG_DB_NAMESPACES.record, key: dataset, value: record.replace('"txt"', '"old"') },
      {
        ns: ACCOUNT_LOG_DB_NAMESPACES.record,
        key: `${ACCOUNT}/dataset/${toHexEntityId(9)}`,
        value: JSON.stringify({
          kind: 'dataset',
          id: toHexEntityId(9),
          last: {},
          keys: {},
          once: {},
          best: {},
          applied: 5,
        }),
      },
    ]);
    await store.close();
    const second = await openTestLog({ folder: first.folder });
    const view = await second.log.view(ACCOUNT);
    expect(viewToCanonicalJson(view)).toBe(digest);
    // The rebuild changed a dataset, so its history gets a new apply time.
    expect(view.get('history', HISTORY)?.applied).toBeGreaterThan(applied as number);
    const { entries, records } = await onDisk(second.store);
    expect(stripped(reduceLogEntriesToRecords(entries))).toEqual(records);
    await second.close();
    const third = await openTestLog({ folder: first.folder });
    expect(viewToCanonicalJson(await third.log.view(ACCOUNT))).toBe(digest);
  });
});
