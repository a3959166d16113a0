import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type LogEntryType, logEntrySchemas, logEntryToRecordPatches } from '../../../../protocol/account/entries.js';
import type { AccountLogEntry, JsonObject } from '../../../../protocol/account/entry.js';
import type { StampedAccountRecord } from '../../../../protocol/account/patch.js';
import { getDatasetContent } from '../../../../protocol/account/records.js';
import { formatHybridTime } from '../../../../protocol/log/hybrid-clock.js';
import { reduceLogEntriesToRecords } from '../../../../protocol/log/reduce.js';
import { MaterialisedAccountView, viewToCanonicalJson } from '../../../../protocol/log/view.js';
import { ACCOUNT, entryPayloadArbitraries, segmentsArbitrary } from './arbitraries.js';

const runs = { numRuns: 300 };

/** Returns the complete reduced state for comparison: the stored records with their timestamps, and their view. */
function result(records: Map<string, StampedAccountRecord>): unknown {
  const sorted = [...records].sort(([a], [b]) => (a < b ? -1 : 1));
  return { records: sorted, view: viewToCanonicalJson(new MaterialisedAccountView(ACCOUNT, records.values())) };
}

const shuffled = <T>(list: readonly T[]) =>
  list.length === 0 ? fc.constant<T[]>([]) : fc.shuffledSubarray([...list], { minLength: list.length });

/** Generates the same entries shuffled, with some duplicated. */
function disordered(entries: AccountLogEntry[]): fc.Arbitrary<AccountLogEntry[]> {
  return fc.tuple(shuffled(entries), fc.subarray(entries)).chain(([all, again]) => shuffled([...all, ...again]));
}

