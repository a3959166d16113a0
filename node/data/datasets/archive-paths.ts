/**
 * Chooses the file paths in a downloaded archive. User-supplied names are sanitised so that none escapes its folder.
 */
import { getPrimaryFile } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { COLLECTION_NESTING_MAX, listPositionedCollectionElements } from '../collections/traversal.js';
import type { ComputedDatasetState, ComputedHistoryItemState } from './item-info.js';

/** Maximum length of a file name, in characters. */
const NAME_CHARS_MAX = 150;

/** The suffixes by which viewers find an index, by Galaxy's metadata name. */
const INDEX_SUFFIXES = new Map([
  ['bam_index', 'bai'],
  ['bam_csi_index', 'bam.csi'],
  ['cram_index', 'crai'],
  ['bcf_index', 'csi'],
  ['tabix_index', 'tbi'],
]);

export interface DatasetWithArchivePath {
  id: string;
  path: string;
}

export function getMetadataFileSuffix(name: string): string {
  return INDEX_SUFFIXES.get(name) ?? name;
}

/** Returns the path of an index beside its dataset's file, whose own name already ends in `.bam`. */
export function getPathBesideDataset(path: string, name: string): string {
  return `${path}.${getMetadataFileSuffix(name).replace(/^bam\./, '')}`;
}

/** Makes a name safe as a path segment: replaces slashes, control characters and characters that Windows forbids. */
export function sanitizePathSegment(name: string): string {
  const plain = Array.from(name, (one) => (one < ' ' || '/\\:*?"<>|\u007f'.includes(one) ? '_' : one));
  const short = plain.slice(0, NAME_CHARS_MAX).join('').trim();
  return /^\.*$/.test(short) ? `_${short}` : short;
}

/** Allocates unique file paths by adding a number to duplicates. */
export class UniquePathAllocator {
  private readonly taken = new Set<string>();
  /** The last number of each name, so that many equal names do not take quadratic time. */
  private readonly numbers = new Map<string, number>();

  free(folder: string, name: string, extension: string): string {
    const wanted = `${folder}${name}/${extension}`.toLowerCase();
    for (let number = (this.numbers.get(wanted) ?? 0) + 1; ; number += 1) {
      const path = `${folder}${name}${number === 1 ? '' : ` (${number})`}${extension}`;
      // Some file systems are case-insensitive.
      const key = path.toLowerCase();
      if (this.taken.has(key)) continue;
      this.taken.add(key);
      this.numbers.set(wanted, number);
      return path;
    }
  }
}

/** Returns an archive path, such as `name/element/forward.fastq`, for each dataset with content in a collection. */
export function getCollectionArchivePaths(
  view: AccountView,
  item: Extract<ComputedHistoryItemState, { kind: 'collection' }>,
  facts: (id: string) => ComputedDatasetState,
  paths = new UniquePathAllocator(),
  prefix = '',
  isListed = hasReadableContent,
): DatasetWithArchivePath[] {
  const found: DatasetWithArchivePath[] = [];
  const visit = (record: typeof item.record, folder: string, depth: number) => {
    for (const { identifier, dataset, collection } of listPositionedCollectionElements(view, record)) {
      const name = sanitizePathSegment(identifier);
      if (collection && depth < COLLECTION_NESTING_MAX) visit(collection, `${folder}${name}/`, depth + 1);
      const element = dataset && facts(dataset.id);
      if (element && isListed(element)) found.push(allocatePath(paths, element, folder, name, identifier));
    }
  };
  visit(item.record, `${prefix}${sanitizePathSegment(item.record.name)}/`, 0);
  return found;
}

/** Lazily yields the archive paths of each history item: datasets by hid and name, collections as folders. */
export function* iterateHistoryArchivePaths(
  view: AccountView,
  items: Iterable<ComputedHistoryItemState>,
  facts: (id: string) => ComputedDatasetState,
  folder: string,
  isListed = hasReadableContent,
): Iterable<DatasetWithArchivePath[]> {
  const paths = new UniquePathAllocator();
  const prefix = `${sanitizePathSegment(folder)}/`;
  for (const item of items) {
    const name = `${item.hid} ${sanitizePathSegment(item.record.name)}`;
    if (item.kind === 'collection')
      yield getCollectionArchivePaths(view, item, facts, paths, `${prefix}${item.hid} `, isListed);
    else yield isListed(item) ? [allocatePath(paths, item, prefix, name, item.record.name)] : [];
  }
}

/** Whether the dataset has content that this node can read. Linked files on another node do not count. */
export function hasReadableContent({ purged, content, state, staysAt }: ComputedDatasetState): boolean {
  if (purged || staysAt !== undefined) return false;
  return (state === 'ok' || state === 'empty') && getPrimaryFile(content) !== undefined;
}

/** A dataset that an archive only names must not take the path of one that has a file. */
function allocatePath(
  paths: UniquePathAllocator,
  dataset: ComputedDatasetState,
  folder: string,
  name: string,
  givenName: string,
): DatasetWithArchivePath {
  const suffix = getFileSuffix(dataset, givenName);
  return {
    id: dataset.id,
    path: hasReadableContent(dataset) ? paths.free(folder, name, suffix) : folder + name + suffix,
  };
}

function getFileSuffix({ extension }: ComputedDatasetState, name: string): string {
  return name.toLowerCase().endsWith(`.${extension.toLowerCase()}`) ? '' : `.${sanitizePathSegment(extension)}`;
}
