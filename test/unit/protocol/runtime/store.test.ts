import { mkdirSync, readdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { describeError } from '../../../../protocol/runtime/errors.js';
import { COMMIT_GROUP_LIMITS } from '../../../../protocol/runtime/store/commit-group.js';
import {
  type KeyValueStore,
  type KeyValueStoreDeps,
  type LevelDatabase,
  openLevel,
  openStore,
} from '../../../../protocol/runtime/store/store.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore, MemoryStoreRows } from '../../../support/memory-store.js';
import { scratchFolder } from '../../../support/processes.js';

const scratch = scratchFolder();
afterAll(() => scratch.remove());
let count = 0;
const fresh = () => join(scratch.path, `store-${count++}`);
const text = (bytes: Uint8Array | undefined) => (bytes === undefined ? undefined : Buffer.from(bytes).toString());

const disks = new Map<string, MemoryStoreRows>();
const STORES: [name: string, open: (folder: string) => Promise<KeyValueStore>][] = [
  ['the store', (folder) => openStore(folder)],
  [
    'the store in memory',
    async (folder) => {
      const rows = disks.get(folder) ?? new MemoryStoreRows();
      disks.set(folder, rows);
      return new MemoryStore(rows, async (save) => save());
    },
  ],
];

describe.each(STORES)('%s', (_name, open) => {
  it('persists acknowledged writes across reopening, in separate namespaces', async () => {
    const folder = fresh();
    const store = await open(folder);
    await store.commit([
      { ns: 'a', key: 'k', value: 'one' },
      { ns: 'ab', key: 'k', value: 'two' },
    ]);
    await store.commit([{ ns: 'a', key: 'gone', value: 'x' }]);
    await store.commit([{ ns: 'a', key: 'gone', delete: true }]);
    await store.close();
    const again = await open(folder);
    expect(text(await again.get('a', 'k'))).toBe('one');
    expect(await again.get('a', 'gone')).toBeUndefined();
    const keys: string[] = [];
    for await (const [key] of again.iterate('a')) keys.push(key);
    expect(keys).toEqual(['k']);
    expect(text(again.getSync('ab', 'k'))).toBe('two');
    expect(again.getSync('a', 'gone')).toBeUndefined();
    await again.close();
    expect(() => again.getSync('a', 'k')).toThrow(expect.objectContaining({ code: 'store/failed' }));
  });

  it('commits a thousand concurrent writes, and iterates in order, by range and in reverse', async () => {
    const store = await open(fresh());
    const names = Array.from({ length: 1000 }, (_, index) => String(index).padStart(4, '0'));
    await Promise.all(names.map((key) => store.commit([{ ns: 'n', key, value: key }])));
    const read = async (range: object) => {
      const keys: string[] = [];
      for await (const [key] of store.iterate('n', range)) keys.push(key);
      return keys;
    };
    expect(await read({})).toEqual(names);
    expect(await read({ gt: '0010', lt: '0013' })).toEqual(['0011', '0012']);
    expect(await read({ reverse: true, limit: 2 })).toEqual(['0999', '0998']);
    await store.close();
  });

  it('rejects writes after it was closed', async () => {
    const store = await open(fresh());
    await store.close();
    await expect(store.commit([{ ns: 'a', key: 'k', value: 'v' }])).rejects.toMatchObject({ code: 'store/failed' });
  });

  it('iterates exactly one namespace, whatever characters its keys contain', async () => {
    const store = await open(fresh());
    const keys = ['a', 'z', '\u00ff', '\uffff', '\u{1f9ec}'];
    await store.commit(keys.map((key) => ({ ns: 'n', key, value: 'v' })));
    await store.commit([{ ns: 'n!', key: 'other', value: 'v' }]);
    expect((await all(store, 'n')).sort()).toEqual([...keys].sort());
    await store.close();
  });
});

describe('the store on disk', () => {
  it('reports that it is already open elsewhere', async () => {
    const folder = fresh();
    const store = await openStore(folder);
    await expect(openStore(folder)).rejects.toMatchObject({ code: 'store/locked' });
    await store.close();
  });

  it('refuses to open a damaged store, names the folder, and does not create an empty one instead', async () => {
    const folder = fresh();
    const store = await openStore(folder);
    await store.commit([{ ns: 'a', key: 'k', value: 'one' }]);
    await store.close();
    rmSync(join(folder, 'CURRENT'));
    await expect(openStore(folder)).rejects.toMatchObject({ code: 'store/corrupt', data: { folder } });
    const other = fresh();
    const second = await openStore(other);
    await second.commit([{ ns: 'a', key: 'k', value: 'one' }]);
    await second.close();
    const manifest = readdirSync(other).find((name) => name.startsWith('MANIFEST')) as string;
    truncateSync(join(other, manifest), 3);
    await expect(openStore(other)).rejects.toMatchObject({ code: 'store/corrupt' });
    expect(readdirSync(other)).toContain(manifest);
  });

  it('opens a folder whose creation was interrupted before any data was written', async () => {
    const folder = fresh();
    mkdirSync(folder);
    writeFileSync(join(folder, 'LOCK'), '');
    const store = await openStore(folder);
    await store.commit([{ ns: 'a', key: 'k', value: 'v' }]);
    await store.close();
  });
});

async function all(store: KeyValueStore, ns: string): Promise<string[]> {
  const keys: string[] = [];
  for await (const [key] of store.iterate(ns)) keys.push(key);
  return keys;
}

/** Simulates a disk that can fill up. While it is full, writes and opening fail as they do in LevelDB. */
class FullDisk implements Omit<KeyValueStoreDeps, 'clock'> {
  isFull = false;
  opened = 0;
  private db: LevelDatabase | undefined;

  openDb = async (folder: string): Promise<LevelDatabase> => {
    if (this.isFull) throw new Error('IO error: no space left on device');
    const db = await openLevel(folder);
    this.opened += 1;
    this.db = db;
    const write = db.batch.bind(db) as (...args: unknown[]) => Promise<void>;
    let isBroken = false;
    const batch = async (...args: unknown[]) => {
      // After one failed write, LevelDB rejects all writes until it is reopened, even if space is available.
      isBroken ||= this.isFull;
      if (isBroken) throw new Error('IO error: No space left on device');
      await write(...args);
    };
    Object.defineProperty(db, 'batch', { value: batch });
    return db;
  };

  tryDisk = async (): Promise<void> => {
    if (this.isFull) throw Object.assign(new Error('ENOSPC: no space left on device, write'), { code: 'ENOSPC' });
  };

  /** Makes the free-space probe succeed although the disk is full, so that reopening fails. */
  passDiskProbe(): void {
    this.tryDisk = async () => {};
  }

  get status(): string | undefined {
    return this.db?.status;
  }
}

describe('the store on a full disk', () => {
  it('rejects writes, notifies failure listeners, stays readable, and recovers once there is space', async () => {
    const disk = new FullDisk();
    const store = await openStore(fresh(), disk);
    await store.commit([{ ns: 'a', key: 'kept', value: 'one' }]);
    let failures = 0;
    store.onFailure(() => failures++);
    disk.isFull = true;
    const behind: Promise<unknown>[] = [];
    for (let i = 0; i < 3; i++) behind.push(store.commit([{ ns: 'a', key: `lost${i}`, value: 'x' }]));
    for (const one of behind) await expect(one).rejects.toMatchObject({ code: 'store/full' });
    expect(failures).toBe(1);
    await expect(store.commit([{ ns: 'a', key: 'lost', value: 'x' }])).rejects.toMatchObject({ code: 'store/full' });
    expect(text(await store.get('a', 'kept'))).toBe('one');
    expect(disk.opened).toBe(1);
    disk.isFull = false;
    await store.commit([{ ns: 'a', key: 'after', value: 'two' }]);
    expect(disk.opened).toBe(2);
    expect(await all(store, 'a')).toEqual(['after', 'kept']);
    await store.close();
  });

  it('recovers even after reopening has failed for a while', async () => {
    const disk = new FullDisk();
    disk.passDiskProbe();
    const store = await openStore(fresh(), disk);
    await store.commit([{ ns: 'a', key: 'kept', value: 'one' }]);
    disk.isFull = true;
    await expect(store.commit([{ ns: 'a', key: 'x', value: 'x' }])).rejects.toMatchObject({ code: 'store/full' });
    await expect(store.commit([{ ns: 'a', key: 'x', value: 'x' }])).rejects.toMatchObject({ code: 'store/full' });
    expect(disk.status).toBe('closed');
    await expect(store.get('a', 'kept')).rejects.toMatchObject({ code: 'store/failed' });
    disk.isFull = false;
    await store.commit([{ ns: 'a', key: 'after', value: 'two' }]);
    expect(text(await store.get('a', 'kept'))).toBe('one');
    await store.close();
  });

  it('lets an open iterator continue while the database is reopened', async () => {
    const disk = new FullDisk();
    const store = await openStore(fresh(), disk);
    const keys = Array.from({ length: 5000 }, (_, index) => String(index).padStart(5, '0'));
    await store.commit(keys.map((key) => ({ ns: 'n', key, value: key })));
    for (const reverse of [false, true]) {
      disk.isFull = true;
      await expect(store.commit([{ ns: 'a', key: 'x', value: 'x' }])).rejects.toMatchObject({ code: 'store/full' });
      disk.isFull = false;
      const read: string[] = [];
      for await (const [key] of store.iterate('n', { reverse, limit: 4500 })) {
        read.push(key);
        if (read.length === 10) await store.commit([{ ns: 'a', key: 'again', value: 'v' }]);
      }
      expect(read).toEqual((reverse ? [...keys].reverse() : keys).slice(0, 4500));
    }
    expect(disk.opened).toBe(3);
    await store.close();
  });

  it('rejects the commit with an AggregateError when a failure listener throws', async () => {
    const disk = new FullDisk();
    const store = await openStore(fresh(), disk);
    store.onFailure(() => {
      throw new Error('a fault of ours');
    });
    disk.isFull = true;
    await expect(store.commit([{ ns: 'a', key: 'x', value: 'x' }])).rejects.toBeInstanceOf(AggregateError);
    disk.isFull = false;
    await store.commit([{ ns: 'a', key: 'after', value: 'two' }]);
    await store.close();
  });

  it('probes the real disk before closing the database, and removes the probe file', async () => {
    const disk = new FullDisk();
    const folder = fresh();
    const store = await openStore(folder, { openDb: disk.openDb });
    disk.isFull = true;
    await expect(store.commit([{ ns: 'a', key: 'x', value: 'x' }])).rejects.toMatchObject({ code: 'store/full' });
    disk.isFull = false;
    await store.commit([{ ns: 'a', key: 'x', value: 'x' }]);
    expect(readdirSync(folder)).not.toContain('room.tmp');
    await store.close();
  });
});

/** Simulates a failed fsync, after which the write may or may not be on disk. With `isDead`, the disk keeps failing. */
class FailingSync implements Omit<KeyValueStoreDeps, 'clock'> {
  next: 'works' | 'kept' | 'lost' = 'works';
  isDead = false;

  openDb = async (folder: string): Promise<LevelDatabase> => {
    if (this.isDead) throw new Error('IO error: Input/output error');
    const db = await openLevel(folder);
    const write = db.batch.bind(db) as (...args: unknown[]) => Promise<void>;
    let isBroken = false;
    const batch = async (...args: unknown[]) => {
      const { next } = this;
      this.next = 'works';
      if (!isBroken && next !== 'lost') await write(...args);
      isBroken ||= next !== 'works';
      if (isBroken) throw new Error('IO error: 000005.log: Input/output error');
    };
    Object.defineProperty(db, 'batch', { value: batch });
    return db;
  };

  tryDisk = async (): Promise<void> => {
    if (this.isDead) throw Object.assign(new Error('EIO: i/o error, fsync'), { code: 'EIO' });
  };
}

describe('the store after a failed sync', () => {
  const put = (key: string) => [{ ns: 'a', key, value: key }];

  it('confirms a batch that is found after reopening, and the batches queued behind it', async () => {
    const disk = new FailingSync();
    const store = await openStore(fresh(), disk);
    let failures = 0;
    store.onFailure(() => failures++);
    disk.next = 'kept';
    await Promise.all(['1', '2', '3'].map((key) => store.commit(put(key))));
    expect(failures).toBe(0);
    expect(await all(store, 'a')).toEqual(['1', '2', '3']);
    await store.close();
  });

  it('reports a retryable failure only when the batch is definitely not stored', async () => {
    const disk = new FailingSync();
    const folder = fresh();
    const store = await openStore(folder, disk);
    await store.commit(put('1'));
    disk.next = 'lost';
    await expect(store.commit(put('2'))).rejects.toMatchObject({ code: 'store/failed', kind: 'unavailable' });
    expect(await all(store, 'a')).toEqual(['1']);
    disk.next = 'lost';
    disk.isDead = true;
    await expect(store.commit(put('3'))).rejects.toMatchObject({ code: 'store/failed' });
    disk.isDead = false;
    await store.commit(put('4'));
    await store.close();
    const again = await openStore(folder);
    expect(await all(again, 'a')).toEqual(['1', '4']);
    await again.close();
  });

  it('reports an unknown outcome while it cannot be reopened, and fails later batches without writing them', async () => {
    const disk = new FailingSync();
    const store = await openStore(fresh(), disk);
    let failures = 0;
    store.onFailure(() => failures++);
    disk.next = 'kept';
    disk.isDead = true;
    const error = await store.commit(put('1')).catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ code: 'store/unknown', kind: 'doubtful' });
    expect(describeError(error)).toMatch(/Input\/output error.*not known.*before you repeat it/);
    expect(failures).toBe(1);
    await expect(store.commit(put('2'))).rejects.toMatchObject({ code: 'store/failed' });
    disk.isDead = false;
    await store.commit(put('3'));
    expect(await all(store, 'a')).toEqual(['1', '3']);
    await store.close();
  });
});

describe('the store of a server', () => {
  it.each([
    ['writes the commits of consecutive turns as one batch', 0, 10],
    ['ends a batch at its time limit', COMMIT_GROUP_LIMITS.ms / 3 + 1, 4],
  ])('%s', async (_, turnMs, firstSize) => {
    const clock = new ManualClock();
    const store = await openStore(fresh(), { clock });
    const sizes: number[] = [];
    store.onBatch?.((event) => event.is === 'ended' && sizes.push(event.commits));
    const saved: Promise<void>[] = [];
    for (let number = 0; number < 10; number++) {
      const nextTurn = yieldToEventLoop();
      clock.advance(turnMs);
      saved.push(store.commit([{ ns: 'a', key: `${number}`, value: 'v' }]));
      await nextTurn;
    }
    await Promise.all([store.close(), ...saved]);
    expect(sizes[0]).toBe(firstSize);
  });
});
