/** Tests the initial configuration of visualisations, such as the genome that the genome browser opens with. */
import { describe, expect, it } from 'vitest';
import type { ComputedDatasetState } from '../../../../../node/data/datasets/item-info.js';
import {
  buildInitialVisualizationConfig,
  type ReferenceGenomeDatasetLookup,
  removeRemoteGenomeOption,
  usesHistoryGenome,
} from '../../../../../node/data/visualizations/initial-config.js';

const datasetInfo = (id: string, extension: string, more: Partial<ComputedDatasetState> = {}): ComputedDatasetState =>
  ({
    kind: 'dataset',
    id,
    hid: 1,
    extension,
    genomeBuild: '?',
    state: 'ok',
    size: 100,
    metadata: {},
    deleted: false,
    purged: false,
    record: { name: `${id}.${extension}`, history: 'h' },
    ...more,
  }) as ComputedDatasetState;

const madeFrom = (inputs: Record<string, string[]>) =>
  ({
    job: {
      inputs: Object.fromEntries(
        Object.entries(inputs).map(([name, ids]) => [name, ids.map((id) => ({ kind: 'dataset', id }))]),
      ),
    },
  }) as unknown as Partial<ComputedDatasetState>;

const sequence = (id: string, first: string) =>
  datasetInfo(id, 'fasta', {
    content: { peek: `>${first} something\nACGT\n` },
  } as unknown as Partial<ComputedDatasetState>);

const source = (all: ComputedDatasetState[]): ReferenceGenomeDatasetLookup => ({
  find: (id) => all.find((one) => one.id === id),
  sequences: () => all.filter(({ extension }) => extension === 'fasta'),
});
const noTables = { table: () => undefined };
const genomeOf = (
  one: ComputedDatasetState,
  all: ComputedDatasetState[],
  tables: Parameters<typeof buildInitialVisualizationConfig>[3] = noTables,
) => {
  const config = buildInitialVisualizationConfig('igv', one, source(all), tables);
  const { settings } = config as { settings?: { source: { genome: { id: string } } } };
  expect(usesHistoryGenome('igv', config)).toBe(settings !== undefined);
  return settings?.source.genome.id;
};

describe('the initial genome for a dataset', () => {
  it('is the reference used by the job that created it, or by an upstream job', () => {
    const all = [
      sequence('reads', 'r1'),
      sequence('phage', 'lambda'),
      sequence('other', 'x'),
      datasetInfo('aligned', 'bam', madeFrom({ 'single|reads': ['reads'], 'reference_source|ref_file': ['phage'] })),
    ];
    const sorted = datasetInfo('sorted', 'bam', madeFrom({ input1: ['aligned'] }));
    expect(genomeOf(sorted, all)).toBe('phage');
  });

  it("is the history's FASTA with matching sequence names, for an uploaded dataset", () => {
    const all = [sequence('a', 'chr1'), sequence('b', 'lambda')];
    expect(genomeOf(datasetInfo('bam', 'bam', { metadata: { reference_names: ['lambda'] } }), all)).toBe('b');
    const bed = datasetInfo('bed', 'bed', {
      content: { peek: 'chr1\t1\t5\n' },
    } as unknown as Partial<ComputedDatasetState>);
    expect(genomeOf(bed, all)).toBe('a');
    expect(genomeOf(datasetInfo('vcf', 'vcf'), all)).toBeUndefined();
  });

  it('is left to the plugin for a build that is installed or well known', () => {
    const table = { name: 'fasta_indexes', columns: new Map([['value', 0]]), rows: [['hg38', 'hg38']] };
    const tables = { table: (name: string) => (name === 'fasta_indexes' ? table : undefined) };
    const all = [sequence('only', 'chr1')];
    expect(genomeOf(datasetInfo('bam', 'bam', { genomeBuild: 'hg38' }), all, tables)).toBeUndefined();
    expect(genomeOf(datasetInfo('bam', 'bam', { genomeBuild: 'mm10' }), all)).toBeUndefined();
    expect(genomeOf(datasetInfo('bam', 'bam'), all)).toBe('only');
  });

  it('is the dataset itself for FASTA; a provenance cycle ends the search', () => {
    expect(genomeOf(sequence('a', 'chr1'), [])).toBe('a');
    const cyclic = datasetInfo('circle', 'bam', madeFrom({ input: ['circle'] }));
    expect(genomeOf(cyclic, [cyclic])).toBeUndefined();
  });

  it('cannot be a remote genome if external servers are not allowed', () => {
    const choice = (value: string) => ({ label: value, value });
    const form = {
      name: 'source',
      type: 'conditional',
      test_param: { name: 'origin', value: 'igv', data: [choice('igv'), choice('history')] },
      cases: [
        { value: 'history', inputs: [] },
        { value: 'igv', inputs: [] },
      ],
    };
    expect(removeRemoteGenomeOption([{ name: 'locus', value: 'all' }, form])).toEqual([
      { name: 'locus', value: 'all' },
      {
        ...form,
        test_param: { name: 'origin', value: 'history', data: [choice('history')] },
        cases: [{ value: 'history', inputs: [] }],
      },
    ]);
  });
});

describe('a Cytoscape network', () => {
  it('gets a default layout only if its file has no node positions', () => {
    const network = (peek: string) =>
      buildInitialVisualizationConfig(
        'cytoscape',
        datasetInfo('net', 'cytoscapejson', { content: { peek } } as unknown as Partial<ComputedDatasetState>),
        source([]),
        noTables,
      );
    expect(network('{"elements":{"nodes":[{"data":{"id":"a"}}]}}').settings).toEqual({ layout_name: 'cose' });
    expect(network('{"nodes":[{"data":{"id":"a"},"position" : {"x":1,"y":2}}]}')).toEqual({ dataset_id: 'net' });
  });
});
