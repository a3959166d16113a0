/** Finds parts of libraries that 0.2.0 would not see, because it reads a library from its creator's log alone. */
import { LIBRARY_CONTRIBUTIONS_KEY } from '../account/kinds/library-parts.js';
import type { Store } from '../runtime/store/store.js';
import { keyRangeUnder, LOG_NAMESPACE } from './namespaces.js';

export async function findLibraryDowngradeBlockers(store: Pick<Store, 'iterate'>): Promise<string[]> {
  for await (const _ of store.iterate(
    LOG_NAMESPACE.listed,
    keyRangeUnder(`${LIBRARY_CONTRIBUTIONS_KEY}/libraryLink`),
  )) {
    return [
      "a data library was changed on a node other than its creator's home node, and 0.2.0 would miss those datasets and restrictions",
    ];
  }
  return [];
}
