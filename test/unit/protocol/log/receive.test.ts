import * as fc from 'fast-check';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { AccountLogSegmentKey, DraftLogEntry, JsonObject } from '../../../../protocol/account/entry.js';
import { formatHybridTime, HYBRID_TIME_UNIX_MS_MAX } from '../../../../protocol/log/hybrid-clock.js';
import { ACCOUNT_LOG_DB_NAMESPACES, getAccountLogEntryDbKey } from '../../../../protocol/log/namespaces.js';
import {
  type AccountLogSegmentHead,
  encodeAccountLogEntry,
  encodeLogEntryPayload,
  extendChainHash,
  hashSegmentHeader,
  type LogSegmentEntryBatch,
  toHex,
} from '../../../../protocol/log/segment.js';
import { viewToCanonicalJson } from '../../../../protocol/log/view.js';
import { type Logger, silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import {
  ACCOUNT,
  collect,
  copyAccountLog,
  createFakeAuthenticator,
  datasetCreated,
  HISTORY,
  historyCreated,
  historyRenamed,
  leaseToken,
  manualClock,
  openTestLog,
  readMissingBatches,
  removeTestLogs,
  type TestLog,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';

interface ForgedEntry {
  type?: string;
  /** The entry's payload. A string is used verbatim instead of being encoded as JSON. */
  payload?: object | string;
  time?: string;
  seq?: number;
  bytes?: Uint8Array;
}

const KEY: AccountLogSegmentKey = { account: ACCOUNT, epoch: 1, writer: 'eeeeeeeeeeeeeeee' };

/** Builds a correctly chained and signed batch from another writer, with arbitrary entries. */
function forge(
  entries: ForgedEntry[],
  options: { key?: AccountLogSegmentKey; node?: string; base?: LogSegmentEntryBatch['base'] } = {},
): LogSegmentEntryBatch {
  const key = options.key ?? KEY;
  const node = options.node ?? 'node-e';
  const lease = leaseToken(key.account, key.epoch, node);
  const base = options.base ?? {};
  let hash = hashSegmentHeader({ key, lease, base });
  const list = entries.map((entry, index) => {
    const bytes =
      entry.bytes ??
      encodeAccountLogEntry(
        {
          seq: entry.seq ?? index + 1,
          time: entry.time ?? formatHybridTime(1_760_000_000_000 + index, 0),
          type: entry.type ?? 'history.created',
          version: 1,
        },
        typeof entry.payload === 'string'
          ? Buffer.from(entry.payload)
          : encodeLogEntryPayload(
              (entry.payload ?? { id: toHexEntityId(index + 1), name: `h${index}`, createdAt: 1 }) as JsonObject,
            ),
      );
    hash = extendChainHash(hash, bytes);
    return bytes;
  });
  const head: AccountLogSegmentHead = { ...key, seq: list.length, hash: toHex(hash) };
  return { key, lease, base, from: 1, entries: list, head: createFakeAuthenticator(node).signHead(head) };
}

async function pair(): Promise<{ from: TestLog; to: TestLog; key: AccountLogSegmentKey }> {
  const from = await openTestLog({ node: 'node-a' });
  const to = await openTestLog({ node: 'node-b' });
  await from.log.append(ACCOUNT, () => [historyCreated()]);
  await from.log.append(ACCOUNT, () => [datasetCreated(toHexEntityId(1), 1), historyRenamed('second')]);
  return { from, to, key: { account: ACCOUNT, epoch: 1, writer: from.log.writer } };
}

async function read(
  test: TestLog,
  key: AccountLogSegmentKey,
  from = 1,
  maxBytes = 1_000_000,
): Promise<LogSegmentEntryBatch> {
  const run = await test.log.read(key, from, maxBytes);
  if (!run) throw new Error('nothing there');
  return run;
}

describe('receiving entries from a peer', () => {
  afterEach(removeTestLogs);

  it('gives the same view, reports the entries as remote, and persists them across a restart', async () => {
    const { from, to, key } = await pair();
    const reported: [number, boolean][] = [];
    to.log.onApplied(({ entries, own }) => reported.push([entries.length, own]));
    const run = await read(from, key);
    expect(await to.log.receive(run)).toEqual(Object.values(await from.log.vector(ACCOUNT))[0]);
    expect(reported).toEqual([[3, false]]);
    expect(viewToCanonicalJson(await to.log.view(ACCOUNT))).toBe(viewToCanonicalJson(await from.log.view(ACCOUNT)));
    // Entries from other writers are not added to this process's journal.
    expect(await to.log.writers()).toEqual([]);
    await to.close();
    const again = await openTestLog({ node: 'node-b', folder: to.folder });
    expect(viewToCanonicalJson(await again.log.view(ACCOUNT))).toBe(viewToCanonicalJson(await from.log.view(ACCOUNT)));
    expect(await again.log.vector(ACCOUNT)).toEqual(await from.log.vector(ACCOUNT));
  });

  it('is idempotent for overlapping batches and for concurrent duplicates', async () => {
    const { from, to, key } = await pair();
    const first = await read(from, key, 1, 1);
    expect(first.entries).toHaveLength(1);
    await to.log.receive(first);
    const all = await read(from, key);
    let applied = 0;
    to.log.onApplied(({ entries }) => {
      applied += entries.length;
    });
    const positions = await Promise.all(Array.from({ length: 5 }, () => to.log.receive(all)));
    expect(new Set(positions.map(({ seq }) => seq))).toEqual(new Set([3]));
    expect(applied).toBe(2);
    expect(await to.log.receive(first)).toEqual(positions[0]);
    expect(await to.log.receive(await read(from, key, 99))).toEqual(positions[0]);
  });

  it('stores and forwards entries of an unknown type without applying them', async () => {
    const { to } = await pair();
    const run = forge([{ type: 'rocket.launched', payload: { id: toHexEntityId(7), to: 'the moon' } }, {}]);
    await to.log.receive(run);
    const view = await to.log.view(ACCOUNT);
    expect([...view.list('history')].map(({ id }) => id)).toEqual([toHexEntityId(2)]);
    expect((await to.log.entry(KEY, 1))?.payload).toEqual({ id: toHexEntityId(7), to: 'the moon' });
    const third = await openTestLog({ node: 'node-c' });
    await third.log.receive(await read(to, KEY));
    expect(await third.log.vector(ACCOUNT)).toEqual(await to.log.vector(ACCOUNT));
  });

  it('stores an entry with an invalid payload without applying it', async () => {
    const { to } = await pair();
    await to.log.receive(forge([{ payload: { id: toHexEntityId(1), name: 5, createdAt: 'yesterday' } }, {}]));
    expect([...(await to.log.view(ACCOUNT)).list('history')].map(({ id }) => id)).toEqual([toHexEntityId(2)]);
  });

  it('hides an update until the creation of its record arrives', async () => {
    const { from, to, key } = await pair();
    await to.log.receive(
      forge([
        {
          type: 'history.updated',
          payload: { id: HISTORY, name: 'from elsewhere' },
          time: formatHybridTime(HYBRID_TIME_UNIX_MS_MAX, 0),
        },
        {
          type: 'dataset.purged',
          payload: { id: toHexEntityId(1) },
          time: formatHybridTime(HYBRID_TIME_UNIX_MS_MAX, 1),
        },
        {
          type: 'item.hid',
          payload: { id: toHexEntityId(1), kind: 'dataset', hid: 8 },
          time: formatHybridTime(HYBRID_TIME_UNIX_MS_MAX, 2),
        },
      ]),
    );
    const view = await to.log.view(ACCOUNT);
    expect(view.get('history', HISTORY)).toBeUndefined();
    expect(view.items(HISTORY).datasets).toEqual([]);
    expect(view.changedAt(HISTORY)).toBe(0);
    await to.log.receive(await read(from, key));
    expect(view.get('history', HISTORY)?.name).toBe('from elsewhere');
    expect(view.items(HISTORY).datasets).toMatchObject([{ hid: 1, settledHid: 8, purged: true }]);
    expect(view.nextHid(HISTORY)).toBe(9);
  });

  it('lets a later local change win over a remote entry, however far ahead the remote clock was', async () => {
    const warnings: object[] = [];
    const logger: Logger = { ...silentLogger, warn: (data) => warnings.push(data) };
    const to = await openTestLog({ node: 'node-b', logger });
    await to.log.receive(
      forge([{ payload: { id: HISTORY, name: 'x', createdAt: 1 }, time: formatHybridTime(4e12, 5) }]),
    );
    expect(warnings).toMatchObject([{ aheadMs: 4e12 - to.clock.ms }]);
    const { entries, view } = await to.log.append(ACCOUNT, () => [historyRenamed('y')]);
    expect(entries[0]?.time).toBe(formatHybridTime(4e12, 6));
    expect(view.get('history', HISTORY)?.name).toBe('y');
    // The apply time is shown to users, so it must stay near the local clock.
    expect(view.changedAt(HISTORY)).toBeLessThan(to.clock.ms + 1000);
  });

  it('warns once an hour about each node whose entries are dated in the future', async () => {
    const warnings: object[] = [];
    const to = await openTestLog({ node: 'node-b', logger: { ...silentLogger, warn: (data) => warnings.push(data) } });
    let writer = 0;
    const ahead = (node: string) =>
      to.log.receive(
        forge([{ time: formatHybridTime(4e12, 0) }], { node, key: { ...KEY, writer: toHexEntityId(++writer) } }),
      );
    for (const node of ['node-x', 'node-x', 'node-y', 'node-x']) await ahead(node);
    expect(warnings).toMatchObject([{ node: 'node-x' }, { node: 'node-y' }]);
    to.clock.ms += 3600_000;
    await ahead('node-x');
    expect(warnings).toHaveLength(3);
  });

  it('updates the change times of a job’s outputs, their collections and their history', async () => {
    const { from, to, key } = await pair();
    const job = toHexEntityId(0x70b);
    const drafts: DraftLogEntry[] = [
      {
        type: 'job.submitted',
        payload: {
          id: job,
          tool: 'cat1',
          toolVersion: '1',
          history: HISTORY,
          params: {},
          inputs: {},
          outputs: { out: toHexEntityId(2) },
          createdAt: 1,
        },
      },
      datasetCreated(toHexEntityId(2), 2, { job, output: 'out' }),
      {
        type: 'collection.created',
        payload: {
          id: toHexEntityId(3),
          history: HISTORY,
          hid: 3,
          name: 'c',
          collectionType: 'list',
          elements: [{ identifier: 'a', kind: 'dataset', id: toHexEntityId(2) }],
          createdAt: 1,
        },
      },
    ];
    await from.log.append(ACCOUNT, () => drafts);
    await to.log.receive(await read(from, key));
    const view = await to.log.view(ACCOUNT);
    const times = () => [
      view.get('dataset', toHexEntityId(1))?.applied,
      view.get('dataset', toHexEntityId(2))?.applied,
      view.get('collection', toHexEntityId(3))?.applied,
      view.get('history', HISTORY)?.applied,
      view.changedAt(HISTORY),
    ];
    const before = times() as number[];
    await from.log.append(ACCOUNT, () => [
      { type: 'job.started', payload: { id: job, attempt: 1, executor: 'e', startedAt: 5 } },
    ]);
    to.clock.ms += 10_000;
    await to.log.receive(await read(from, key, 4));
    const after = times() as number[];
    expect(after[0]).toBe(before[0]);
    expect(after.slice(1)).toEqual(after.slice(1).map(() => to.clock.ms));
    await to.close();
    const again = await openTestLog({ node: 'node-b', folder: to.folder });
    const reloaded = await again.log.view(ACCOUNT);
    expect(reloaded.get('collection', toHexEntityId(3))?.applied).toBe(after[2]);
    expect(reloaded.changedAt(HISTORY)).toBe(after[4]);
  });

  describe('rejects, without storing anything,', () => {
    async function expectRejected(
      to: TestLog,
      run: LogSegmentEntryBatch,
      code: string,
      message: RegExp,
    ): Promise<unknown> {
      const rows = async () => {
        const all: string[] = [];
        for (const ns of Object.values(ACCOUNT_LOG_DB_NAMESPACES)) {
          for (const [key] of await collect(to.store.iterate(ns))) all.push(ns + key);
        }
        return [all, viewToCanonicalJson(await to.log.view(ACCOUNT))];
      };
      const before = await rows();
      const error = await to.log.receive(run).catch((caught: unknown) => caught);
      expect(error).toMatchObject({ code, message: expect.stringMatching(message) });
      expect(await rows()).toEqual(before);
      return error;
    }

    it('an entry with a flipped bit at any position', async () => {
      const { from, to, key } = await pair();
      const run = await read(from, key);
      for (const index of [0, 1, 2]) {
        const original = run.entries[index] as Uint8Array;
        for (let at = 0; at < original.length; at += 7) {
          const flipped = Buffer.from(original);
          flipped[at] = (flipped[at] as number) ^ 4;
          const entries = run.entries.with(index, flipped);
          await expectRejected(to, { ...run, entries }, 'log/untrusted', /entry \d|hash/);
        }
      }
    });

    it('a lease that is malformed or for another account or epoch', async () => {
      const { from, to, key } = await pair();
      const run = await read(from, key);
      for (const lease of [leaseToken(toHexEntityId(5), 1, 'node-a'), leaseToken(ACCOUNT, 2, 'node-a'), 'nonsense']) {
        await expectRejected(to, { ...run, lease }, 'log/untrusted', /the lease is invalid/);
      }
      await expectRejected(
        to,
        { ...run, lease: leaseToken(ACCOUNT, 1, 'node-x') },
        'log/untrusted',
        /not signed by the lease holder/,
      );
    });

    it('a head that is unreadable, of another segment, of another length, or signs another hash', async () => {
      const { from, to, key } = await pair();
      const run = await read(from, key);
      const position = { seq: 3, hash: 'ab'.repeat(32) };
      const sign = (head: AccountLogSegmentHead) => createFakeAuthenticator('node-a').signHead(head);
      await expectRejected(to, { ...run, head: 'nonsense' }, 'log/untrusted', /the signed head is invalid/);
      await expectRejected(
        to,
        { ...run, head: sign({ ...KEY, ...position }) },
        'log/untrusted',
        /belongs to another segment/,
      );
      await expectRejected(
        to,
        { ...run, head: sign({ ...key, ...position, seq: 4 }) },
        'log/untrusted',
        /covers entry 4, but the batch ends at 3/,
      );
      await expectRejected(
        to,
        { ...run, head: sign({ ...key, ...position }) },
        'log/untrusted',
        /do not match the hash/,
      );
    });

    it('a batch that would leave a gap, and reports the local position', async () => {
      const { from, to, key } = await pair();
      await expectRejected(to, await read(from, key, 2), 'log/gap', /start at 2, but the local copy ends at 0/);
      await to.log.receive(await read(from, key, 1, 1));
      const error = await expectRejected(to, await read(from, key, 3), 'log/gap', /ends at 1/);
      expect(error).toMatchObject({ data: { has: 1, from: 3 } });
    });

    it('a forked segment, wherever it diverges', async () => {
      const alarms: object[] = [];
      const logger: Logger = { ...silentLogger, error: (data) => alarms.push(data) };
      const to = await openTestLog({ node: 'node-b', logger });
      const entry = (name: string, seq: number): ForgedEntry => ({
        payload: { id: toHexEntityId(seq), name, createdAt: 1 },
      });
      await to.log.receive(forge([entry('a', 1), entry('b', 2), entry('c', 3)]));
      const forks = [
        [entry('a', 1), entry('b', 2), entry('other', 3)],
        [entry('other', 1)],
        [entry('a', 1), entry('other', 2), entry('c', 3), entry('d', 4)],
      ];
      for (const fork of forks) await expectRejected(to, forge(fork), 'log/chain-broken', /two versions/);
      const otherBase = { [`${ACCOUNT}/0000000000000001/dddddddddddddddd`]: { seq: 1, hash: 'ab'.repeat(32) } };
      await expectRejected(to, forge([entry('a', 1)], { base: otherBase }), 'log/chain-broken', /two versions/);
      expect(alarms).toHaveLength(4);
    });

    it('entries in its own segment that it did not write', async () => {
      const { from, key } = await pair();
      const cloned = forge([{}, {}, {}, {}], { key, node: 'node-a' });
      await expectRejected(from, cloned, 'log/chain-broken', /two versions/);
      expect(await from.log.receive(await read(from, key))).toMatchObject({ seq: 3 });
    });

    it('entries that are unreadable, misnumbered, out of time order, or dated beyond the maximum', async () => {
      const { to } = await pair();
      const time = formatHybridTime(1_760_000_000_000, 0);
      const cases: [ForgedEntry[], RegExp][] = [
        [[{ bytes: Buffer.from('nonsense') }], /entry 1 cannot be read/],
        [[{ payload: [] as object }], /payload is not an object/],
        [[{ payload: `{"deep":${'['.repeat(30_000)}${']'.repeat(30_000)}}` }], /nested/],
        [[{ bytes: Buffer.alloc(100_000, 1) }], /100000 bytes/],
        [[{ type: 'x'.repeat(200) }], /type/],
        [[{ seq: 2 }], /numbered 2/],
        [[{ time }, { time }], /not later/],
        [[{ time: 'ffffffffffff0000' }], /timestamp is invalid/],
      ];
      for (const [entries, reason] of cases) await expectRejected(to, forge(entries), 'log/untrusted', reason);
    });

    it('a malformed or oversized batch', async () => {
      const { from, to, key } = await pair();
      const run = await read(from, key);
      await expectRejected(to, { ...run, from: 0 }, 'log/untrusted', /from/);
      await expectRejected(to, { ...run, key: { ...key, account: '../..' } }, 'log/untrusted', /account/);
      await expectRejected(to, { ...run, key: { ...key, epoch: 2 ** 60 } }, 'log/untrusted', /epoch/);
      await expectRejected(
        to,
        { ...run, base: { nonsense: { seq: 1, hash: 'ab'.repeat(32) } } },
        'log/untrusted',
        /base/,
      );
      const large = Array.from({ length: 80 }, () => Buffer.alloc(60_000));
      await expectRejected(to, { ...run, entries: large }, 'log/untrusted', /bytes/);
    });
  });

  it("serves another writer's segment in batches that end at signed heads, and stores few heads", async () => {
    const from = await openTestLog({ node: 'node-a' });
    const relay = await openTestLog({ node: 'node-b' });
    const to = await openTestLog({ node: 'node-c' });
    const key = { account: ACCOUNT, epoch: 1, writer: from.log.writer };
    const annotation = 'x'.repeat(20_000);
    for (let index = 0; index < 60; index++) {
      await from.log.append(ACCOUNT, () => [
        { type: 'history.created', payload: { id: toHexEntityId(index + 1), name: 'h', createdAt: 1, annotation } },
      ]);
      await relay.log.receive(await read(from, key, index + 1));
    }
    const text = Object.keys(await from.log.vector(ACCOUNT))[0] as string;
    const heads = await collect(
      relay.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.head, { gte: getAccountLogEntryDbKey(text, 0) }),
    );
    expect(heads.length).toBeLessThan(10);
    let steps = 0;
    for (let next = 1; next <= 60; steps++) {
      const run = await read(relay, key, next, 1000);
      expect(run.from).toBe(next);
      next += run.entries.length;
      await to.log.receive(run);
    }
    expect(steps).toBe(heads.length);
    expect(await to.log.vector(ACCOUNT)).toEqual(await from.log.vector(ACCOUNT));
    // Reads also work from the middle of a batch, and with a very large byte limit.
    expect((await read(relay, key, 7, 1000)).from).toBe(7);
    expect((await read(relay, key, 1, 1e9)).entries).toHaveLength(60);
    expect((await read(relay, key, 500)).entries).toEqual([]);
    expect(await relay.log.read({ ...key, epoch: 9 }, 1, 1000)).toBeUndefined();
  });
});

describe('two logs that exchange batches', () => {
  let logs: [TestLog, TestLog];

  beforeAll(async () => {
    const clock = manualClock();
    logs = [
      await openTestLog({ node: 'node-a', clock }),
      await openTestLog({ node: 'node-b', clock: manualClock(clock.ms - 900) }),
    ];
    logs[1].leases.epoch = 2;
  });

  afterAll(removeTestLogs);

  const action = fc.oneof(
    {
      weight: 3,
      arbitrary: fc.record({ do: fc.constant('write' as const), side: fc.constantFrom(0, 1), what: fc.nat(9) }),
    },
    fc.record({
      do: fc.constant('exchange' as const),
      side: fc.constantFrom(0, 1),
      maxBytes: fc.constantFrom(1, 300, 100_000),
      keep: fc.integer({ min: 1, max: 4 }),
      twice: fc.boolean(),
    }),
  );
  let accounts = 0;

  it('converge to the same view regardless of the order and repetition of batches', async () => {
    await fc.assert(
      fc.property(fc.array(action, { minLength: 5, maxLength: 25 }), async (actions) => {
        const account = toHexEntityId(0xacc0000 + accounts++);
        const write = (side: number, what: number) =>
          (logs[side] as TestLog).log.append(account, (view) => {
            if (what === 0) return [historyCreated(HISTORY, `by ${side}`)];
            if (what < 4) return [datasetCreated(toHexEntityId(what + side * 2), view.nextHid(HISTORY))];
            if (what < 7) return [historyRenamed(`name ${what} by ${side}`)];
            if (what < 8) return [{ type: 'dataset.purged', payload: { id: toHexEntityId(what - 5) } }];
            return [{ type: 'item.hid', payload: { kind: 'dataset', id: toHexEntityId(what - 7), hid: what } }];
          });
        for (const step of actions) {
          if (step.do === 'write') {
            await write(step.side, step.what);
            continue;
          }
          const [from, to] = step.side === 0 ? logs : [logs[1], logs[0]];
          const runs = (await readMissingBatches(from.log, to.log, account, step.maxBytes)).slice(0, step.keep);
          for (const run of step.twice ? [...runs, ...runs] : runs) await to.log.receive(run);
        }
        await copyAccountLog(logs[0].log, logs[1].log, account);
        await copyAccountLog(logs[1].log, logs[0].log, account);
        const [a, b] = await Promise.all(logs.map(({ log }) => log.view(account)));
        expect(viewToCanonicalJson(a as never)).toBe(viewToCanonicalJson(b as never));
        expect(await logs[0].log.vector(account)).toEqual(await logs[1].log.vector(account));
      }),
      { numRuns: 40 },
    );
  });
});
