/** Collection operations that filter, relabel or tag elements according to a text file. */
import { quoteValueForMessage } from '../../toolbox/parameters/parameter-value.js';
import {
  type CollectionOpElement,
  type CollectionOpInputs,
  type CollectionOpResult,
  invalidCollectionOpError,
  parseTagCells,
  renameElements,
} from './elements.js';
import { getCells, type NameFileRow, readNameList, readNameRows, toComparableName } from './name-file.js';

const IDENTIFIER = /^[\p{L}\p{M}\p{N}_\- .,]+$/u;

/** A file that names no element is accepted, because keeping nothing, or everything, can be right. */
export function filterFromFile(inputs: CollectionOpInputs): CollectionOpResult {
  const elements = inputs.elements('input');
  const named = new Set(readNameList(inputs, 'how|filter_source', elements));
  const keepsNamed = inputs.text('how', 'how_filter') !== 'remove_if_present';
  const keeps = ({ identifier }: CollectionOpElement) => named.has(toComparableName(identifier)) === keepsNamed;
  return {
    collections: {
      output_filtered: elements.filter(keeps),
      output_discarded: elements.filter((one) => !keeps(one)),
    },
  };
}

export function relabelFromFile(inputs: CollectionOpInputs): CollectionOpResult {
  const how = inputs.text('how', 'how_select');
  const isStrict = inputs.value('how', 'strict') === true || inputs.text('how', 'strict') === 'true';
  const identifiers = inputs.elements('input').map(({ identifier }) => identifier);
  const rows = readNameRows(inputs, 'how|labels');
  if (isStrict && rows.length !== identifiers.length) {
    throw invalidCollectionOpError(
      `the number of lines in the file (${rows.length}) differs from the number of elements (${identifiers.length})`,
    );
  }
  const labels =
    how === 'txt' ? labelsByPosition(rows, identifiers) : labelsByIdentifier(inputs, rows, identifiers, isStrict);
  for (const label of labels) {
    if (!IDENTIFIER.test(label))
      throw invalidCollectionOpError(
        `"${label}" is not a valid identifier, which may contain only letters, digits, spaces and the characters - _ . ,`,
      );
  }
  return { collections: { output: renameElements(inputs, 'input', (_, index) => labels[index] ?? '') } };
}

function labelsByPosition(rows: readonly NameFileRow[], identifiers: readonly string[]): string[] {
  if (identifiers.length === 0) return [];
  if (rows.length !== identifiers.length) {
    const counts = `lines (${rows.length}) than the collection has elements (${identifiers.length})`;
    throw invalidCollectionOpError(
      rows.length < identifiers.length
        ? `the file has fewer ${counts}`
        : `the file has more ${counts}. Remove a title line and the names of other samples, or use a table of old and new names`,
    );
  }
  return rows.map((row) => getCells(row).join('\t').trimStart());
}

function labelsByIdentifier(
  inputs: CollectionOpInputs,
  rows: readonly NameFileRow[],
  identifiers: readonly string[],
  isStrict: boolean,
): string[] {
  const isExtended = inputs.text('how', 'how_select') === 'tabular_extended';
  const column = (name: string, usual: number) => (isExtended && Number(inputs.text('how', name))) || usual;
  const [from, to] = [column('from', 1), column('to', 2)];
  const names = new Set(identifiers.map(toComparableName));
  const labels = new Map<string, string>();
  for (const row of rows) {
    const { line, cells } = row;
    if (isExtended ? cells.length < Math.max(from, to) : cells.length !== 2)
      throw invalidCollectionOpError(
        `line ${line} of the file has ${cells.length} column(s) instead of ${isExtended ? Math.max(from, to) : 2}; ${cells.length === 1 ? 'if commas separate them, change its datatype to csv' : 'choose the columns with the old and the new names'}`,
      );
    const [old = '', label = ''] = getCells(row, [from, to]);
    if (!names.has(old)) continue;
    if ((labels.get(old) ?? label) !== label)
      throw invalidCollectionOpError(`line ${line} of the file gives the element "${old}" a second new name`);
    labels.set(old, label);
  }
  if (labels.size === 0) rejectUnmatchedFile(rows, from, identifiers[0]);
  return identifiers.map((identifier) => {
    const label = labels.get(toComparableName(identifier)) ?? (isStrict ? undefined : identifier);
    if (label === undefined)
      throw invalidCollectionOpError(`the file has no new identifier for the element "${identifier}"`);
    return label.trim();
  });
}

/**
 * Tags elements from a file. The first column is an identifier at any level, and the others are tags. Those of a pair
 * or inner list go to all its datasets.
 */
export function tagFromFile(inputs: CollectionOpInputs): CollectionOpResult {
  const how = inputs.text('how');
  const elements = inputs.elements('input');
  const rows = readNameRows(inputs, 'tags');
  const rowsByName = Map.groupBy(rows, (row) => getCells(row, [1])[0]);
  const tagsByName = new Map<string, string[]>();
  const tagsOf = (name: string) => {
    const named = rowsByName.get(name);
    if (named && !tagsByName.has(name))
      tagsByName.set(name, parseTagCells(named.flatMap((row) => getCells(row).slice(1))));
    return tagsByName.get(name) ?? [];
  };
  const tagged = (one: CollectionOpElement, inherited: readonly string[]): CollectionOpElement => {
    const given = parseTagCells([...inherited, ...tagsOf(toComparableName(one.identifier))]);
    if ('elements' in one) return { ...one, elements: one.elements.map((inner) => tagged(inner, given)) };
    if (given.length === 0) return one;
    if (how === 'set') return { ...one, tags: given };
    const own = one.dataset.tags ?? [];
    return {
      ...one,
      tags:
        how === 'remove' ? own.filter((tag) => !given.includes(tag.normalize())) : parseTagCells([...own, ...given]),
    };
  };
  const output = elements.map((one) => tagged(one, []));
  if (tagsByName.size === 0) rejectUnmatchedFile(rows, 1, elements[0]?.identifier);
  return { collections: { output } };
}

/** Rejects a file that names no element, unless the collection has none. `example` is its first identifier. */
function rejectUnmatchedFile(rows: readonly NameFileRow[], column: number, example: string | undefined): void {
  if (example === undefined) return;
  const last = rows.at(-1);
  if (last === undefined) throw invalidCollectionOpError('the file is empty, so it matches no element');
  const [found, wanted] = [last.cells[column - 1] ?? '', example].map(quoteValueForMessage);
  throw invalidCollectionOpError(
    `no line of the file matches an element: its column ${column} has names such as ${found}, but the collection has ${wanted}. Check the spelling and the order of the columns`,
  );
}
