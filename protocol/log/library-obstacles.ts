/** Finds parts of libraries that 0.2.0 would not see, because it reads a library from its creator's log alone. */
import { CONTRIBUTIONS } from '../account/kinds/library-parts.js';
import type { Store } from '../runtime/store/store.js';
import { below, LOG_NAMESPACE } from './namespaces.js';

export async function libraryObstacles(store: Pick<Store, 'iterate'>): Promise<string[]> {
  for await (const _ of store.iterate(LOG_NAMESPACE.listed, below(`${CONTRIBUTIONS}/libraryLink`))) {
    return [
      "a data library was changed on a node other than its creator's home node, and 0.2.0 would miss those datasets and restrictions",
    ];
  }
  return [];
}
