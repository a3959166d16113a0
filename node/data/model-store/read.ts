/**
 * Reads a Galaxy "model store": an archive, or the same lists as one JSON object. An archive is streamed once. Each
 * data file goes into the blob store and is indexed by its archive path; nothing is written to a path chosen by the
 * archive.
 */

import { text as textOf } from 'node:stream/consumers';
import { z } from 'zod';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { parseUserJson } from '../../../protocol/runtime/input/json.js';
import { jsonListItems } from '../../../protocol/runtime/input/json-list.js';
import { Budget } from '../../../protocol/runtime/input/limits.js';
import { type Share, UNSHARED } from '../../../protocol/runtime/input/shares.js';
import { Slices } from '../../../protocol/runtime/slices.js';
import { check, sentenceOf } from '../../../protocol/runtime/text/schema-words.js';
import { filesInArchive } from '../../formats/archives/archive.js';
import { PackedDataError } from '../../formats/archives/packed-data-error.js';
import { uploadErrors } from '../datasets/errors.js';
import { historyErrors } from '../histories/errors.js';
import {
  type CollectionAttributes,
  collectionAttributes,
  type DatasetAttributes,
  datasetAttributes,
  FILES,
  type HistoryAttributes,
  historyAttributes,
  type ImplicitAttributes,
  type InvocationAttributes,
  ITEMS_MAX,
  implicitAttributes,
  invocationAttributes,
  type JobAttributes,
  jobAttributes,
  type LibraryAttributes,
  libraryAttributes,
} from './attributes.js';

export interface ReadStore {
  /** The history's attributes; undefined if the model store has only items to add to a history. */
  history: HistoryAttributes | undefined;
  datasets: DatasetAttributes[];
  collections: CollectionAttributes[];
  jobs: JobAttributes[];
  implicit: ImplicitAttributes[];
  libraries: LibraryAttributes[];
  invocations: InvocationAttributes[];
  /** Blobs of the data files, by their path in the archive. */
  files: ReadonlyMap<string, { blob: string; size: number }>;
  /** Text of the workflow files, by file name. */
  workflows: ReadonlyMap<string, string>;
}

export interface ReadStoreOptions {
  /** Maximum total size of the datasets, after decompression. */
  bytesMax: number;
  /**
   * Whether the import creates a history. Such imports are written in slices, so they may have more items than others.
   */
  isNewHistory?: boolean;
  share?: Share;
}

const FILES_MAX = 200_000;
const WORKFLOW_FILE = /(?:^|\/)workflows\/([^/]+\.(?:ga|gxwf\.yml))$/;
const DATASET_FILE = /(?:^|\/)(datasets\/.*)/s;
/** Number of JSON characters whose parsing and validation count as one step of `Slices`. */
const CHARS_PER_STEP = 1024;

const LISTS = {
  datasets: datasetAttributes,
  collections: collectionAttributes,
  jobs: jobAttributes,
  implicit: implicitAttributes,
  libraries: libraryAttributes,
  invocations: invocationAttributes,
};
type ListName = keyof typeof LISTS;
const LIST_BY_FILE = new Map<string, ListName>((Object.keys(LISTS) as ListName[]).map((list) => [FILES[list], list]));

/**
 * Parses a model store archive and saves its data files as blobs.
 * @throws `histories/bad-archive`, `uploads/too-large`, `input/over-limit`, and errors from the blob store and `share`
 */
