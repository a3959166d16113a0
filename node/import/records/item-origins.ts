/**
 * Traces the items of some histories to their originals and jobs. As with a copy made here, a job of another user gets
 * a record of its own in each history that has one of its outputs. See docs/design/decisions/071-provenance.md.
 */
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { DISCOVERED_OUTPUT_PREFIX } from '../../data/model-store/attributes.js';
import { COPIED_FROM_CHAIN_LENGTH_MAX } from '../../data/sharing/restrictions.js';
import type { GalaxyImportContext } from '../context.js';
import type { GalaxyDatabase, GalaxyRow } from '../source/database.js';
import type { HistoryOwnerAccess } from './dataset-access.js';
import { readDatasetRoles } from './dataset-rows.js';
import {
  COPIED_FROM_HDA,
  extendCollectionStructure,
  HDA,
  HDCA,
  type HistoryOutline,
  selectByIds,
} from './history-outline.js';
import { groupRows, indexRows, listNumbers } from './row-values.js';

const COPIED_FROM_HDCA = 'copied_from_history_dataset_collection_association_id';
const INTERNAL_TOOL = /^__(SET_METADATA|IMPORT_HISTORY|EXPORT_\w+)__$/;

/** Whether a `job` row in an imported history gets a record. The others are Galaxy's own housekeeping. */
export function isImportedJob({ tool_id: tool }: GalaxyRow): boolean {
  return typeof tool === 'string' && tool !== '' && !INTERNAL_TOOL.test(tool);
}

/** The job that produced an item or its nearest original. */
export interface ItemProducer {
  row: number;
  /** Whether the job is in one of the owner's histories. */
  isOwn: boolean;
  /** Absent for a discovered dataset. */
  output?: string;
}

export interface ItemOrigins {
  /** Returns the row and the rows of its originals, nearest first. */
  datasetChain(row: number): GalaxyRow[];
  collectionChain(row: number): GalaxyRow[];
  /** Each of these returns undefined if there is no job, or if Galaxy does not show it to the owner. */
  datasetProducer(row: number): ItemProducer | undefined;
  collectionProducer(row: number): ItemProducer | undefined;
  /** Takes a `dataset_collection` row, which one job of a mapped run has filled. */
  nestedProducer(row: number): ItemProducer | undefined;
  /** Whether the owner may read all inputs of another user's job. */
  mayReadInputs(job: number): boolean;
}

export function deriveJobId(
  { idOf }: Pick<GalaxyImportContext, 'idOf'>,
  { row, isOwn }: ItemProducer,
  history: number,
): string {
  return isOwn ? idOf('job', row) : deriveEntityId(idOf('job', row), 'copied into', idOf('history', history));
}

/** Whether a collection gathers the outputs of a mapped run, given its chain of originals. */
export function isImplicitCollection(chain: readonly GalaxyRow[]): boolean {
  return chain.some((row) => row.implicit_output_name || row.implicit_collection_jobs_id != null);
}

