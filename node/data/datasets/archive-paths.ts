/**
 * Chooses the file paths in a downloaded archive. User-supplied names are sanitised so that none escapes its folder.
 */
import { mainFile } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { NESTING_MAX, placesIn } from '../collections/places.js';
import type { DatasetFacts, ItemFacts } from './facts.js';

/** Maximum length of a file name, in characters. */
const NAME_CHARS_MAX = 150;

export interface ArchivedDataset {
  id: string;
  path: string;
}

/** Makes a name safe as a path segment: replaces slashes, control characters and characters that Windows forbids. */
export function fileName(name: string): string {
  const plain = Array.from(name, (one) => (one < ' ' || '/\\:*?"<>|\u007f'.includes(one) ? '_' : one));
  const short = plain.slice(0, NAME_CHARS_MAX).join('').trim();
  return /^\.*$/.test(short) ? `_${short}` : short;
}

/** Allocates unique file paths by adding a number to duplicates. */
export class FreePaths {
  private readonly taken = new Set<string>();

  free(folder: string, name: string, extension: string): string {
    for (let number = 1; ; number += 1) {
      const path = `${folder}${name}${number === 1 ? '' : ` (${number})`}${extension}`;
      // Some file systems are case-insensitive.
      const key = path.toLowerCase();
      if (this.taken.has(key)) continue;
      this.taken.add(key);
      return path;
    }
  }
}

/** Returns an archive path, such as `name/element/forward.fastq`, for each dataset with content in a collection. */
export function collectionPaths(
  view: AccountView,
  item: Extract<ItemFacts, { kind: 'collection' }>,
  facts: (id: string) => DatasetFacts,
  paths = new FreePaths(),
  prefix = '',
): ArchivedDataset[] {
  const found: ArchivedDataset[] = [];
  const visit = (record: typeof item.record, folder: string, depth: number) => {
    for (const { identifier, dataset, collection } of placesIn(view, record)) {
      const name = fileName(identifier);
      if (collection && depth < NESTING_MAX) visit(collection, `${folder}${name}/`, depth + 1);
      if (dataset && hasBytes(facts(dataset.id))) {
        found.push({ id: dataset.id, path: paths.free(folder, name, getFileSuffix(facts(dataset.id), identifier)) });
      }
    }
  };
  visit(item.record, `${prefix}${fileName(item.record.name)}/`, 0);
  return found;
}

/** Lazily yields the archive paths of each history item: datasets by hid and name, collections as folders. */
export function* historyPaths(
  view: AccountView,
  items: Iterable<ItemFacts>,
  facts: (id: string) => DatasetFacts,
  folder: string,
): Iterable<ArchivedDataset[]> {
  const paths = new FreePaths();
  const prefix = `${fileName(folder)}/`;
  for (const item of items) {
    const name = `${item.hid} ${fileName(item.record.name)}`;
    if (item.kind === 'collection') yield collectionPaths(view, item, facts, paths, `${prefix}${item.hid} `);
    else
      yield hasBytes(item)
        ? [{ id: item.id, path: paths.free(prefix, name, getFileSuffix(item, item.record.name)) }]
        : [];
  }
}

/** Whether the dataset has content that this node can read. Linked files on another node do not count. */
export function hasBytes({ purged, content, state, staysAt }: DatasetFacts): boolean {
  if (purged || staysAt !== undefined) return false;
  return (state === 'ok' || state === 'empty') && mainFile(content) !== undefined;
}

function getFileSuffix({ extension }: DatasetFacts, name: string): string {
  return name.toLowerCase().endsWith(`.${extension.toLowerCase()}`) ? '' : `.${fileName(extension)}`;
}
