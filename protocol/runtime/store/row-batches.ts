/**
 * Reads a LevelDB iterator in batches. A closed iterator keeps its last batch in native memory until it is collected,
 * and V8 does not know of that memory. A scan in pages hardly grows the heap, so no major collection would run, and the
 * process would grow with the number of rows.
 */
type Row = [key: string, value: Uint8Array];

export interface RowIterator {
  nextv(size: number): Promise<Row[]>;
  close(): Promise<void>;
}

/** Most ranges are short, and the iterator reserves space for the whole batch. */
const FIRST_BATCH_ROWS = 16;
const BATCH_ROWS = 1000;
const ROW_OVERHEAD_BYTES = 100;
const STAND_IN_BYTES_MIN = 4096;

/** Buffers that are never written, and that V8 counts in place of an iterator's native memory. */
const standIns = new WeakMap<RowIterator, Buffer>();

export async function* readRowBatches(iterator: RowIterator): AsyncGenerator<Row[], void, undefined> {
  let last: Row[] = [];
  try {
    for (let rows = await iterator.nextv(FIRST_BATCH_ROWS); rows.length > 0; rows = await iterator.nextv(BATCH_ROWS)) {
      last = rows;
      yield rows;
    }
  } finally {
    const bytes = last.reduce((sum, [key, value]) => sum + key.length + value.length + ROW_OVERHEAD_BYTES, 0);
    if (bytes >= STAND_IN_BYTES_MIN) standIns.set(iterator, Buffer.allocUnsafeSlow(bytes));
    await iterator.close();
  }
}
