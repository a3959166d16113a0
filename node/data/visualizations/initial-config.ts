/**
 * Builds a visualisation's initial configuration for a dataset. Most need only the dataset id. The genome browser would
 * fetch a genome from a third-party server, so it is given the reference from which the data was produced: this works
 * offline and shows the exact genome. A network graph without node positions gets a layout.
 */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import type { ComputedDatasetState } from '../datasets/item-info.js';

/** Dataset lookups for finding a reference genome: by id, and the newest sequence datasets of a history. */
export interface ReferenceGenomeDatasetLookup {
  find(id: string): ComputedDatasetState | undefined;
  sequences(history: string): ComputedDatasetState[];
}

/** Tool data tables in which the genome browser looks up a build by itself. */
export const GENOME_DATA_TABLES = ['fasta_indexes', 'twobit'] as const;

/** Form value of the genome browser's option to load a genome from a third-party server. */
const REMOTE = 'igv';
const SEQUENCES: ReadonlySet<string> = new Set(['fasta', 'twobit']);
/** How many jobs to trace back from an alignment to its reference (through sorting, merging, duplicate marking). */
const JOBS_BETWEEN_MAX = 6;
/** Maximum size of a reference genome, because the browser loads an unindexed sequence completely. */
const SEQUENCE_BYTES_MAX = 256 * 2 ** 20;

export function buildInitialVisualizationConfig(
  name: string,
  facts: ComputedDatasetState,
  source: ReferenceGenomeDatasetLookup,
  tables: Pick<DataTables, 'table'>,
): JsonObject {
  const plain = { dataset_id: facts.id };
  if (name === 'cytoscape' && !hasNodePositions(facts)) return { ...plain, settings: { layout_name: 'cose' } };
  const genome = name === 'igv' ? findGenomeBrowserReference(facts, source, tables) : undefined;
  if (genome === undefined) return plain;
  const { id, hid, extension, record } = genome;
  return {
    ...plain,
    settings: { source: { origin: 'history', genome: { id, hid, extension, name: record.name } } },
    tracks: genome.id === facts.id ? [] : [{ urlDataset: { id: facts.id, name: facts.record.name } }],
  };
}

/** Whether a network graph has node positions. Without them, Cytoscape would draw all nodes on top of each other. */
function hasNodePositions({ content }: ComputedDatasetState): boolean {
  return /"position"\s*:/.test(content?.peek ?? '');
}

/**
 * Whether the genome browser uses a genome from a history. Third-party servers, which would learn the user's file
 * names, are then not contacted, and the form does not offer their genomes.
 */
export function usesHistoryGenome(name: string, { settings }: JsonObject): boolean {
  const source = isObject(settings) ? settings.source : undefined;
  return name === 'igv' && isObject(source) && source.origin === 'history';
}

/** Removes the third-party genome option from the genome browser's settings form. */
export function removeRemoteGenomeOption(settings: readonly JsonObject[]): JsonObject[] {
  const isLocal = (choice: JsonValue) => !isObject(choice) || choice.value !== REMOTE;
  return settings.map((setting) => {
    const { test_param: choices, cases } = setting;
    if (!isObject(choices) || !Array.isArray(choices.data) || !Array.isArray(cases)) return setting;
    const { value } = choices;
    return {
      ...setting,
      test_param: {
        ...choices,
        value: value === REMOTE ? 'history' : (value ?? null),
        data: choices.data.filter(isLocal),
      },
      cases: cases.filter(isLocal),
    };
  });
}

function isObject(value: JsonValue | undefined): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Finds the dataset to use as reference genome. If undefined, the browser looks up the genome by its build. */
export function findGenomeBrowserReference(
  facts: ComputedDatasetState,
  source: ReferenceGenomeDatasetLookup,
  tables: Pick<DataTables, 'table'>,
): ComputedDatasetState | undefined {
  if (SEQUENCES.has(facts.extension)) return facts;
  const upstream = findUpstreamReference(facts, source);
  if (upstream !== undefined) return upstream;
  const build = facts.genomeBuild;
  if (
    build !== '?' &&
    GENOME_DATA_TABLES.some((table) => tables.table(table)?.rows.some((row) => row.includes(build)))
  ) {
    return undefined;
  }
  const sequences = source.sequences(facts.record.history).filter(isUsable);
  const named = sequences.find((one) => mentionsSequence(facts, one));
  if (named !== undefined || build !== '?') return named;
  return sequences.length === 1 ? sequences[0] : undefined;
}

/** Finds the reference sequence among the inputs of the dataset's job, or of upstream jobs. */
function findUpstreamReference(
  facts: ComputedDatasetState,
  source: ReferenceGenomeDatasetLookup,
): ComputedDatasetState | undefined {
  let upstream = [facts];
  const seen = new Set<string>();
  for (let jobs = 0; jobs < JOBS_BETWEEN_MAX && upstream.length > 0; jobs++) {
    const inputs = upstream.flatMap(({ job }) =>
      Object.entries(job?.inputs ?? {}).flatMap(([parameter, items]) =>
        items.flatMap(({ kind, id }) => {
          const found = kind === 'dataset' && !seen.has(id) ? source.find(id) : undefined;
          seen.add(id);
          return found === undefined ? [] : [{ parameter, found }];
        }),
      ),
    );
    const sequences = inputs.filter(({ found }) => SEQUENCES.has(found.extension) && isUsable(found));
    const reference = sequences.find(({ parameter }) => /ref|genome/i.test(parameter)) ?? sequences[0];
    if (reference !== undefined) return reference.found;
    upstream = inputs.map(({ found }) => found);
  }
  return undefined;
}

function isUsable({ state, deleted, purged, size }: ComputedDatasetState): boolean {
  return state === 'ok' && !deleted && !purged && size <= SEQUENCE_BYTES_MAX;
}

/** Whether the name of the first sequence in `sequence` appears in the dataset's alignment header or peek. */
function mentionsSequence(facts: ComputedDatasetState, sequence: ComputedDatasetState): boolean {
  const name = /^>(\S+)/m.exec(sequence.content?.peek ?? '')?.[1];
  if (name === undefined) return false;
  const { reference_names: names } = facts.metadata;
  if (Array.isArray(names)) return names.includes(name);
  return (facts.content?.peek ?? '').split(/\s+/).includes(name);
}

/**
 * Creates a reference genome lookup filtered by `mayRead`, since access to one dataset does not imply access to others.
 */
export function createReferenceGenomeDatasetLookup(
  datasets: {
    find(view: AccountView, id: string): ComputedDatasetState | undefined;
    list(view: AccountView, history: string, query: object): { items: { kind: string }[] };
  },
  view: AccountView,
  mayRead: (dataset: ComputedDatasetState) => boolean,
): ReferenceGenomeDatasetLookup {
  return {
    find: (id) => {
      const found = datasets.find(view, id);
      return found && mayRead(found) ? found : undefined;
    },
    sequences: (history) =>
      datasets
        .list(view, history, {
          q: ['extension-in', 'deleted', 'visible'],
          qv: ['fasta,twobit', 'false', 'true'],
          limit: 20,
          offset: 0,
          order: 'hid-dsc',
        })
        .items.filter((item): item is ComputedDatasetState => item.kind === 'dataset')
        .filter(mayRead),
  };
}