export async function readStore(
  file: string,
  blobs: Pick<BlobStore, 'put'>,
  options: ReadStoreOptions,
): Promise<ReadStore> {
  const { bytesMax } = options;
  const workflows = new Map<string, string>();
  const files = new Map<string, { blob: string; size: number }>();
  const found: Partial<ReadStore> = {};
  const budget = new Budget('import', 'The archive, apart from its datasets,');
  const workflowBudget = new Budget('workflow', 'The text of the workflows in the archive', budget);
  // Both lists of datasets share one limit.
  const datasetBudget = new Budget('import', FILES.datasets);
  let withoutFiles: DatasetAttributes[] = [];
  let bytesLeft = bytesMax;
  try {
    for await (const { path, content } of await filesInArchive(file)) {
      budget.spend('bytes', path.length);
      const name = path.split('/').at(-1) ?? '';
      const list = name === FILES.provenance ? 'datasets' : LIST_BY_FILE.get(name);
      const dataset = DATASET_FILE.exec(path)?.[1];
      const workflow = WORKFLOW_FILE.exec(path)?.[1];
      if (list !== undefined) {
        const listBudget = list === 'datasets' ? datasetBudget : new Budget('import', name);
        const items = await readList(list, counted(content, budget), { budget, listBudget }, options);
        if (name === FILES.provenance) withoutFiles = items as DatasetAttributes[];
        else Object.assign(found, { [list]: items });
      } else if (name === FILES.history) {
        const own = new Budget('importItem', name, budget);
        const history = parsed(name, await textOf(counted(content, own)), own);
        found.history = history === null ? undefined : read(name, historyAttributes, history);
      } else if (dataset !== undefined) {
        if (files.size >= FILES_MAX) throw badArchive(`it has more than ${FILES_MAX} files`);
        const stored = await blobs.put(content, { sizeMax: bytesLeft });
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
    if (error instanceof PackedDataError) throw badArchive(error.message.replace(/\.$/, ''), error);
    throw isDomainError(error, 'blobs/too-large')
      ? uploadErrors('too-large', { max: bytesMax }, { cause: error })
      : error;
  }
  if (found.datasets === undefined) throw badArchive(`it has no ${FILES.datasets}`);
  return { ...storeFrom({}), ...found, datasets: found.datasets.concat(withoutFiles), files, workflows };
}

/** Parses and validates a JSON list one item at a time, letting other requests run in between. */
async function readList(
  list: ListName,
  content: AsyncIterable<Buffer>,
  { budget, listBudget }: { budget: Budget; listBudget: Budget },
  { isNewHistory, share = UNSHARED }: ReadStoreOptions,
): Promise<unknown[]> {
  const name = FILES[list];
  const itemBudget = () => new Budget('importItem', `An item of ${name}`, budget);
  const slices = new Slices('reading an archive');
  const items: unknown[] = [];
  try {
    for await (const text of jsonListItems(content, itemBudget())) {
      listBudget.spend(isNewHistory ? 'items' : 'addedItems');
      if (slices.isDue(0.1 + text.length / CHARS_PER_STEP)) {
        await slices.pause();
        await share.turn();
      }
      items.push(read(name, LISTS[list], parsed(name, text, itemBudget()), [items.length]));
    }
  } catch (error) {
    throw error instanceof SyntaxError ? badArchive(`${name} is not a JSON list`, error) : error;
  }
  return items;
}

/**
 * Validates a model store sent as a JSON object, which has no data files.
 * @throws `histories/bad-archive`
 */
export function storeFrom(given: Record<string, unknown>): ReadStore {
  const list = <S extends z.ZodType>(name: string, schema: S): z.output<S>[] =>
    read(name, z.array(schema).max(ITEMS_MAX), given[name] ?? []);
  return {
    history: given.history == null ? undefined : read('history', historyAttributes, given.history),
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

export function badArchive(reason: string, cause?: unknown) {
  return historyErrors('bad-archive', { reason }, { cause });
}

async function* counted(content: AsyncIterable<Buffer>, budget: Budget): AsyncGenerator<Buffer> {
  for await (const chunk of content) {
    budget.spend('bytes', chunk.length);
    yield chunk;
  }
}

function parsed(name: string, text: string, budget: Budget): unknown {
  const value = parseUserJson(text, budget);
  if (value === undefined) throw badArchive(`${name} is not JSON`);
  return value;
}

function read<S extends z.ZodType>(name: string, schema: S, value: unknown, place: number[] = []): z.output<S> {
  const { data, problem } = check(schema, value);
  if (problem === undefined) return data;
  throw badArchive(`in ${name} ${sentenceOf({ ...problem, path: [...place, ...problem.keys].join('.') })}`);
}
