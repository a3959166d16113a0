/** Finds parts of libraries that 0.2.0 would not see, because it reads a library from its creator's log alone. */
import { LIBRARY_CONTRIBUTIONS_INDEX_KEY } from '../account/kinds/library-parts.js';
import type { KeyValueStore } from '../runtime/store/store.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder } from './namespaces.js';

export async function findLibraryDowngradeBlockers(store: Pick<KeyValueStore, 'iterate'>): Promise<string[]> {
  for await (const _ of store.iterate(
    ACCOUNT_LOG_DB_NAMESPACES.listed,
    keyRangeUnder(`${LIBRARY_CONTRIBUTIONS_INDEX_KEY}/libraryLink`),
  )) {
    return [
      "a data library was changed on a node other than its creator's home node, and 0.2.0 would miss those datasets and restrictions",
    ];
  }
  return [];
}
