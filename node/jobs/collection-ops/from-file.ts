/** Collection operations that filter, relabel or tag elements according to a text file. */
import {
  type CollectionOpElement,
  type CollectionOpInputs,
  type CollectionOpResult,
  invalidCollectionOpError,
  parseTagCells,
  renameElements,
} from './elements.js';

const IDENTIFIER = /^[\p{L}\p{N}_\- .,]+$/u;

export function filterFromFile(inputs: CollectionOpInputs): CollectionOpResult {
  const named = new Set(inputs.lines('how|filter_source'));
  const keepsNamed = inputs.text('how', 'how_filter') !== 'remove_if_present';
  const elements = inputs.elements('input');
  const keeps = ({ identifier }: CollectionOpElement) => named.has(identifier) === keepsNamed;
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
  const elements = inputs.elements('input');
  const lines = inputs.lines('how|labels');
  if (isStrict && lines.length !== elements.length) {
    throw invalidCollectionOpError(
      `the number of lines in the file (${lines.length}) differs from the number of elements (${elements.length})`,
    );
  }
  const labels =
    how === 'txt' ? labelsByPosition(lines, elements) : labelsByIdentifier(inputs, lines, elements, isStrict);
  for (const label of labels) {
    if (!IDENTIFIER.test(label))
      throw invalidCollectionOpError(
        `"${label}" is not a valid identifier, which may contain only letters, digits, spaces and the characters - _ . ,`,
      );
  }
  return { collections: { output: renameElements(inputs, 'input', (_, index) => labels[index] ?? '') } };
}

function labelsByPosition(lines: readonly string[], elements: readonly CollectionOpElement[]): string[] {
  if (lines.length < elements.length) {
    throw invalidCollectionOpError(
      `the file has fewer lines (${lines.length}) than the collection has elements (${elements.length})`,
    );
  }
  return lines.slice(0, elements.length);
}

function labelsByIdentifier(
  inputs: CollectionOpInputs,
  lines: readonly string[],
  elements: readonly CollectionOpElement[],
  isStrict: boolean,
): string[] {
  const isExtended = inputs.text('how', 'how_select') === 'tabular_extended';
  const column = (name: string, usual: number) => (isExtended ? Number(inputs.text('how', name)) || usual : usual) - 1;
  const [from, to] = [column('from', 1), column('to', 2)];
  const labels = new Map<string, string>();
  for (const [index, line] of lines.entries()) {
    const cells = line.split('\t');
    const [old, label] = [cells[from], cells[to]];
    if (old === undefined || label === undefined || (!isExtended && cells.length !== 2)) {
      throw invalidCollectionOpError(`line ${index + 1} of the file has the wrong number of columns (${cells.length})`);
    }
    labels.set(old, label);
  }
  return elements.map(({ identifier }) => {
    const label = labels.get(identifier) ?? (isStrict ? undefined : identifier);
    if (label === undefined)
      throw invalidCollectionOpError(`the file has no new identifier for the element "${identifier}"`);
    return label.trim();
  });
}

/**
 * Tags elements from a file. The first column is an element identifier (also within pairs), and the others are tags.
 */
export function tagFromFile(inputs: CollectionOpInputs): CollectionOpResult {
  const how = inputs.text('how');
  const tags = new Map(
    inputs.lines('tags').map((line) => {
      const [name = '', ...given] = line.split('\t');
      return [name, given];
    }),
  );
  const tagged = (one: CollectionOpElement): CollectionOpElement => {
    if ('elements' in one) return { ...one, elements: one.elements.map(tagged) };
    const [own, given] = [one.dataset.tags ?? [], parseTagCells(tags.get(one.identifier) ?? [])];
    if (given.length === 0) return one;
    if (how === 'set') return { ...one, tags: given };
    return {
      ...one,
      tags: how === 'remove' ? own.filter((tag) => !given.includes(tag)) : parseTagCells([...own, ...given]),
    };
  };
  return { collections: { output: inputs.elements('input').map(tagged) } };
}
