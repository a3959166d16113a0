import { describe, expect, it } from 'vitest';
import type { LoadedToolParameter } from '../../../../node/toolbox/loaded.js';
import { combineBatchInputs, getBatchInputDimension } from '../../../../node/toolbox/parameters/map-over.js';
import type { ToolInputCollectionElement } from '../../../../node/toolbox/tool.js';
import { fakeContext, fakeDataset } from '../../../fixtures/node/toolbox/fake-context.js';

/** Identifiers, each with those of its inner list if it has one. */
type Tree = (string | [string, Tree])[];

const toElements = (tree: Tree): ToolInputCollectionElement[] =>
  tree.map((one) =>
    typeof one === 'string'
      ? { identifier: one, dataset: fakeDataset({ id: one, hid: 1 }) }
      : { identifier: one[0], id: one[0], collectionType: 'list', elements: toElements(one[1]) },
  );

interface Input {
  tree: Tree;
  type?: string;
  linked?: boolean;
  /** The type of the parts that a job takes whole. */
  takes?: string;
}

/** Maps a tool over the collections, and returns the error of its request. */
function findError(...inputs: (Tree | Input)[]): string | undefined {
  const axes = inputs.flatMap((one, index) => {
    const { tree, type = 'list', linked = true, takes }: Input = Array.isArray(one) ? { tree: one } : one;
    const [id, hid] = [`in${index + 1}`, index + 1];
    const collection = { id, name: id, hid, collectionType: type, elements: [], tree: toElements(tree) };
    const parameter = takes ? { type: 'data_collection', collectionTypes: [takes] } : { type: 'data' };
    const value = { batch: true, linked, values: [{ src: 'hdca', id }] };
    const context = { ...fakeContext([]), collection: () => collection };
    return getBatchInputDimension(id, parameter as LoadedToolParameter, value, context) ?? [];
  });
  const combined = combineBatchInputs(axes);
  return 'wrong' in combined ? `${combined.path}: ${combined.wrong}` : undefined;
}

const nested = (tree: Tree, more: Partial<Input> = {}): Input => ({ tree, type: 'list:list', ...more });
const part = (name: string, ...inner: string[]): Tree[number] => [name, inner];

describe('lists with the same identifiers in different orders', () => {
  it('are rejected with the first mismatch and the remedy', () => {
    expect(findError(['brain', 'liver', 'lung', 'skin'], ['brain', 'skin', 'liver', 'lung'])).toMatch(
      /^in2: .*element 2 is “liver” in collection 1 .*, but “skin” in collection 2 .*“Harmonize two collections”/,
    );
  });

  it('are found beside a list with other identifiers, and however their accents are stored', () => {
    expect(findError(['1', '2'], ['a', 'b'], ['b', 'a'])).toMatch(/^in3: .* in collection 2/);
    expect(findError(['Malm\u00f6', 'Lund'], ['Lund', 'Malmo\u0308'])).toContain('different orders');
    expect(findError(['Malm\u00f6', 'Lund'], ['Malmo\u0308', 'Lund'])).toBeUndefined();
  });

  it('are found at each level that is mapped over', () => {
    const first = [part('a', '1', '2'), part('b', '1', '2')];
    const inner = [part('x', '1', '2'), part('y', '2', '1')];
    expect(findError(nested(first), nested(inner))).toMatch(/“b” \/ “1” .* “y” \/ “2” .*Harmonize/);
    expect(findError(nested(first), nested(first.toReversed()))).toContain('“Apply rules”');
    expect(findError(nested(first, { takes: 'list' }), ['b', 'a'])).toContain('different orders');
    expect(findError(nested(first, { takes: 'list' }), nested(inner, { takes: 'list' }))).toBeUndefined();
  });

  it('may form a cross product', () => {
    expect(findError(['a', 'b'], { tree: ['b', 'a'], linked: false })).toBeUndefined();
  });
});

it('lists with different identifiers are matched by position', () => {
  expect(findError(['a', 'b', 'c'], ['b', 'a', 'd'])).toBeUndefined();
});

it('a pair is matched with a pair, but not with a list of two', () => {
  const pair = { tree: ['forward', 'reverse'], type: 'paired' };
  expect(findError(['a', 'b'], pair)).toContain('A list cannot be matched with a pair');
  expect(findError(pair, { ...pair, type: 'paired_or_unpaired' })).toBeUndefined();
});
