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

export interface ParsedModelStore {
  /** The history's attributes; undefined if the model store has only items to add to a history. */
  history: ModelStoreHistory | undefined;
  datasets: ModelStoreDataset[];
  collections: ModelStoreCollection[];
  jobs: ModelStoreJob[];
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
  /**
   * Whether the import creates a history. Such imports are written in slices, so they may have more items than others.
   */
  isNewHistory: boolean;
  share: ApiCallerCpuAndMemoryShare;
  signal: AbortSignal;
  /** Called with the size of each part of a dataset's file that has been read. */
  onBytes(bytes: number): void;
}

const FILES_MAX = 200_000;
const WORKFLOW_FILE = /(?:^|\/)workflows\/([^/]+\.(?:ga|gxwf\.yml))$/;
const DATASET_FILE = /(?:^|\/)(datasets\/.*)/s;
/** Number of JSON characters whose parsing and validation count as one step of `EventLoopYielder`. */
const CHARS_PER_STEP = 1024;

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
  const files = new Map<string, { blob: string; size: number }>();
  const found: Partial<ParsedModelStore> = {};
  const budget = new UntrustedInputLimitTracker('import', 'The archive, apart from its datasets,');
  const workflowBudget = new UntrustedInputLimitTracker('workflow', 'The text of the workflows in the archive', budget);
  // The archive's dataset list and its provenance dataset list count against the same import limits.
  const datasetBudget = new UntrustedInputLimitTracker('import', MODEL_STORE_FILES.datasets);
  let withoutFiles: ModelStoreDataset[] = [];
  let bytesLeft = bytesMax;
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
        const items = await readList(list, counted(content, budget), { budget, listBudget }, options);
        if (name === MODEL_STORE_FILES.provenance) withoutFiles = items as ModelStoreDataset[];
        else Object.assign(found, { [list]: items });
      } else if (name === MODEL_STORE_FILES.history) {
        const own = new UntrustedInputLimitTracker('importItem', name, budget);
        const history = parsed(name, await textOf(counted(content, own)), own);
        found.history = history === null ? undefined : read(name, modelStoreHistorySchema, history);
      } else if (dataset !== undefined) {
        if (files.size >= FILES_MAX) throw createInvalidModelStoreError(`it has more than ${FILES_MAX} files`);
        const stored = await blobs.put(reported(content, options), { sizeMax: bytesLeft });
        bytesLeft -= stored.size;
        files.set(dataset, stored);
      } else if (workflow !== undefined) {
        workflows.set(workflow, await textOf(counted(content, workflowBudget)));
      } else {
        // A tar member has to be unpacked in order to be skipped, so unused members count too.
        for await (const _ of counted(content, budget));
      }
    }
  } catch (error) {
    if (error instanceof UnreadableArchiveError)
      throw createInvalidModelStoreError(error.message.replace(/\.$/, ''), error);
    throw isDomainError(error, 'blobs/too-large')
      ? uploadErrors('too-large', { max: bytesMax }, { cause: error })
      : error;
  }
  if (found.datasets === undefined) throw createInvalidModelStoreError(`it has no ${MODEL_STORE_FILES.datasets}`);
  return { ...parseModelStoreObject({}), ...found, datasets: found.datasets.concat(withoutFiles), files, workflows };
}

/** Parses and validates a JSON list one item at a time, letting other requests run in between. */
async function readList(
  list: ListName,
  content: AsyncIterable<Buffer>,
  { budget, listBudget }: { budget: UntrustedInputLimitTracker; listBudget: UntrustedInputLimitTracker },
  { isNewHistory, share }: ReadModelStoreOptions,
): Promise<unknown[]> {
  const name = MODEL_STORE_FILES[list];
  const itemBudget = () => new UntrustedInputLimitTracker('importItem', `An item of ${name}`, budget);
  const slices = new EventLoopYielder('reading an archive');
  const items: unknown[] = [];
  try {
    for await (const text of streamJsonArrayItems(content, itemBudget())) {
      listBudget.spend(isNewHistory ? 'items' : 'addedItems');
      if (slices.isDue(0.1 + text.length / CHARS_PER_STEP)) {
        await slices.pause();
        await share.turn();
      }
      items.push(read(name, LISTS[list], parsed(name, text, itemBudget()), [items.length]));
    }
  } catch (error) {
    throw error instanceof SyntaxError ? createInvalidModelStoreError(`${name} is not a JSON list`, error) : error;
  }
  return items;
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
