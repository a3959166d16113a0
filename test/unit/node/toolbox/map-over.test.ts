import { describe, expect, it } from 'vitest';
import type { LoadedToolParameter } from '../../../../node/toolbox/loaded.js';
import {
  type BatchInputDimension,
  combineBatchInputs,
  getBatchInputDimension,
  JOBS_PER_TOOL_RUN_REQUEST_MAX,
} from '../../../../node/toolbox/parameters/map-over.js';
import type {
  ToolInputCollection,
  ToolInputCollectionElement,
  ToolParameterDataLookup,
} from '../../../../node/toolbox/tool.js';
import { fakeContext, fakeDataset, fakeDatasetId } from '../../../fixtures/node/toolbox/fake-context.js';

const parameter = (more: Partial<LoadedToolParameter>) => ({ type: 'data', ...more }) as LoadedToolParameter;
const dataset = (number: number) => fakeDataset({ id: fakeDatasetId(number), hid: number });
const leaf = (identifier: string, number: number): ToolInputCollectionElement => ({
  identifier,
  dataset: dataset(number),
});
const inner = (
  identifier: string,
  name: string,
  collectionType: string,
  elements: ToolInputCollectionElement[],
): ToolInputCollectionElement => ({
  identifier,
  id: name,
  collectionType,
  elements,
});

/** The elements of a `list:paired` collection with two pairs. */
const TREE = [
  inner('s1', 'p1', 'paired', [leaf('forward', 1), leaf('reverse', 2)]),
  inner('s2', 'p2', 'paired', [leaf('forward', 3), leaf('reverse', 4)]),
];
const collection = (name: string, collectionType: string, tree: ToolInputCollectionElement[]): ToolInputCollection => ({
  id: name,
  name,
  hid: 9,
  collectionType,
  elements: [],
  tree,
});
const collections = new Map([
  ['lp', collection('lp', 'list:paired', TREE)],
  ['flat', collection('flat', 'list', [leaf('a', 1), leaf('b', 2)])],
  ['none', collection('none', 'list', [])],
]);
const context: ToolParameterDataLookup = { ...fakeContext([]), collection: (wanted) => collections.get(wanted) };
const hdca = (name: string, more: object = {}) => ({ src: 'hdca', id: name, ...more });
const axis = (more: Partial<LoadedToolParameter>, raw: unknown) =>
  getBatchInputDimension('in', parameter(more), raw as never, context);

describe('batch axes', () => {
  it('a list for a single-dataset parameter gives one job per element, with its identifier', () => {
    const found = axis({}, hdca('flat'));
    expect(found?.values).toEqual([
      { src: 'hda', id: fakeDatasetId(1), element_identifier: 'a' },
      { src: 'hda', id: fakeDatasetId(2), element_identifier: 'b' },
    ]);
    expect(found?.shape).toEqual({ id: 'flat', collectionType: 'list', identifiers: [['a'], ['b']] });
  });

  it('a list of pairs gives one job per pair or per dataset, depending on the parameter', () => {
    const pairs = axis({ type: 'data_collection', collectionTypes: ['paired'] }, hdca('lp'));
    expect(pairs?.values).toEqual([
      { src: 'dce', id: 'p1', element_identifier: 's1' },
      { src: 'dce', id: 'p2', element_identifier: 's2' },
    ]);
    expect(pairs?.shape).toMatchObject({ collectionType: 'list', identifiers: [['s1'], ['s2']] });
    expect(axis({}, hdca('lp'))?.shape).toMatchObject({
      collectionType: 'list:paired',
      identifiers: [
        ['s1', 'forward'],
        ['s1', 'reverse'],
        ['s2', 'forward'],
        ['s2', 'reverse'],
      ],
    });
  });

  it('an input that is passed whole to one job is not an axis', () => {
    expect(axis({ type: 'data_collection', collectionTypes: ['list:paired'] }, hdca('lp'))).toBeUndefined();
    expect(axis({ type: 'data_collection' }, hdca('lp'))).toBeUndefined();
    expect(axis({ multiple: true }, hdca('flat'))).toBeUndefined();
    expect(axis({}, { src: 'hda', id: fakeDatasetId(1) })).toBeUndefined();
    expect(axis({ type: 'data_collection', collectionTypes: ['paired'] }, hdca('flat'))).toBeUndefined();
  });

  it('map_over_type selects the subcollection that each job gets', () => {
    const found = axis({ multiple: true }, { batch: true, values: [hdca('lp', { map_over_type: 'paired' })] });
    expect(found?.values).toHaveLength(2);
  });

  it('a batch of plain values is an axis as well', () => {
    expect(axis({ type: 'integer' }, { __class__: 'Batch', values: [1, 2], linked: false })).toMatchObject({
      values: [1, 2],
      linked: false,
    });
    expect(axis({ type: 'integer' }, 3)).toBeUndefined();
  });
});

describe('combining batch axes', () => {
  const plain = (path: string, count: number, linked = true): BatchInputDimension => ({
    path,
    values: Array.from({ length: count }, (_, index) => `${path}${index}`),
    linked,
  });
  const chosen = (...axes: BatchInputDimension[]) => {
    const combined = combineBatchInputs(axes);
    return 'wrong' in combined ? combined : combined.chosen.map((map) => [...map.values()].join(' '));
  };

  it('linked axes advance together, and unlinked axes form a cross product', () => {
    expect(chosen(plain('a', 2), plain('b', 2))).toEqual(['a0 b0', 'a1 b1']);
    expect(chosen(plain('a', 2), plain('c', 2, false))).toEqual(['a0 c0', 'a0 c1', 'a1 c0', 'a1 c1']);
  });

  it('incompatible axes are reported with the parameter path', () => {
    expect(chosen(plain('a', 2), plain('b', 3))).toMatchObject({
      path: 'b',
      wrong: expect.stringContaining('this one has 3'),
    });
    expect(chosen(plain('a', 0))).toMatchObject({
      path: 'a',
      wrong: expect.stringContaining('Select at least one input'),
    });
    expect(chosen(plain('a', 101, false), plain('b', 100, false))).toMatchObject({
      wrong: expect.stringContaining(String(JOBS_PER_TOOL_RUN_REQUEST_MAX)),
    });
    const [flat, deep] = [
      axis({}, hdca('flat')),
      axis({ type: 'data_collection', collectionTypes: ['paired'] }, hdca('lp')),
    ];
    expect(chosen({ ...flat!, path: 'a' }, { ...deep!, path: 'b' })).toHaveLength(2);
    const four = axis({}, hdca('lp'))!;
    const other = {
      ...four,
      path: 'o',
      shape: { id: 'x', collectionType: 'list', identifiers: [['1'], ['2'], ['3'], ['4']] },
    };
    expect(chosen(four, other)).toMatchObject({ path: 'o', wrong: expect.stringContaining('different structure') });
    const uneven = {
      ...other,
      shape: { ...other.shape, identifiers: ['A1', 'A2', 'A3', 'B1'].map((one) => [...one]) },
    };
    expect(chosen(four, uneven)).toMatchObject({ path: 'o', wrong: expect.stringContaining('different structure') });
  });

  it('a cross product of collections gives a nested collection type', () => {
    const one = axis({}, hdca('flat'))!;
    const combined = combineBatchInputs([one, { ...one, path: 'other', linked: false }]);
    expect('mapOver' in combined && combined.mapOver).toMatchObject({
      collectionType: 'list:list',
      identifiers: [
        ['a', 'a'],
        ['a', 'b'],
        ['b', 'a'],
        ['b', 'b'],
      ],
    });
  });
});
