/**
 * What a visualisation begins with, when a dataset is opened in it. Most need the dataset alone. The genome browser asks a
 * server of others for a genome unless it is told one: here it gets the sequence that the data was made with, so that it
 * works without the internet, and shows the very genome. A network without places for its nodes gets a layout.
 */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import type { DatasetFacts } from '../datasets/facts.js';

/** Finds a dataset, and the newest ones of a history that are sequences. */
export interface GenomeSource {
  find(id: string): DatasetFacts | undefined;
  sequences(history: string): DatasetFacts[];
}

/** Tables of the node in which the genome browser looks for a build by itself. */
export const GENOME_TABLES = ['fasta_indexes', 'twobit'] as const;

/** The value of that choice. */
const REMOTE = 'igv';
const SEQUENCES: ReadonlySet<string> = new Set(['fasta', 'twobit']);
/** From an alignment to its reference are few jobs: sorting, merging, marking. */
const JOBS_BETWEEN_MAX = 6;
/** The browser reads a sequence without an index whole. */
const SEQUENCE_BYTES_MAX = 256 * 2 ** 20;

export function startOf(
  name: string,
  facts: DatasetFacts,
  source: GenomeSource,
  tables: Pick<DataTables, 'table'>,
): JsonObject {
  const plain = { dataset_id: facts.id };
  if (name === 'cytoscape' && !hasPlaces(facts)) return { ...plain, settings: { layout_name: 'cose' } };
  const genome = name === 'igv' ? genomeFor(facts, source, tables) : undefined;
  if (genome === undefined) return plain;
  const { id, hid, extension, record } = genome;
  return {
    ...plain,
    settings: { source: { origin: 'history', genome: { id, hid, extension, name: record.name } } },
    tracks: genome.id === facts.id ? [] : [{ urlDataset: { id: facts.id, name: facts.record.name } }],
  };
}

/** Cytoscape writes where the nodes of a network were; other programs do not, and it would draw them one on the other. */
function hasPlaces({ content }: DatasetFacts): boolean {
  return /"position"\s*:/.test(content?.peek ?? '');
}

/**
 * Whether the genome browser has its genome from a history. Then no other server needs to be asked, and none is: it would be
 * told the names of her files. The form then offers no genomes of others; it does for a dataset with the name of a public build.
 */
export function needsNobody(name: string, { settings }: JsonObject): boolean {
  const source = isObject(settings) ? settings.source : undefined;
  return name === 'igv' && isObject(source) && source.origin === 'history';
}

/** The genome browser's form without the choice of a genome from elsewhere. */
export function closedSettings(settings: readonly JsonObject[]): JsonObject[] {
  const isHere = (choice: JsonValue) => !isObject(choice) || choice.value !== REMOTE;
  return settings.map((setting) => {
    const { test_param: choices, cases } = setting;
    if (!isObject(choices) || !Array.isArray(choices.data) || !Array.isArray(cases)) return setting;
    const { value } = choices;
    return {
      ...setting,
      test_param: {
        ...choices,
        value: value === REMOTE ? 'history' : (value ?? null),
        data: choices.data.filter(isHere),
      },
      cases: cases.filter(isHere),
    };
  });
}

function isObject(value: JsonValue | undefined): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Undefined: the browser finds it in the node's tables, or knows it by its build. */
export function genomeFor(
  facts: DatasetFacts,
  source: GenomeSource,
  tables: Pick<DataTables, 'table'>,
): DatasetFacts | undefined {
  if (SEQUENCES.has(facts.extension)) return facts;
  const made = madeWith(facts, source);
  if (made !== undefined) return made;
  const build = facts.genomeBuild;
  if (build !== '?' && GENOME_TABLES.some((table) => tables.table(table)?.rows.some((row) => row.includes(build)))) {
    return undefined;
  }
  const sequences = source.sequences(facts.record.history).filter(isUsable);
  const named = sequences.find((one) => speaksOf(facts, one));
  if (named !== undefined || build !== '?') return named;
  return sequences.length === 1 ? sequences[0] : undefined;
}

/** The sequence that went into the job that made it, or into one before. */
function madeWith(facts: DatasetFacts, source: GenomeSource): DatasetFacts | undefined {
  let made = [facts];
  const seen = new Set<string>();
  for (let jobs = 0; jobs < JOBS_BETWEEN_MAX && made.length > 0; jobs++) {
    const inputs = made.flatMap(({ job }) =>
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
    made = inputs.map(({ found }) => found);
  }
  return undefined;
}

function isUsable({ state, deleted, purged, size }: DatasetFacts): boolean {
  return state === 'ok' && !deleted && !purged && size <= SEQUENCE_BYTES_MAX;
}

/** Whether the first sequence's name stands in the header of alignments, or at the beginning of a text. */
function speaksOf(facts: DatasetFacts, sequence: DatasetFacts): boolean {
  const name = /^>(\S+)/m.exec(sequence.content?.peek ?? '')?.[1];
  if (name === undefined) return false;
  const { reference_names: names } = facts.metadata;
  if (Array.isArray(names)) return names.includes(name);
  return (facts.content?.peek ?? '').split(/\s+/).includes(name);
}

/** `mayRead`: who looks at one dataset of others may not read all that they have beside it. */
export function genomeSource(
  datasets: {
    find(view: AccountView, id: string): DatasetFacts | undefined;
    list(view: AccountView, history: string, query: object): { items: { kind: string }[] };
  },
  view: AccountView,
  mayRead: (dataset: DatasetFacts) => boolean,
): GenomeSource {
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
        .items.filter((item): item is DatasetFacts => item.kind === 'dataset')
        .filter(mayRead),
  };
}