describe('applying entries', () => {
  it.each(Object.keys(entryPayloadArbitraries) as LogEntryType[])(
    'has a generator for %s whose payloads satisfy the schema',
    async (type) => {
      await fc.assert(
        fc.property(entryPayloadArbitraries[type] as fc.Arbitrary<object>, (payload) => {
          expect(logEntrySchemas[type].safeParse(JSON.parse(JSON.stringify(payload))).error).toBeUndefined();
          expect(logEntryToRecordPatches(type, payload as JsonObject)).not.toEqual([]);
        }),
        { numRuns: 30 },
      );
    },
  );

  it('gives the same state for any permutation and duplication of the entries', async () => {
    await fc.assert(
      fc.property(
        segmentsArbitrary.chain((lists) => {
          const entries = lists.flat();
          return fc.tuple(fc.constant(entries), disordered(entries));
        }),
        ([entries, other]) => {
          expect(result(reduceLogEntriesToRecords(other))).toEqual(result(reduceLogEntriesToRecords(entries)));
        },
      ),
      runs,
    );
  });

  it('gives the same state when a prefix was applied earlier, for any interleaving of segments', async () => {
    await fc.assert(
      fc.property(
        segmentsArbitrary.chain((lists) =>
          fc.tuple(fc.constant(lists), fc.array(fc.nat(2), { maxLength: 40 }), fc.nat(36)),
        ),
        ([lists, choices, cut]) => {
          const queues = lists.map((list) => [...list]);
          const interleaved: AccountLogEntry[] = [];
          for (const choice of choices) {
            const next = queues[choice % queues.length]?.shift();
            if (next) interleaved.push(next);
          }
          interleaved.push(...queues.flat());
          const prefix = reduceLogEntriesToRecords(interleaved.slice(0, cut));
          // Round-trip through JSON, as if the records had been stored on disk.
          const stored = new Map(JSON.parse(JSON.stringify([...prefix])) as [string, StampedAccountRecord][]);
          expect(result(reduceLogEntriesToRecords(interleaved.slice(cut), stored))).toEqual(
            result(reduceLogEntriesToRecords(lists.flat())),
          );
        },
      ),
      runs,
    );
  });

  it('gives the same view incrementally as in one pass', async () => {
    await fc.assert(
      fc.property(segmentsArbitrary, (lists) => {
        const entries = lists.flat();
        const view = new MaterialisedAccountView(ACCOUNT);
        let applied = 0;
        for (const entry of entries) {
          applied++;
          for (const patch of logEntryToRecordPatches(entry.type, entry.payload)) {
            view.apply(patch, entry.time + entry.writer, applied);
          }
        }
        const whole = new MaterialisedAccountView(ACCOUNT, reduceLogEntriesToRecords(entries).values());
        expect(viewToCanonicalJson(view)).toBe(viewToCanonicalJson(whole));
        const reloaded = new MaterialisedAccountView(
          ACCOUNT,
          JSON.parse(JSON.stringify([...view.stored()])) as StampedAccountRecord[],
        );
        expect(reloaded.size).toBe(view.size);
        const left = new Set<unknown>();
        for (const { type, payload } of entries) {
          if (type !== 'dataset.created' && type !== 'collection.created') continue;
          const item = view.get(type === 'dataset.created' ? 'dataset' : 'collection', String(payload.id));
          if (item?.history !== payload.history) left.add(payload.history);
        }
        for (const history of view.list('history')) {
          const byId = (a: { id: string }, b: { id: string }) => (a.id < b.id ? -1 : 1);
          for (const kind of ['datasets', 'collections'] as const) {
            const items = [...view.items(history.id)[kind]].sort(byId);
            const expected = [...view.list(kind === 'datasets' ? 'dataset' : 'collection')].filter(
              (item) => item.history === history.id && !('parent' in item && item.parent !== undefined),
            );
            expect(items).toEqual(expected);
            // Apply times derived on loading must equal those derived incrementally.
            expect([...reloaded.items(history.id)[kind]].sort(byId)).toEqual(items);
            for (const item of items) {
              expect(view.nextHid(history.id)).toBeGreaterThan(Math.max(item.hid, item.settledHid ?? 0));
              expect(view.changedAt(history.id)).toBeGreaterThanOrEqual(item.applied);
            }
          }
          // Random entries may create one item in two histories, which no node does. The history that lost the item has
          // a change that leaves no trace after loading.
          if (left.has(history.id))
            expect(reloaded.changedAt(history.id)).toBeLessThanOrEqual(view.changedAt(history.id));
          else expect(reloaded.changedAt(history.id)).toBe(view.changedAt(history.id));
        }
      }),
      runs,
    );
  });
});

const NO_BYTES = 'The uploaded bytes';

