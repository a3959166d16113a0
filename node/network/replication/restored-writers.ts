/**
 * The writers whose journals went back in time, through a restore or a snapshot. Stored in `ledger.own`:
 * - `restored` → the writers
 * - `recovered` → those that a snapshot set back, each with the position up to which its entries were fetched
 */
import { z } from 'zod';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';

export const LEDGER_OWN_NAMESPACE = 'ledger.own';

export class RestoredWriters {
  private writers = new Set<string>();
  private recoveredPositions: Record<string, number> = {};

  constructor(private readonly store: KeyValueStore) {}

  async load(): Promise<void> {
    const restored = await this.store.get(LEDGER_OWN_NAMESPACE, 'restored');
    this.writers = new Set(restored && z.array(z.string()).parse(parseStoredJson(restored)));
    const recovered = await this.store.get(LEDGER_OWN_NAMESPACE, 'recovered');
    if (recovered) this.recoveredPositions = z.record(z.string(), z.number()).parse(parseStoredJson(recovered));
  }

  /** The segments of such a writer may have later entries than its journal, which came back from holders. */
  has(writer: string): boolean {
    return this.writers.has(writer);
  }

  /** A restore fetches its later entries by itself, so its writers need no recovery. */
  isRecovered(writer: string, position: number): boolean {
    const recovered = this.recoveredPositions[writer];
    return recovered === undefined ? this.has(writer) : position <= recovered;
  }

  markRecovered(writer: string, position: number): Promise<void> {
    this.recoveredPositions[writer] = Math.max(position, this.recoveredPositions[writer] ?? 0);
    return this.store.commit([
      createRestoredWritersOp([...this.writers.add(writer)]),
      { ns: LEDGER_OWN_NAMESPACE, key: 'recovered', value: JSON.stringify(this.recoveredPositions) },
    ]);
  }
}

export function createRestoredWritersOp(writers: readonly string[]): KeyValueWriteOp {
  return { ns: LEDGER_OWN_NAMESPACE, key: 'restored', value: JSON.stringify(writers) };
}
