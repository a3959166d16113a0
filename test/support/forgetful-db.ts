/**
 * Wraps a real LevelDB to simulate a power failure, by undoing all batches written since the last synced one. As in
 * LevelDB, a synced batch makes all earlier ones durable, because they share one log.
 */
import { type LevelDatabase, openLevel } from '../../protocol/runtime/store/store.js';

type Op = { type: 'put'; key: string; value: Uint8Array } | { type: 'del'; key: string };

export class PowerLossDb {
  private db: LevelDatabase | undefined;
  private write: ((ops: Op[], options: { sync: boolean }) => Promise<void>) | undefined;
  /** Previous values of the keys changed by unsynced batches. */
  private readonly before = new Map<string, Uint8Array | undefined>();

  /** Opens the wrapped database. Pass it as a dependency of `openStore`. */
  readonly openDb = async (folder: string): Promise<LevelDatabase> => {
    const db = await openLevel(folder);
    const write = db.batch.bind(db) as NonNullable<typeof this.write>;
    const batch = async (ops: Op[], options: { sync?: boolean } = {}) => {
      const isSynced = options.sync === true;
      if (!isSynced) {
        for (const { key } of ops) if (!this.before.has(key)) this.before.set(key, await db.get(key));
      }
      await write(ops, { sync: isSynced });
      if (isSynced) this.before.clear();
    };
    Object.defineProperty(db, 'batch', { value: batch });
    this.db = db;
    this.write = write;
    return db;
  };

  /** Simulates the power failure by undoing unsynced writes. Call it just before closing the store. */
  async cut(): Promise<void> {
    if (this.db?.status !== 'open') throw new Error('the database is not open');
    const back = Array.from(
      this.before,
      ([key, value]): Op => (value === undefined ? { type: 'del', key } : { type: 'put', key, value }),
    );
    this.before.clear();
    await this.write?.(back, { sync: true });
  }
}
