/**
 * Reads a Galaxy "model store": an archive, or the same lists as one JSON object. An archive is streamed once. Each
 * data file goes into the blob store and is indexed by its archive path; nothing is written to a path chosen by the
 * archive.
 */

import { text as textOf } from 'node:stream/consumers';
import { z } from 'zod';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { parseUserJson } from '../../../protocol/runtime/input/json.js';
import { streamJsonArrayItems } from '../../../protocol/runtime/input/json-list.js';
import { UntrustedInputLimitTracker } from '../../../protocol/runtime/input/limits.js';
import type { ApiCallerCpuAndMemoryShare } from '../../../protocol/runtime/input/shares.js';
import { formatSchemaProblem, validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { readArchiveFiles } from '../../formats/archives/archive.js';
import { UnreadableArchiveError } from '../../formats/archives/unreadable-archive-error.js';
import { uploadErrors } from '../datasets/errors.js';
import { historyErrors } from '../histories/errors.js';
import { ArchiveFileStorer } from './archive-files.js';
import { getDatasetArchiveKeys } from './archive-ids.js';
import {
  MODEL_STORE_FILES,
  MODEL_STORE_ITEMS_MAX,
  type ModelStoreCollection,
  type ModelStoreDataset,
  type ModelStoreHistory,
  type ModelStoreImplicitJobs,
  type ModelStoreInvocation,
  type ModelStoreJob,
  type ModelStoreLibrary,
  modelStoreCollectionSchema,
  modelStoreDatasetSchema,
  modelStoreHistorySchema,
  modelStoreImplicitJobsSchema,
  modelStoreInvocationSchema,
  modelStoreJobSchema,
  modelStoreLibrarySchema,
} from './attributes.js';
import { concatLazily, PackedList } from './packed.js';

export interface ParsedModelStore {
  /** The history's attributes; undefined if the model store has only items to add to a history. */
  history: ModelStoreHistory | undefined;
  /** The datasets and the jobs are unpacked anew in each iteration, which should therefore yield. */
  datasets: Iterable<ModelStoreDataset>;
  jobs: Iterable<ModelStoreJob>;
  collections: ModelStoreCollection[];
  implicit: ModelStoreImplicitJobs[];
  libraries: ModelStoreLibrary[];
  invocations: ModelStoreInvocation[];
  /** Blobs of the data files, by their path in the archive. */
  files: ReadonlyMap<string, { blob: string; size: number }>;
  /** Text of the workflow files, by file name. */
  workflows: ReadonlyMap<string, string>;
}

export interface ReadModelStoreOptions {
  /** Maximum total size of the datasets, after decompression. */
  bytesMax: number;
  /** Whether libraries are imported. They are not written in slices, so they may have fewer items than a history. */
  isLibrary: boolean;
  share: ApiCallerCpuAndMemoryShare;
  signal: AbortSignal;
  /** Called with the size of each part of a dataset's file that has been read. */
  onBytes(bytes: number): void;
}

const WORKFLOW_FILE = /(?:^|\/)workflows\/([^/]+\.(?:ga|gxwf\.yml))$/;
const DATASET_FILE = /(?:^|\/)(datasets\/.*)/s;
/** Number of JSON characters whose parsing and validation count as one step of `EventLoopYielder`. */
const CHARS_PER_STEP = 1024;

/** The approximate memory that a key takes in the import's maps, relative to its length. */
const KEY_BYTES_PER_CHAR = 4;

const LISTS = {
  datasets: modelStoreDatasetSchema,
  collections: modelStoreCollectionSchema,
  jobs: modelStoreJobSchema,
  implicit: modelStoreImplicitJobsSchema,
  libraries: modelStoreLibrarySchema,
  invocations: modelStoreInvocationSchema,
};
type ListName = keyof typeof LISTS;
const LIST_BY_FILE = new Map<string, ListName>(
  (Object.keys(LISTS) as ListName[]).map((list) => [MODEL_STORE_FILES[list], list]),
);

/**
 * Parses a model store archive and saves its data files as blobs.
 * @throws `histories/bad-archive`, `uploads/too-large`, `input/over-limit`, and errors from the blob store and `share`
 */
export async function readModelStoreArchive(
  file: string,
  blobs: Pick<BlobStore, 'put'>,
  options: ReadModelStoreOptions,
): Promise<ParsedModelStore> {
  const { bytesMax } = options;
  const workflows = new Map<string, string>();
  const storer = new ArchiveFileStorer(blobs, bytesMax);
  const found: Partial<ParsedModelStore> = {};
  const budget = new UntrustedInputLimitTracker('import', 'The archive, apart from its datasets,');
  const unpackedBudget = new UntrustedInputLimitTracker(
    'importLists',
    "The archive's description of its datasets and jobs",
  );
  // The archive's dataset list and its provenance dataset list count against the same import limits.
  const datasetBudget = new UntrustedInputLimitTracker('import', MODEL_STORE_FILES.datasets);
  let withoutFiles: Iterable<ModelStoreDataset> = [];
  try {
    for await (const { path, content } of await readArchiveFiles(file)) {
      options.signal.throwIfAborted();
      budget.spend('bytes', path.length);
      const name = path.split('/').at(-1) ?? '';
      const list = name === MODEL_STORE_FILES.provenance ? 'datasets' : LIST_BY_FILE.get(name);
      const dataset = DATASET_FILE.exec(path)?.[1];
      const workflow = WORKFLOW_FILE.exec(path)?.[1];
      if (list !== undefined) {
        const listBudget = list === 'datasets' ? datasetBudget : new UntrustedInputLimitTracker('import', name);
        const items = await readList(list, content, { budget, unpackedBudget, listBudget }, options);
        if (name === MODEL_STORE_FILES.provenance) withoutFiles = items as Iterable<ModelStoreDataset>;
        else Object.assign(found, { [list]: items });
      } else if (name === MODEL_STORE_FILES.history) {
        const own = new UntrustedInputLimitTracker('importItem', name, budget);
        const history = parsed(name, await textOf(counted(content, own)), own);
        found.history = history === null ? undefined : read(name, modelStoreHistorySchema, history);
      } else if (dataset !== undefined) {
        await storer.add(dataset, reported(content, options));
      } else if (workflow !== undefined) {
        // A run's archive has each workflow in two formats, and inner ones again. Only a file that is used is limited further.
        workflows.set(workflow, await textOf(counted(content, budget)));
      } else {
        // A tar member has to be unpacked in order to be skipped, so unused members count too.
        for await (const _ of counted(content, unpackedBudget));
      }
    }
    await storer.finish();
  } catch (error) {
    await storer.abandon();
    if (error instanceof UnreadableArchiveError)
      throw createInvalidModelStoreError(error.message.replace(/\.$/, ''), error);
    throw isDomainError(error, 'blobs/too-large')
      ? uploadErrors('too-large', { max: bytesMax }, { cause: error })
      : error;
  }
  if (found.datasets === undefined) throw createInvalidModelStoreError(`it has no ${MODEL_STORE_FILES.datasets}`);
  const datasets = concatLazily(found.datasets, withoutFiles);
  return { ...parseModelStoreObject({}), ...found, datasets, files: storer.files, workflows };
}

/**
 * Parses and validates a JSON list one item at a time, letting other requests run in between. `budget` limits what stays
 * in memory, and `unpackedBudget` the full size of the lists that are packed.
 */
async function readList(
  list: ListName,
  content: AsyncIterable<Buffer>,
  {
    budget,
    unpackedBudget,
    listBudget,
  }: Record<'budget' | 'unpackedBudget' | 'listBudget', UntrustedInputLimitTracker>,
  { isLibrary, share, signal }: ReadModelStoreOptions,
): Promise<Iterable<unknown>> {
  const name = MODEL_STORE_FILES[list];
  const packed = !isLibrary && (list === 'datasets' || list === 'jobs') ? new PackedList<unknown>() : undefined;
  const textBudget = packed ? unpackedBudget : budget;
  const itemBudget = () => new UntrustedInputLimitTracker('importItem', `An item of ${name}`, textBudget);
  const slices = new EventLoopYielder('reading an archive');
  const items: unknown[] = [];
  let count = 0;
  try {
    for await (const text of streamJsonArrayItems(counted(content, textBudget), itemBudget())) {
      listBudget.spend(isLibrary ? 'addedItems' : 'items');
      if (slices.isDue(0.1 + text.length / CHARS_PER_STEP)) {
        await slices.pause();
        await share.turn();
        signal.throwIfAborted();
      }
      const item = read(name, LISTS[list], parsed(name, text, itemBudget()), [count++]);
      if (packed === undefined) items.push(item);
      else budget.spend('bytes', packed.push(item));
      // The import looks up each key of each dataset.
      if (packed && list === 'datasets')
        budget.spend(
          'bytes',
          JSON.stringify(getDatasetArchiveKeys(item as ModelStoreDataset)).length * KEY_BYTES_PER_CHAR,
        );
    }
  } catch (error) {
    throw error instanceof SyntaxError ? createInvalidModelStoreError(`${name} is not a JSON list`, error) : error;
  }
  return packed ?? items;
}

/**
 * Validates a model store sent as a JSON object, which has no data files.
 * @throws `histories/bad-archive`
 */
export function parseModelStoreObject(given: Record<string, unknown>): ParsedModelStore {
  const list = <S extends z.ZodType>(name: string, schema: S): z.output<S>[] =>
    read(name, z.array(schema).max(MODEL_STORE_ITEMS_MAX), given[name] ?? []);
  return {
    history: given.history == null ? undefined : read('history', modelStoreHistorySchema, given.history),
    datasets: list('datasets', LISTS.datasets),
    collections: list('collections', LISTS.collections),
    jobs: list('jobs', LISTS.jobs),
    implicit: list('implicit_collection_jobs', LISTS.implicit),
    libraries: list('libraries', LISTS.libraries),
    invocations: list('invocations', LISTS.invocations),
    files: new Map(),
    workflows: new Map(),
  };
}

export function createInvalidModelStoreError(reason: string, cause?: unknown) {
  return historyErrors('bad-archive', { reason }, { cause });
}

async function* counted(content: AsyncIterable<Buffer>, budget: UntrustedInputLimitTracker): AsyncGenerator<Buffer> {
  for await (const chunk of content) {
    budget.spend('bytes', chunk.length);
    yield chunk;
  }
}

async function* reported(content: AsyncIterable<Buffer>, options: ReadModelStoreOptions): AsyncGenerator<Buffer> {
  for await (const chunk of content) {
    options.signal.throwIfAborted();
    options.onBytes(chunk.length);
    yield chunk;
  }
}

function parsed(name: string, text: string, budget: UntrustedInputLimitTracker): unknown {
  const value = parseUserJson(text, budget);
  if (value === undefined) throw createInvalidModelStoreError(`${name} is not JSON`);
  return value;
}

function read<S extends z.ZodType>(name: string, schema: S, value: unknown, place: number[] = []): z.output<S> {
  const { data, problem } = validateWithSchema(schema, value);
  if (problem === undefined) return data;
  throw createInvalidModelStoreError(
    `in ${name} ${formatSchemaProblem({ ...problem, path: [...place, ...problem.keys].join('.') })}`,
  );
}