describe('individual merge rules', () => {
  let time = 0;
  const entry = (type: LogEntryType, payload: JsonObject, at = ++time, writer = '1'.repeat(16)): AccountLogEntry => ({
    account: ACCOUNT,
    epoch: 1,
    writer,
    seq: 1,
    time: formatHybridTime(at, 0),
    type,
    version: 1,
    payload,
  });
  const viewOf = (...entries: AccountLogEntry[]) =>
    new MaterialisedAccountView(ACCOUNT, reduceLogEntriesToRecords(entries).values());
  const id = (n: number) => n.toString(16).padStart(16, '0');
  const history = entry('history.created', { id: id(1), name: 'first', createdAt: 1 }, 1);
  const submitted = entry(
    'job.submitted',
    {
      id: id(9),
      tool: 't',
      toolVersion: '1',
      history: id(1),
      params: {},
      inputs: {},
      outputs: { out: id(2) },
      createdAt: 1,
    },
    1,
  );
  const output = entry(
    'dataset.created',
    {
      id: id(2),
      history: id(1),
      hid: 1,
      uuid: 'u',
      createdAt: 1,
      name: 'd',
      extension: 'txt',
      job: id(9),
      output: 'out',
    },
    1,
  );
  const outcome = (epoch: number, attempt: number, size: number, at: number, writer?: string) =>
    entry(
      'job.outcome',
      {
        id: id(9),
        epoch,
        attempt,
        state: 'ok',
        executor: 'e',
        exitCode: 0,
        commandLine: '',
        stdout: '',
        stderr: '',
        startedAt: 1,
        endedAt: 2,
        outputs: {
          out: { state: 'ok', extension: 'txt', files: [], size, peek: '', blurb: '', info: '', metadata: {} },
        },
      },
      at,
      writer,
    );

  it('shows a record only once its creation has arrived, including updates that arrived earlier', () => {
    const renamed = entry('history.updated', { id: id(1), name: 'second' }, 5);
    expect(viewOf(renamed).get('history', id(1))).toBeUndefined();
    expect([...viewOf(renamed).list('history')]).toEqual([]);
    expect(viewOf(renamed, history).get('history', id(1))?.name).toBe('second');
  });

  it('lets the later write of a field win, and breaks ties by the higher writer id', () => {
    const early = entry('history.updated', { id: id(1), name: 'early' }, 5, '2'.repeat(16));
    const late = entry('history.updated', { id: id(1), name: 'late' }, 6, '1'.repeat(16));
    const higher = entry('history.updated', { id: id(1), name: 'higher' }, 6, '3'.repeat(16));
    expect(viewOf(history, late, early).get('history', id(1))?.name).toBe('late');
    expect(viewOf(history, higher, late).get('history', id(1))?.name).toBe('higher');
  });

  it('merges each field independently', () => {
    const a = entry('history.updated', { id: id(1), name: 'renamed' }, 5);
    const b = entry('history.updated', { id: id(1), tags: ['x'] }, 6);
    expect(viewOf(b, history, a).get('history', id(1))).toMatchObject({ name: 'renamed', tags: ['x'] });
  });

  it('merges preferences key by key, and null removes one', () => {
    const created = entry(
      'account.created',
      { id: ACCOUNT, email: '', username: '', passwordHash: '', createdAt: 1 },
      1,
    );
    const set = (preferences: JsonObject, at: number) => entry('account.updated', { id: ACCOUNT, preferences }, at);
    const preferences = (...entries: AccountLogEntry[]) =>
      viewOf(created, ...entries).get('account', ACCOUNT)?.preferences;
    expect(preferences()).toEqual({});
    expect(preferences(set({ a: 1, b: 1 }, 2), set({ a: null, c: 3 }, 3))).toEqual({ b: 1, c: 3 });
    expect(preferences(set({ a: null }, 3), set({ a: 1 }, 2))).toEqual({});
    expect(preferences(set({ a: null }, 3), set({ a: 1 }, 4))).toEqual({ a: 1 });
  });

  it('treats purged as permanent, and as false by default', () => {
    const purged = entry('history.purged', { id: id(1) }, 2);
    expect(viewOf(history).get('history', id(1))?.purged).toBe(false);
    expect(viewOf(purged, history).get('history', id(1))?.purged).toBe(true);
  });

  it('prefers the outcome with the highest epoch, then the highest attempt, then the earliest timestamp', () => {
    const sizes = (...outcomes: AccountLogEntry[]) => {
      const view = viewOf(history, submitted, output, ...outcomes);
      const dataset = view.get('dataset', id(2));
      return dataset && getDatasetContent(view, dataset)?.size;
    };
    expect(sizes()).toBeUndefined();
    expect(sizes(outcome(1, 9, 10, 5), outcome(2, 1, 20, 4))).toBe(20);
    expect(sizes(outcome(1, 2, 10, 5), outcome(1, 1, 20, 6))).toBe(10);
    expect(sizes(outcome(1, 1, 10, 6), outcome(1, 1, 20, 5))).toBe(20);
    expect(sizes(outcome(1, 1, 10, 5, '2'.repeat(16)), outcome(1, 1, 20, 5, '1'.repeat(16)))).toBe(20);
  });

  it.each<[string, JsonObject]>([
    ['that lacked what the job needed', { epoch: 0, unable: true }],
    [
      'that lacked the uploaded content as a later home',
      { epoch: 3, message: `${NO_BYTES} are no longer on this node. …` },
    ],
    [
      'that failed to fetch the uploaded content',
      { epoch: 3, message: `${NO_BYTES} cannot be had any more: it is gone. …` },
    ],
  ])('ranks the failure report of a node %s below every other outcome', (_case, report) => {
    const without = (more: JsonObject) => {
      const base = outcome(3, 1, 0, 4);
      return { ...base, payload: { ...base.payload, state: 'error', exitCode: null, startedAt: null, ...more } };
    };
    const shown = (...outcomes: AccountLogEntry[]) => viewOf(submitted, ...outcomes).get('job', id(9))?.outcome?.state;
    expect(shown(without(report))).toBe('error');
    // A standalone node writes in epoch 0.
    for (const epoch of [0, 1]) {
      expect(shown(without(report), outcome(epoch, 1, 10, 5))).toBe('ok');
      expect(shown(outcome(epoch, 1, 10, 3), without(report))).toBe('ok');
    }
    expect(shown(outcome(1, 1, 10, 3), without({ message: 'The job was started 3 times.' }))).toBe('error');
    expect(shown(outcome(1, 1, 10, 3), without({ state: 'deleted' }))).toBe('deleted');
  });

  it('includes extra files only from the winning run', () => {
    const more = (epoch: number, attempt: number, paths: string[], part = 0) => {
      const files = paths.map((path) => ({ role: 'extra', path, blob: 'b', size: 1 }));
      return entry('dataset.files', { id: id(2), part, epoch, attempt, files }, 7);
    };
    const found = (epoch: number, attempt: number) => {
      const content = {
        state: 'ok',
        extension: 'txt',
        files: [],
        size: 1,
        peek: '',
        blurb: '',
        info: '',
        metadata: {},
      };
      const { output: _, ...payload } = output.payload;
      return entry('dataset.created', { ...payload, content, made: { epoch, attempt } }, 1);
    };
    const paths = (...entries: AccountLogEntry[]) => {
      const view = viewOf(history, submitted, ...entries);
      const dataset = view.get('dataset', id(2));
      return dataset && getDatasetContent(view, dataset)?.files.map(({ path }) => path);
    };
    const lost = [outcome(1, 1, 10, 5), more(1, 1, ['a']), more(1, 1, ['b'], 1)];
    expect(paths(output, ...lost)).toEqual(['a', 'b']);
    expect(paths(output, ...lost, outcome(1, 2, 10, 8))).toEqual([]);
    expect(paths(output, ...lost, outcome(1, 2, 10, 8), more(1, 2, ['c']))).toEqual(['c']);
    expect(paths(output, outcome(1, 1, 10, 5), more(1, 2, ['early']))).toEqual([]);
    expect(paths(found(1, 1), more(1, 1, ['a']))).toEqual(['a']);
    expect(paths(found(1, 1), more(1, 1, ['a']), found(1, 2))).toEqual([]);
  });

  it('does not let a late creation override the hid that the home node assigned', () => {
    const settled = entry('item.hid', { kind: 'dataset', id: id(2), hid: 7 }, 0);
    const view = viewOf(history, settled, output);
    expect(view.get('dataset', id(2))).toMatchObject({ hid: 1, settledHid: 7 });
    expect(view.nextHid(id(1))).toBe(8);
  });

  it('remembers every attempt of a job', () => {
    const started = (attempt: number) =>
      entry('job.started', { id: id(9), attempt, executor: `e${attempt}`, startedAt: attempt });
    expect(viewOf(started(2), submitted, started(1)).get('job', id(9))).toMatchObject({
      attempts: { 1: { executor: 'e1', startedAt: 1 }, 2: { executor: 'e2', startedAt: 2 } },
      cancelled: false,
    });
  });
});
