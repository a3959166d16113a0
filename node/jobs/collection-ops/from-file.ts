/** Operations that a file tells what to do with which element. Pure. */
import { type Element, type Inputs, impossible, type Made, renamed, tagsIn } from './elements.js';

const IDENTIFIER = /^[\p{L}\p{N}_\- .,]+$/u;

export function filterFromFile(inputs: Inputs): Made {
  const named = new Set(inputs.lines('how|filter_source'));
  const keepsNamed = inputs.text('how', 'how_filter') !== 'remove_if_present';
  const elements = inputs.elements('input');
  const keeps = ({ identifier }: Element) => named.has(identifier) === keepsNamed;
  return {
    collections: {
      output_filtered: elements.filter(keeps),
      output_discarded: elements.filter((one) => !keeps(one)),
    },
  };
}

export function relabel(inputs: Inputs): Made {
  const how = inputs.text('how', 'how_select');
  const isStrict = inputs.value('how', 'strict') === true || inputs.text('how', 'strict') === 'true';
  const elements = inputs.elements('input');
  const lines = inputs.lines('how|labels');
  if (isStrict && lines.length !== elements.length) {
    throw impossible(`the file has ${lines.length} lines, and the collection ${elements.length} elements`);
  }
  const labels = how === 'txt' ? byPlace(lines, elements) : byName(inputs, lines, elements, isStrict);
  for (const label of labels) {
    if (!IDENTIFIER.test(label))
      throw impossible(
        `"${label}" cannot be an identifier, which has only letters, digits, spaces and the signs - _ . ,`,
      );
  }
  return { collections: { output: renamed(inputs, 'input', (_, index) => labels[index] ?? '') } };
}

function byPlace(lines: readonly string[], elements: readonly Element[]): string[] {
  if (lines.length < elements.length) {
    throw impossible(`the file has ${lines.length} lines, and the collection ${elements.length} elements`);
  }
  return lines.slice(0, elements.length);
}

function byName(inputs: Inputs, lines: readonly string[], elements: readonly Element[], isStrict: boolean): string[] {
  const isExtended = inputs.text('how', 'how_select') === 'tabular_extended';
  const column = (name: string, usual: number) => (isExtended ? Number(inputs.text('how', name)) || usual : usual) - 1;
  const [from, to] = [column('from', 1), column('to', 2)];
  const labels = new Map<string, string>();
  for (const [index, line] of lines.entries()) {
    const cells = line.split('\t');
    const [old, label] = [cells[from], cells[to]];
    if (old === undefined || label === undefined || (!isExtended && cells.length !== 2)) {
      throw impossible(`line ${index + 1} of the file has ${cells.length} columns`);
    }
    labels.set(old, label);
  }
  return elements.map(({ identifier }) => {
    const label = labels.get(identifier) ?? (isStrict ? undefined : identifier);
    if (label === undefined) throw impossible(`the file does not name the element "${identifier}"`);
    return label.trim();
  });
}

/** The first column names an element, of a pair too; the others are its tags. */
export function tagFromFile(inputs: Inputs): Made {
  const how = inputs.text('how');
  const tags = new Map(
    inputs.lines('tags').map((line) => {
      const [name = '', ...given] = line.split('\t');
      return [name, given];
    }),
  );
  const tagged = (one: Element): Element => {
    if ('elements' in one) return { ...one, elements: one.elements.map(tagged) };
    const [own, given] = [one.dataset.tags ?? [], tagsIn(tags.get(one.identifier) ?? [])];
    if (given.length === 0) return one;
    if (how === 'set') return { ...one, tags: given };
    return {
      ...one,
      tags: how === 'remove' ? own.filter((tag) => !given.includes(tag)) : tagsIn([...own, ...given]),
    };
  };
  return { collections: { output: inputs.elements('input').map(tagged) } };
}
