/** Reads many records in slices, so that what needs them all at once finds them in memory. */
import type { AccountView, CollectionRecord } from '../../protocol/account/records.js';
import type { Slices } from '../../protocol/runtime/slices.js';
import { datasetsIn } from './places.js';

/** The datasets of a collection, however deep, and their jobs. */
export function readElements(view: AccountView, record: CollectionRecord, slices: Slices): Promise<void> {
  return slices.each(datasetsIn(view, record), ({ job }) => job !== undefined && view.get('job', job));
}
