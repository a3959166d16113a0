/** Examines a store's disk after a failed read or write. */
import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { yieldToEventLoop } from '../clock.js';
import { scanLevelDbTablesForDamage } from './store-check.js';

/** The free space needed to open the database, which may flush its write buffer once. */
const REOPEN_SPACE_BYTES = 4 * 1024 * 1024;

/** Scans all LevelDB table files for damage, yielding to the event loop after each. */
export async function describeDamage(folder: string): Promise<string | undefined> {
  for (const damage of scanLevelDbTablesForDamage(folder, Number.POSITIVE_INFINITY)) {
    if (damage !== undefined) return damage;
    await yieldToEventLoop();
  }
  return undefined;
}

/** Writes a probe file, to detect a full disk before closing the database. */
export async function tryDisk(folder: string): Promise<void> {
  const path = join(folder, 'room.tmp');
  try {
    const file = await open(path, 'w');
    try {
      await file.writeFile(Buffer.alloc(REOPEN_SPACE_BYTES));
      await file.sync();
    } finally {
      await file.close();
    }
  } finally {
    await rm(path, { force: true });
  }
}
