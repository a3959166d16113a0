import { createHash } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { findLevelDbLogCorruptionOffset } from '../../../../protocol/runtime/store/leveldb-log.js';
import {
  findLevelDbTableCorruptionOffset,
  readLiveLevelDbTableSizes,
} from '../../../../protocol/runtime/store/leveldb-table.js';
import { openStore } from '../../../../protocol/runtime/store/store.js';
import { findLevelDbDamage } from '../../../../protocol/runtime/store/store-check.js';
import { scratchFolder } from '../../../support/processes.js';

const scratch = scratchFolder();
const closed = join(scratch.path, 'closed');
const crashed = join(scratch.path, 'crashed');
let log: Buffer;
let lastRecordAt: number;

/** Creates a cleanly closed store, and a copy taken just before closing to simulate a crash. */
beforeAll(async () => {
  const store = await openStore(closed);
  const sizes: number[] = [];
  for (let index = 0; index < 60; index++) {
    sizes.push(readFileSync(onlyLog(closed)).length);
    await store.commit([{ ns: 'n', key: String(index), value: Buffer.alloc(50 + index * 40, index) }]);
  }
  lastRecordAt = sizes.at(-1) as number;
  cpSync(closed, crashed, { recursive: true });
  await store.close();
  log = readFileSync(onlyLog(crashed));
});
afterAll(() => scratch.remove());

function onlyLog(folder: string): string {
  return join(folder, readdirSync(folder).find((name) => name.endsWith('.log')) as string);
}

function copyOf(folder: string): string {
  const copy = join(scratch.path, `copy-${readdirSync(scratch.path).length}`);
  cpSync(folder, copy, { recursive: true });
  return copy;
}