/** Also adds the originals of mapped runs' outputs to the outline's `structure`. */
export async function readItemOrigins(
  database: Pick<GalaxyDatabase, 'select'>,
  outline: HistoryOutline,
  owned: ReadonlySet<number>,
  access: Pick<HistoryOwnerAccess, 'mayRead'>,
): Promise<ItemOrigins> {
  const copies = [...outline.elementCopies.values()].filter(({ table }) => table === HDA);
  const datasets = indexRows([...outline.datasets, ...copies].map(({ row }) => row));
  const collections = indexRows(outline.collections.map(({ row }) => row));
  const datasetChain = await readChains(database, HDA, datasets, COPIED_FROM_HDA, ['id', COPIED_FROM_HDA]);
  const collectionChain = await readChains(database, HDCA, collections, COPIED_FROM_HDCA);
  const mapped = outline.collections
    .filter(({ row }) =>
      String(outline.structure.collections.get(Number(row.collection_id))?.collection_type).includes(':'),
    )
    .map(({ row }) => collectionChain(row.id))
    .filter(isImplicitCollection);
  const originals = mapped.flatMap((chain) => chain.slice(-1));
  await extendCollectionStructure(database, outline.structure, listNumbers(originals, 'collection_id'));

  const readOutputs = (table: string, column: string, ids: Iterable<number>) =>
    selectByIds(database, table, [...ids], ['id', 'job_id', 'name', column], column);
  const nested = mapped.length > 0 ? outline.structure.collections.keys() : [];
  // A mapped run's collection is listed as an output of each of its jobs.
  const whole = [...collections.values()].filter((row) => !isImplicitCollection([row])).map(({ id }) => id);
  const outputs = {
    datasets: await readOutputs('job_to_output_dataset', 'dataset_id', datasets.keys()),
    collections: await readOutputs('job_to_output_dataset_collection', 'dataset_collection_id', whole),
    nested: await readOutputs('job_to_implicit_output_dataset_collection', 'dataset_collection_id', nested),
  };
  const jobRows = listNumbers(Object.values(outputs).flat(), 'job_id');
  const jobs = (await selectByIds(database, 'job', jobRows, ['id', 'history_id', 'tool_id'])).filter(isImportedJob);
  const own = new Set(jobs.filter((job) => owned.has(Number(job.history_id))).map(({ id }) => id));
  const others = jobs.map(({ id }) => id).filter((id) => !own.has(id));
  // Galaxy shows another user's job to those who may read all its datasets, if it has any.
  const shown = await checkJobDatasets(database, 'job_to_output_dataset', others, access);
  const inputs = await checkJobDatasets(database, 'job_to_input_dataset', others, access);
  const known = new Set(jobs.map(({ id }) => id));

  const createFinder = (rows: GalaxyRow[], column: string, chainOf: (row: number) => readonly { id: number }[]) => {
    const of = groupRows(
      rows.filter((row) => known.has(Number(row.job_id))),
      column,
    );
    return (item: number): ItemProducer | undefined => {
      const [output] = chainOf(item).flatMap(({ id }) => of(id));
      const row = Number(output?.job_id);
      if (output === undefined || !(own.has(row) || shown.get(row))) return undefined;
      const name = String(output.name ?? '').slice(0, 255);
      return { row, isOwn: own.has(row), ...(!name.startsWith(DISCOVERED_OUTPUT_PREFIX) && { output: name }) };
    };
  };
  return {
    datasetChain,
    collectionChain,
    datasetProducer: createFinder(outputs.datasets, 'dataset_id', datasetChain),
    collectionProducer: createFinder(outputs.collections, 'dataset_collection_id', collectionChain),
    nestedProducer: createFinder(outputs.nested, 'dataset_collection_id', (id) => [{ id }]),
    mayReadInputs: (job) => inputs.get(job) ?? true,
  };
}

/** Adds the originals to `rows`, with one query for each generation of copies. */
async function readChains(
  database: Pick<GalaxyDatabase, 'select'>,
  table: string,
  rows: Map<number, GalaxyRow>,
  link: string,
  columns?: readonly string[],
): Promise<(row: number) => GalaxyRow[]> {
  let generation = [...rows.values()];
  for (let depth = 0; depth < COPIED_FROM_CHAIN_LENGTH_MAX && generation.length > 0; depth += 1) {
    const wanted = listNumbers(generation, link).filter((id) => !rows.has(id));
    generation = await selectByIds(database, table, wanted, columns);
    for (const row of generation) rows.set(row.id, row);
  }
  return (id) => {
    const chain: GalaxyRow[] = [];
    for (let row = rows.get(id); row && !chain.includes(row); row = rows.get(Number(row[link] ?? Number.NaN)))
      if (chain.push(row) > COPIED_FROM_CHAIN_LENGTH_MAX) break;
    return chain;
  };
}

/** Returns, for each job that has datasets in the table, whether the owner may read them all. */
async function checkJobDatasets(
  database: Pick<GalaxyDatabase, 'select'>,
  table: string,
  jobs: readonly number[],
  access: Pick<HistoryOwnerAccess, 'mayRead'>,
): Promise<Map<number, boolean>> {
  const results = new Map<number, boolean>();
  const links = await selectByIds(database, table, jobs, ['id', 'job_id', 'dataset_id'], 'job_id');
  if (links.length === 0) return results;
  const items = indexRows(await selectByIds(database, HDA, listNumbers(links, 'dataset_id'), ['id', 'dataset_id']));
  const rolesOf = await readDatasetRoles(database, listNumbers(items.values(), 'dataset_id'));
  for (const { job_id: job, dataset_id: row } of links) {
    // An optional input that was not given has a row without a dataset.
    if (row == null) continue;
    const item = items.get(Number(row));
    const isReadable = item !== undefined && access.mayRead(rolesOf(item.dataset_id).access);
    results.set(Number(job), isReadable && results.get(Number(job)) !== false);
  }
  return results;
}
