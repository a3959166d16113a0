/** Decides which discovered files are the elements of an output collection. Has no side effects. */
import { dirname } from 'node:path';
import type { DiscoveredCollectionSpec, DiscoveredJobOutputFile } from '../run-spec.js';
import { DISCOVERED_COLLECTION_DEPTH_MAX } from './discovered-list.js';

/** Maximum length of a discovered name, which is displayed and used in URLs and file names. */
export const DISCOVERED_NAME_CHARS_MAX = 255;

interface DiscoveredElement {
  /** The file's path in the working folder. */
  path: string;
  identifiers: string[];
  dataset: DiscoveredJobOutputFile;
}

export class DiscoveredElementList {
  /** The files of each element, by its identifiers. The last one is the element, as in Galaxy. */
  private readonly candidates = new Map<string, DiscoveredElement[]>();

  constructor(private readonly collection: Pick<DiscoveredCollectionSpec, 'name' | 'collectionType'>) {}

  /** @throws if the collection cannot have an element with these identifiers */
  assertFits(path: string, identifiers: readonly string[]): void {
    const { name, collectionType } = this.collection;
    const levels = collectionType.split(':');
    if (identifiers.some((one) => one.length > DISCOVERED_NAME_CHARS_MAX))
      throw new Error(`An identifier of ${path} is longer than the limit of ${DISCOVERED_NAME_CHARS_MAX} characters.`);
    const lacksMate = identifiers.some((one, level) => one === '' && levels[level] !== 'list');
    if (identifiers.length !== levels.length || levels.length > DISCOVERED_COLLECTION_DEPTH_MAX || lacksMate)
      throw new Error(`The identifiers of ${path} do not fit ${name}, which is a ${collectionType}.`);
  }

  /**
   * Adds an element, and returns the one that it replaces. Only another form of the same result can be replaced, such
   * as `plot.pdf` by `plot.png`.
   * @throws if an earlier file with these identifiers is in another folder or has the same datatype, since the collection
   * would then lack a sample or a part of one
   */
  add(element: DiscoveredElement): DiscoveredElement | undefined {
    const { path, identifiers, dataset } = element;
    const earlier = this.candidates.getOrInsert(JSON.stringify(identifiers), []);
    const rival = earlier.find(
      (one) => one.dataset.extension === dataset.extension || dirname(one.path) !== dirname(path),
    );
    if (rival !== undefined)
      throw new Error(
        `${rival.path} and ${path} would both be the element ${identifiers.join(', ')} of ${this.collection.name}. If the tool names its files after its inputs, give those more distinct names.`,
      );
    earlier.push(element);
    return earlier.at(-2);
  }

  list(): { identifiers: string[]; key: string }[] {
    const elements = [...this.candidates.values()].flatMap((files) => files.slice(-1));
    const fill = createEmptyIdentifierFiller(elements.map(({ identifiers }) => identifiers));
    return elements.map(({ identifiers, dataset }) => ({ identifiers: fill(identifiers), key: dataset.key }));
  }
}

/**
 * Returns a function that replaces an empty identifier with its position in its list, as Galaxy does. A tool that splits
 * a table by a column produces one for the rows that have no value there.
 */
function createEmptyIdentifierFiller(all: readonly string[][]): (identifiers: readonly string[]) => string[] {
  const getListKey = (identifiers: readonly string[], level: number) => JSON.stringify(identifiers.slice(0, level));
  const lists = new Map<string, Set<string>>();
  for (const identifiers of all)
    for (const [level, one] of identifiers.entries())
      lists.getOrInsert(getListKey(identifiers, level), new Set()).add(one);
  const replacements = new Map<string, string>();
  for (const [key, used] of lists) {
    let replacement = String([...used].indexOf(''));
    while (used.has(replacement)) replacement += '_';
    replacements.set(key, replacement);
  }
  return (identifiers) =>
    identifiers.map((one, level) => one || (replacements.get(getListKey(identifiers, level)) ?? one));
}

/**
 * Returns a file's element identifiers: the groups `identifier_0`, `identifier_1`, …, or else its designation or name.
 */
export function getElementIdentifiers({
  groups,
  path,
}: {
  groups: Record<string, string | undefined>;
  path: string;
}): string[] {
  const identifiers: string[] = [];
  for (let level = 0; level < DISCOVERED_COLLECTION_DEPTH_MAX; level++) {
    const one = groups[`identifier_${level}`];
    if (one === undefined) break;
    identifiers.push(one);
  }
  if (identifiers.length > 0) return identifiers;
  return [groups.designation ?? groups.name ?? path.split('/').at(-1) ?? ''];
}