describe('the integrity check before opening a store', () => {
  it('passes after a clean close and after a crash', () => {
    expect(log.length).toBeGreaterThan(2 * 32 * 1024);
    expect(findLevelDbDamage(closed)).toBeUndefined();
    expect(findLevelDbDamage(crashed)).toBeUndefined();
    expect(findLevelDbDamage(join(scratch.path, 'nothing'))).toBeUndefined();
    expect(findLevelDbDamage(join(scratch.path, 'nothing'), { mustExist: true })).toBe('its files are missing');
  });

  it('accepts a write-ahead log that a crash truncated at any point', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: log.length }), (end) => {
        expect(findLevelDbLogCorruptionOffset(log.subarray(0, end))).toBeUndefined();
      }),
    );
  });

  it('detects any changed byte before the last record after a crash', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: lastRecordAt - 1 }), fc.integer({ min: 1, max: 255 }), (at, mask) => {
        const changed = Buffer.from(log);
        changed[at] = (changed[at] as number) ^ mask;
        // The zero padding at the end of a block is not part of any record.
        if (log.subarray(at - (at % 32_768), at + 1).length > 32_761 && log[at] === 0) return;
        expect(findLevelDbLogCorruptionOffset(changed)).toBeLessThanOrEqual(at);
      }),
    );
  });

  it.each([4, 5])('detects a corrupt length (header byte %i) that hides the rest of the last block', (offset) => {
    const lastBlockAt = lastRecordAt - (lastRecordAt % 32_768);
    const changed = Buffer.from(log);
    changed[lastBlockAt + offset] = changed.readUInt8(lastBlockAt + offset) ^ 0x40;
    expect(findLevelDbLogCorruptionOffset(changed)).toBe(lastBlockAt);
  });

  it.each([0, 0xff, 0x5a])('detects a sector filled with %i that hides the rest of the last block', (byte) => {
    const lastBlockAt = lastRecordAt - (lastRecordAt % 32_768);
    expect(lastRecordAt - lastBlockAt).toBeGreaterThan(4096);
    for (let at = lastBlockAt; at + 512 <= lastRecordAt; at += 512)
      expect(findLevelDbLogCorruptionOffset(Buffer.from(log).fill(byte, at, at + 512))).toBeLessThan(at + 512);
  });

  it('accepts a last record of which a power cut lost any sector', () => {
    for (let at = lastRecordAt - (lastRecordAt % 512); at < log.length; at += 512) {
      const torn = Buffer.from(log).fill(0, Math.max(at, lastRecordAt), Math.min(at + 512, log.length));
      expect(findLevelDbLogCorruptionOffset(torn)).toBeUndefined();
    }
  });

  it('detects a changed record that only a torn one follows, and a lost block', () => {
    const changed = Buffer.from(log.subarray(0, lastRecordAt + 20)).fill(0xff, lastRecordAt - 9, lastRecordAt);
    expect(findLevelDbLogCorruptionOffset(changed)).toBeLessThan(lastRecordAt);
    expect(findLevelDbLogCorruptionOffset(log.subarray(32_768))).toBe(0);
  });

  it("accepts a torn record that contains another store's log", async () => {
    const folder = copyOf(closed);
    const store = await openStore(folder);
    await store.commit([{ ns: 'n', key: 'first', value: 'whole' }]);
    await store.commit([{ ns: 'n', key: 'upload', value: log.subarray(0, 5000) }]);
    const torn = readFileSync(onlyLog(folder)).subarray(0, -1000);
    await store.close();
    expect(findLevelDbLogCorruptionOffset(torn)).toBeUndefined();
  });

  it('accepts a torn end only in the newest log that has changes, and misses no older log', () => {
    const folder = copyOf(crashed);
    const [older, newer] = [onlyLog(folder), join(folder, '000900.log')];
    writeFileSync(newer, log);
    expect(findLevelDbDamage(folder)).toBeUndefined();
    truncateSync(older, log.length - 1);
    expect(findLevelDbDamage(folder)).toMatch(/is cut short, and 000900.log has further changes/);
    truncateSync(newer, 0);
    expect(findLevelDbDamage(folder)).toBeUndefined();
    rmSync(older);
    expect(findLevelDbDamage(folder)).toMatch(/^the log \d+, which MANIFEST-\d+ names, is missing$/);
  });

  it('names a truncated, modified or missing file after a clean close', async () => {
    const name = (path: string) => path.split('/').at(-1) as string;
    const shorter = copyOf(closed);
    truncateSync(onlyLog(shorter), lastRecordAt);
    const other = copyOf(closed);
    const content = readFileSync(onlyLog(other));
    content[content.length - 1] = (content.at(-1) as number) ^ 1;
    writeFileSync(onlyLog(other), content);
    const incomplete = copyOf(closed);
    rmSync(onlyLog(incomplete));
    for (const folder of [shorter, other, incomplete]) {
      const files = readdirSync(folder).map((file) => [file, readFileSync(join(folder, file), 'latin1')]);
      await expect(openStore(folder)).rejects.toMatchObject({ code: 'store/corrupt' });
      expect(readdirSync(folder).map((file) => [file, readFileSync(join(folder, file), 'latin1')])).toEqual(files);
    }
    expect(findLevelDbDamage(shorter)).toContain(name(onlyLog(closed)));
    expect(findLevelDbDamage(other)).toContain(`${name(onlyLog(closed))} has changed`);
    expect(findLevelDbDamage(incomplete)).toBe('its log file is missing');
  });

  it('uses a SEAL file that is removed on opening and rewritten on closing', async () => {
    const folder = copyOf(closed);
    const store = await openStore(folder);
    expect(readdirSync(folder)).not.toContain('SEAL');
    await store.commit([{ ns: 'n', key: 'more', value: 'm' }]);
    await store.close();
    expect(readdirSync(folder)).toContain('SEAL');
    expect(findLevelDbDamage(folder)).toBeUndefined();
    const again = await openStore(folder);
    expect(Buffer.from((await again.get('n', '59')) as Uint8Array).length).toBe(50 + 59 * 40);
    await again.close();
  });
});

