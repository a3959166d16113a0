/**
 * What a "model store" of Galaxy holds: an archive, or the same lists as one object of JSON. An archive is read once, as it
 * comes: each file goes into the blob store under the name that the lists have for it, and nothing is written to a path that
 * the archive says.
 */

import { z } from 'zod';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { refuseDeepText } from '../../../protocol/runtime/json-bounds.js';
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
  /** Undefined: it holds things that belong into a history, and none itself. */
  history: HistoryAttributes | undefined;
  datasets: DatasetAttributes[];
  collections: CollectionAttributes[];
  jobs: JobAttributes[];
  implicit: ImplicitAttributes[];
  libraries: LibraryAttributes[];
  invocations: InvocationAttributes[];
  /** By their path in the archive. */
  files: ReadonlyMap<string, { blob: string; size: number }>;
  /** Texts of workflows by the names of their files. */
  workflows: ReadonlyMap<string, string>;
}

const LIST_BYTES_MAX = 64 * 1024 ** 2;
const FILES_MAX = 50_000;
const WORKFLOW_FILE = /^(?:.*\/)?workflows\/([^/]+\.(?:ga|gxwf\.yml))$/;

/** `bytesMax`: of all files in it, unpacked. Errors: `histories/bad-archive`, `uploads/too-large`, those of the blob store. */
export async function readStore(
  file: string,
  blobs: Pick<BlobStore, 'put'>,
  { bytesMax }: { bytesMax: number },
): Promise<ReadStore> {
  const texts = new Map<string, string>();
  const workflows = new Map<string, string>();
  const files = new Map<string, { blob: string; size: number }>();
  const wanted: ReadonlySet<string> = new Set(Object.values(FILES));
  let bytesLeft = bytesMax;
  let workflowBytesLeft = LIST_BYTES_MAX;
  try {
    for await (const { path: written, content } of await filesInArchive(file)) {
      const path = written.replace(/^(?:\.\/)+/, '');
      const name = path.split('/').at(-1) ?? '';
      const workflow = WORKFLOW_FILE.exec(path)?.[1];
      if (wanted.has(name)) {
        texts.set(name, await textOf(content, name, LIST_BYTES_MAX));
      } else if (/(?:^|\/)datasets\//.test(path)) {
        if (files.size >= FILES_MAX) throw badArchive(`it has more than ${FILES_MAX} files`);
        const held = await blobs.put(content, { sizeMax: bytesLeft });
        bytesLeft -= held.size;
        files.set(path.slice(path.search(/(?:^|\/)datasets\//)).replace(/^\//, ''), held);
      } else if (workflow !== undefined) {
        if (workflows.size >= FILES_MAX) throw badArchive(`it has more than ${FILES_MAX} workflows`);
        const text = await textOf(content, name, workflowBytesLeft);
        workflowBytesLeft -= text.length;
        workflows.set(workflow, text);
      }
    }
  } catch (error) {
    if (error instanceof PackedDataError) throw badArchive(error.message.replace(/\.$/, ''), error);
    throw isDomainError(error, 'blobs/too-large')
      ? uploadErrors('too-large', { max: bytesMax }, { cause: error })
      : error;
  }
  const said = (name: string): unknown => {
    const text = texts.get(name);
    return text === undefined ? undefined : parsed(name, text);
  };
  if (!texts.has(FILES.datasets)) throw badArchive(`it has no ${FILES.datasets}`);
  return { ...lists(FILES, said), files, workflows };
}

/** The names that the lists have in an object. */
const KEYS = {
  history: 'history',
  datasets: 'datasets',
  collections: 'collections',
  jobs: 'jobs',
  implicit: 'implicit_collection_jobs',
  libraries: 'libraries',
  invocations: 'invocations',
} as const;

/** One that is sent as an object: it has no files. Errors: `histories/bad-archive`. */
export function storeFrom(given: Record<string, unknown>): ReadStore {
  return { ...lists(KEYS, (name) => given[name]), files: new Map(), workflows: new Map() };
}

export function badArchive(reason: string, cause?: unknown) {
  return historyErrors('bad-archive', { reason }, { cause });
}

function lists(
  names: Readonly<Record<keyof typeof KEYS, string>>,
  said: (name: string) => unknown,
): Omit<ReadStore, 'files' | 'workflows'> {
  const list = <S extends z.ZodType>(name: string, schema: S): z.output<S>[] =>
    read(name, z.array(schema).max(ITEMS_MAX), said(name) ?? []);
  const history = said(names.history);
  return {
    history: history == null ? undefined : read(names.history, historyAttributes, history),
    datasets: list(names.datasets, datasetAttributes),
    collections: list(names.collections, collectionAttributes),
    jobs: list(names.jobs, jobAttributes),
    implicit: list(names.implicit, implicitAttributes),
    libraries: list(names.libraries, libraryAttributes),
    invocations: list(names.invocations, invocationAttributes),
  };
}

async function textOf(bytes: AsyncIterable<Uint8Array>, name: string, bytesMax: number): Promise<string> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of bytes) {
    length += chunk.length;
    if (length > bytesMax) throw badArchive(`${name} is too long`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString('utf8');
}

function parsed(name: string, text: string): unknown {
  refuseDeepText(text, name);
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw badArchive(`${name} is not JSON`, cause);
  }
}

function read<S extends z.ZodType>(name: string, schema: S, value: unknown): z.output<S> {
  const { data, problem } = check(schema, value);
  if (problem !== undefined) throw badArchive(`in ${name} ${sentenceOf(problem)}`);
  return data;
}
