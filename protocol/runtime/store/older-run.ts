/**
 * Detects that an older release has run on a data folder. Every release counts its starts in the boot number, but only
 * those since 0.6.0 note that number in the store, so a gap is a start of an older one.
 */
import { isMarkerBefore050, LAST_WRITE_BATCH_MARKER_KEY } from './batch-mark.js';
import { type KeyValueStore, parseStoredJson } from './store.js';

const ROW = { ns: 'lineage', key: 'release' };

/**
 * Notes the start that follows the boot number `boot`. Call before any other write to the store. Returns the boot number
 * of the last start after a downgrade, or 0 if there was none. An upgrade from 0.5.0 alone does not count.
 */
export async function noteReleaseStart(store: Pick<KeyValueStore, 'get' | 'commit'>, boot: number): Promise<number> {
  const last = parseStoredJson<{ boot: number; olderRun: number }>(await store.get(ROW.ns, ROW.key));
  const marker = await store.get(LAST_WRITE_BATCH_MARKER_KEY.ns, LAST_WRITE_BATCH_MARKER_KEY.key);
  const hasOlderRun = last ? last.boot < boot : isMarkerBefore050(Buffer.from(marker ?? []).toString());
  const olderRun = hasOlderRun ? boot : (last?.olderRun ?? 0);
  await store.commit([{ ...ROW, value: JSON.stringify({ boot: boot + 1, olderRun }) }]);
  return olderRun;
}
