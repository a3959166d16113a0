import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { deriveEntityId, EntityIdGenerator, entityIdSchema } from '../../../../protocol/wire/ids.js';
import {
  deferred,
  flushEventLoop,
  MemoryStore,
  SteppedTestClock,
  seededRandom,
} from '../../../fixtures/protocol/wire/fixture.js';
import { splitEntityId } from './parts-of-id.js';

function sourceOn(
  store: MemoryStore,
  clock: SteppedTestClock,
  nodeNumber: number | undefined = 7,
  seed = 1,
): EntityIdGenerator {
  return new EntityIdGenerator(
    { clock, store, random: seededRandom(seed), log: silentLogger },
    { namespace: 'ids', nodeNumber },
  );
}

/** Advances the clock in small steps, letting the work started by timers finish in between. */
async function pass(clock: SteppedTestClock, ms: number): Promise<void> {
  for (let left = ms; left > 0; left -= 500) {
    clock.pass(Math.min(500, left));
    await flushEventLoop();
  }
}

async function started(store = new MemoryStore(), clock = new SteppedTestClock(), nodeNumber?: number) {
  const source = sourceOn(store, clock, nodeNumber);
  await source.start();
  return source;
}

describe('entity ids', () => {
  it('are 16 lower-case hex digits that encode the time, the node number and a sequence', async () => {
    const clock = new SteppedTestClock(Date.UTC(2026, 0, 2, 3, 4, 5, 678));
    const source = await started(new MemoryStore(), clock, 4711);
    const id = source.next();
    expect(entityIdSchema.safeParse(id).success).toBe(true);
    expect(splitEntityId(id)).toEqual({ at: clock.now(), nodeNumber: 4711, sequence: 0 });
    expect(splitEntityId(source.next()).sequence).toBe(1);
  });

  it('overflow into the next millisecond after 32 ids', async () => {
    const clock = new SteppedTestClock();
    const source = await started(new MemoryStore(), clock);
    const ids = Array.from({ length: 33 }, () => source.next());
    expect(splitEntityId(ids[31] as string)).toMatchObject({ at: clock.now(), sequence: 31 });
    expect(splitEntityId(ids[32] as string)).toMatchObject({ at: clock.now() + 1, sequence: 0 });
  });

  it('are unique and increasing across clock jumps and crashes', async () => {
    const step = fc.oneof(
      fc.record({ kind: fc.constant('take' as const), count: fc.integer({ min: 1, max: 400 }) }),
      fc.record({ kind: fc.constant('clock' as const), by: fc.integer({ min: -3_600_000, max: 60_000 }) }),
      fc.record({ kind: fc.constant('jump' as const), by: fc.integer({ min: 0, max: 7_200_000 }) }),
      fc.record({ kind: fc.constant('crash' as const) }),
      fc.record({ kind: fc.constant('stop' as const) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), async (steps) => {
        const store = new MemoryStore();
        const clock = new SteppedTestClock();
        let source = await started(store, clock);
        let last = '';
        for (const one of steps) {
          if (one.kind === 'take') {
            for (let i = 0; i < one.count; i++) {
              const id = source.next();
              expect(id > last).toBe(true);
              last = id;
            }
            await flushEventLoop();
          } else if (one.kind === 'crash') {
            source = await started(store, clock);
          } else if (one.kind === 'stop') {
            await source.stop();
            source = await started(store, clock);
          } else clock.wall += one.by;
        }
      }),
      { numRuns: 60 },
    );
  });

  it('never exceed the persisted horizon, so that a crash cannot cause duplicates', async () => {
    const store = new MemoryStore();
    const clock = new SteppedTestClock();
    const source = await started(store, clock);
    const horizon = async () =>
      (JSON.parse(Buffer.from((await store.get('ids', 'horizon')) ?? []).toString()) as { horizonMs: number })
        .horizonMs;
    for (let i = 0; i < 200; i++) {
      clock.pass(777);
      const { at } = splitEntityId(source.next());
      expect(at - Date.UTC(2024, 0, 1)).toBeLessThanOrEqual(await horizon());
      await flushEventLoop();
    }
  });

  it('carry the current time on a first start, however late the first id is requested', async () => {
    for (const waitMs of [0, 1, 9000, 10_001, 60_000, 3_600_000]) {
      const clock = new SteppedTestClock();
      const source = await started(new MemoryStore(), clock);
      await pass(clock, waitMs);
      expect(splitEntityId(source.next()).at).toBe(clock.now());
      await source.stop();
    }
  });

  it('carry the current time after any idle period', async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 0, max: 120_000 }), { maxLength: 8 }), async (pauses) => {
        const clock = new SteppedTestClock();
        const source = await started(new MemoryStore(), clock);
        let last = source.next();
        for (const pause of pauses) {
          await pass(clock, pause);
          const id = source.next();
          expect(id > last).toBe(true);
          // Two ids requested in the same millisecond have the same timestamp.
          expect(splitEntityId(id).at).toBe(clock.now());
          last = id;
        }
        await source.stop();
      }),
      { numRuns: 30 },
    );
  });

  it('resume at the current time after a long stop, and above the horizon after a crash with the clock set back', async () => {
    const store = new MemoryStore();
    const clock = new SteppedTestClock();
    const first = await started(store, clock);
    const before = first.next();
    await first.stop();
    clock.pass(86_400_000);
    const second = await started(store, clock);
    expect(splitEntityId(second.next()).at).toBe(clock.now());
    const last = second.next();
    clock.wall -= 7_200_000;
    const third = await started(store, clock);
    const id = third.next();
    expect(id > last && last > before).toBe(true);
    expect(splitEntityId(id).at).toBeGreaterThan(clock.now() + 7_200_000);
  });

  it('cost one write every few seconds while idle, and none after stopping', async () => {
    const store = new MemoryStore();
    const clock = new SteppedTestClock();
    const source = await started(store, clock);
    const before = store.commits;
    await pass(clock, 60_000);
    expect(store.commits - before).toBeGreaterThan(5);
    expect(store.commits - before).toBeLessThanOrEqual(24);
    await source.stop();
    const stopped = store.commits;
    await pass(clock, 60_000);
    expect(store.commits).toBe(stopped);
  });

  it('are available after the machine was suspended for an hour', async () => {
    const clock = new SteppedTestClock();
    const source = await started(new MemoryStore(), clock);
    const before = source.next();
    // Simulate a suspend: time advances, but no timer fires.
    clock.wall += 3_600_000;
    clock.mono += 3_600_000;
    const first = source.next();
    expect(first > before).toBe(true);
    await flushEventLoop();
    expect(splitEntityId(source.next()).at).toBe(clock.now());
  });

  it('can be generated in a burst of 100,000', async () => {
    const source = await started();
    const ids = new Set(Array.from({ length: 100_000 }, () => source.next()));
    expect(ids.size).toBe(100_000);
  });

  it('can be generated in a burst of 100,000 on a stalled disk, and are not reused after a crash', async () => {
    for (const waitMs of [0, 4999, 7499, 9999, 10_000, 14_999, 60_000]) {
      const [store, clock] = [new MemoryStore(), new SteppedTestClock()];
      const source = await started(store, clock, 2 ** 18 - 1);
      store.hold = deferred().promise;
      clock.pass(waitMs);
      let last = '';
      for (let n = 0; n < 100_000; n++) {
        const id = source.next();
        if (id <= last) expect.fail(`${id} follows ${last}`);
        last = id;
      }
      expect(splitEntityId(last).nodeNumber).toBe(2 ** 18 - 1);
      store.hold = undefined;
      expect((await started(store, clock, 2 ** 18 - 1)).next() > last).toBe(true);
    }
  });

  it('fail with an error at the persisted horizon while the disk is stalled, and recover automatically', async () => {
    const store = new MemoryStore();
    const source = await started(store);
    const disk = deferred();
    store.hold = disk.promise;
    let given = 0;
    const takeAll = () => {
      while (given < 1_000_000) {
        source.next();
        given++;
      }
    };
    expect(takeAll).toThrow(expect.objectContaining({ code: 'wire/ids-exhausted' }));
    expect(given).toBeGreaterThan(300_000);
    disk.resolve();
    store.hold = undefined;
    await flushEventLoop();
    expect(source.next()).toMatch(/^[0-9a-f]{16}$/);
  });

  it('retry saving the horizon after a write failure', async () => {
    const store = new MemoryStore();
    const clock = new SteppedTestClock();
    const source = await started(store, clock);
    store.failing = true;
    clock.pass(6000);
    source.next();
    await flushEventLoop();
    store.failing = false;
    clock.pass(1000);
    await flushEventLoop();
    clock.pass(60_000);
    source.next();
    await flushEventLoop();
    expect(splitEntityId(source.next()).at).toBe(clock.now());
  });

  it('of a standalone node use a node number from the upper half, which survives a restart', async () => {
    const store = new MemoryStore();
    const clock = new SteppedTestClock();
    const first = new EntityIdGenerator(
      { clock, store, random: seededRandom(3), log: silentLogger },
      { namespace: 'ids', nodeNumber: undefined },
    );
    await first.start();
    const number = splitEntityId(first.next()).nodeNumber;
    expect(number).toBeGreaterThanOrEqual(2 ** 17);
    await first.stop();
    const second = new EntityIdGenerator(
      { clock, store, random: seededRandom(4), log: silentLogger },
      { namespace: 'ids', nodeNumber: undefined },
    );
    await second.start();
    expect(second.nodeNumber).toBe(number);
    second.setNodeNumber(12);
    expect(splitEntityId(second.next()).nodeNumber).toBe(12);
  });

  it('are not issued before start or after stop', async () => {
    const source = sourceOn(new MemoryStore(), new SteppedTestClock());
    expect(() => source.next()).toThrow(/between start and stop/);
    await source.start();
    await source.stop();
    expect(() => source.next()).toThrow(/between start and stop/);
  });
});

describe('derived ids', () => {
  it('depend only on the parent and the position', async () => {
    await fc.assert(
      fc.property(
        fc.stringMatching(/^[0-9a-f]{16}$/),
        fc.array(fc.oneof(fc.string(), fc.integer())),
        (parent, position) => {
          const id = deriveEntityId(parent, ...position);
          expect(id).toBe(deriveEntityId(parent, ...position));
          expect(entityIdSchema.safeParse(id).success).toBe(true);
          expect(deriveEntityId(parent, ...position, 0)).not.toBe(id);
        },
      ),
    );
  });

  it('distinguish positions that look the same when concatenated', () => {
    const parent = '0123456789abcdef';
    expect(
      new Set([
        deriveEntityId(parent, 'a', 'b'),
        deriveEntityId(parent, 'ab'),
        deriveEntityId(parent, 1),
        deriveEntityId(parent, '1'),
      ]).size,
    ).toBe(4);
  });
});