describe('the tables of a store after a crash', () => {
  const folder = join(scratch.path, 'tables');
  let name: string;
  let table: Buffer;

  /**
   * Opening a store converts its write-ahead log into a table. Copy the store while it is open, to simulate a crash.
   */
  beforeAll(async () => {
    const live = join(scratch.path, 'tables-live');
    for (let round = 0; round < 2; round++) {
      const store = await openStore(live);
      for (let index = 0; index < 400; index++) {
        // Mix compressible and incompressible values.
        const random = Buffer.from(sha512Chain(`${round}/${index}`));
        const value = index % 2 === 0 ? random : Buffer.alloc(300, index);
        await store.commit([{ ns: 'n', key: `${index}`, value }]);
      }
      await store.close();
    }
    const store = await openStore(live);
    cpSync(live, folder, { recursive: true });
    await store.close();
    name = tables(folder).at(-1) as string;
    table = readFileSync(join(folder, name));
  });

  const tables = (of: string) =>
    readdirSync(of)
      .filter((file) => file.endsWith('.ldb'))
      .sort();
  const manifestOf = (of: string) => readFileSync(join(of, readFileSync(join(of, 'CURRENT'), 'utf8').trim()));

  it('pass the check and match the manifest', () => {
    expect(findLevelDbDamage(folder)).toBeUndefined();
    expect(tables(folder).length).toBeGreaterThan(1);
    const numbers = [...(readLiveLevelDbTableSizes(manifestOf(folder)) ?? [])];
    const found = tables(folder).map((file) => [Number.parseInt(file, 10), statSync(join(folder, file)).size]);
    expect(numbers.sort()).toEqual(found.sort());
  });

  it('fail the check when any byte is changed', async () => {
    expect(table.length).toBeGreaterThan(100_000);
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: table.length - 1 }), fc.integer({ min: 1, max: 255 }), (at, mask) => {
        const changed = Buffer.from(table);
        changed[at] = (changed[at] as number) ^ mask;
        expect(findLevelDbTableCorruptionOffset(changed)).toBeLessThanOrEqual(at + 48);
      }),
      { numRuns: 300 },
    );
  });

  it('fail the check when any bit of the footer is changed', () => {
    for (let at = table.length - 48; at < table.length; at++) {
      for (let bit = 0; bit < 8; bit++) {
        const changed = Buffer.from(table);
        changed[at] = (changed[at] as number) ^ (1 << bit);
        expect(findLevelDbTableCorruptionOffset(changed)).toBeLessThanOrEqual(at);
      }
    }
  });

  it('fail the check when truncated or replaced by random bytes', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: table.length - 1 }), (end) => {
        expect(findLevelDbTableCorruptionOffset(table.subarray(0, end))).toBeDefined();
      }),
      { numRuns: 50 },
    );
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        expect(findLevelDbTableCorruptionOffset(bytes)).toBeDefined();
      }),
    );
  });

  it('are named when damaged, missing or truncated, and the store is not opened', async () => {
    const changed = copyOf(folder);
    const bytes = Buffer.from(table);
    bytes[5000] = (bytes[5000] as number) ^ 1;
    writeFileSync(join(changed, name), bytes);
    await expect(openStore(changed)).rejects.toMatchObject({
      code: 'store/corrupt',
      message: expect.stringMatching(new RegExp(`the file ${name} is damaged at byte \\d+\\.$`)),
    });
    expect(readFileSync(join(changed, name))).toEqual(bytes);
    const missing = copyOf(folder);
    rmSync(join(missing, name));
    expect(findLevelDbDamage(missing)).toBe(`the table ${Number.parseInt(name, 10)} is missing`);
    const cut = copyOf(folder);
    truncateSync(join(cut, name), table.length - 1);
    expect(findLevelDbDamage(cut)).toContain(`the file ${name} has ${table.length - 1} bytes`);
  });

  it('are ignored when left over from an interrupted compaction', () => {
    const copy = copyOf(folder);
    writeFileSync(join(copy, '000999.ldb'), table.subarray(0, 1000));
    expect(findLevelDbDamage(copy)).toBeUndefined();
  });

  it('are named in every read error when they become corrupt while open, and other data stays readable', async () => {
    const copy = copyOf(folder);
    const store = await openStore(copy);
    for (const file of tables(copy)) {
      const bytes = readFileSync(join(copy, file));
      // Overwrite the file in place instead of replacing it, because the store has it open.
      bytes.fill(0xff, 1000, bytes.length - 2000);
      writeFileSync(join(copy, file), bytes);
    }
    await store.commit([{ ns: 'n', key: 'new', value: 'read' }]);
    const all = async () => {
      for await (const _ of store.iterate('n'));
    };
    for (let times = 0; times < 2; times++) {
      await expect(all()).rejects.toMatchObject({
        code: 'store/damaged',
        message: expect.stringMatching(/the file \d+\.ldb is damaged at byte \d+\.$/),
        mend: expect.stringContaining('restore the folder from a backup'),
      });
    }
    expect(Buffer.from((await store.get('n', 'new')) ?? []).toString()).toBe('read');
    await store.close();
  });
});

/** Returns deterministic, incompressible bytes for a seed. */
function sha512Chain(seed: string): Uint8Array {
  const parts: Buffer[] = [];
  for (let count = 0; count < 10; count++) parts.push(createHash('sha512').update(`${seed}/${count}`).digest());
  return Buffer.concat(parts);
}
