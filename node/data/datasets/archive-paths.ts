/** What files are called in an archive that is downloaded. Names are people's own, and no name leads out of its folder. */
import { mainFile } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { NESTING_MAX, placesIn } from '../collections/places.js';
import type { DatasetFacts, ItemFacts } from './facts.js';

/** The longest name, in characters. */
const NAME_CHARS_MAX = 150;

export interface ArchivedDataset {
  id: string;
  path: string;
}

/** One part of a path: without slashes, control characters, and what Windows refuses. */
export function fileName(name: string): string {
  const plain = Array.from(name, (one) => (one < ' ' || '/\\:*?"<>|\u007f'.includes(one) ? '_' : one));
  const short = plain.slice(0, NAME_CHARS_MAX).join('').trim();
  return /^\.*$/.test(short) ? `_${short}` : short;
}

/** Keeps two files from having one path: the second gets a number. */
export class FreePaths {
  private readonly taken = new Set<string>();

  free(folder: string, name: string, extension: string): string {
    for (let number = 1; ; number += 1) {
      const path = `${folder}${name}${number === 1 ? '' : ` (${number})`}${extension}`;
      // There are systems on which upper case makes no difference.
      const key = path.toLowerCase();
      if (this.taken.has(key)) continue;
      this.taken.add(key);
      return path;
    }
  }
}

/** Everything that has bytes in a collection: `name/element/forward.fastq`. */
export function collectionPaths(
  view: AccountView,
  item: Extract<ItemFacts, { kind: 'collection' }>,
  facts: (id: string) => DatasetFacts,
  paths = new FreePaths(),
  above = '',
): ArchivedDataset[] {
  const found: ArchivedDataset[] = [];
  const visit = (record: typeof item.record, folder: string, depth: number) => {
    for (const { identifier, dataset, collection } of placesIn(view, record)) {
      const name = fileName(identifier);
      if (collection && depth < NESTING_MAX) visit(collection, `${folder}${name}/`, depth + 1);
      if (dataset && hasBytes(facts(dataset.id))) {
        found.push({ id: dataset.id, path: paths.free(folder, name, endingOf(facts(dataset.id), identifier)) });
      }
    }
  };
  visit(item.record, `${above}${fileName(item.record.name)}/`, 0);
  return found;
}

/** Datasets by number and name, collections as folders. The files of each item come when they are asked for. */
export function* historyPaths(
  view: AccountView,
  items: Iterable<ItemFacts>,
  facts: (id: string) => DatasetFacts,
  folder: string,
): Iterable<ArchivedDataset[]> {
  const paths = new FreePaths();
  const above = `${fileName(folder)}/`;
  for (const item of items) {
    const name = `${item.hid} ${fileName(item.record.name)}`;
    if (item.kind === 'collection') yield collectionPaths(view, item, facts, paths, `${above}${item.hid} `);
    else yield hasBytes(item) ? [{ id: item.id, path: paths.free(above, name, endingOf(item, item.record.name)) }] : [];
  }
}

/** What stays at another node is left out. */
export function hasBytes({ purged, content, state, staysAt }: DatasetFacts): boolean {
  if (purged || staysAt !== undefined) return false;
  return (state === 'ok' || state === 'empty') && mainFile(content) !== undefined;
}

function endingOf({ extension }: DatasetFacts, name: string): string {
  return name.toLowerCase().endsWith(`.${extension.toLowerCase()}`) ? '' : `.${fileName(extension)}`;
}
