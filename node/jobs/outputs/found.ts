/**
 * What a run left beside its declared outputs: discovered datasets, the elements of collections, and more extra files
 * than an outcome has room for. The list is a blob that the outcome names, so that an outcome stays one small entry
 * however much was found and whoever is the account's home; the home makes entries of it in the commit of the outcome.
 *
 * Ids follow from the job and the place of a thing, never from the attempt: an outcome that comes twice, or two runs of
 * one job, make each thing once, and the run whose outcome wins decides what it holds.
 * Rejected: everything in the outcome, which an entry's 64 KiB end at some two hundred datasets; datasets created by the
 * executor, which is not always the home and so must not write.
 */

import { z } from 'zod';
import { content, contentFile, draftOf, type JobOutcome } from '../../../protocol/account/entries.js';
import type { Draft } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { hidOf } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { check, sentenceOf } from '../../../protocol/runtime/text/schema-words.js';
import { derivedId } from '../../../protocol/wire/ids.js';
import { levelDrafts, levelFrom } from '../../data/collections/collection-drafts.js';
import { fileDrafts, withFileDrafts } from '../../data/datasets/content-files.js';
import { uuidOf } from '../../formats/uuid.js';
import { jobErrors } from '../errors.js';
import { inputNameTags } from '../submit/name-tags.js';

/** Datasets that one job may bring forth; what goes beyond is left out, and the job says so. */
export const FOUND_MAX = 10_000;
/** Extra files of all outputs of one job. */
export const EXTRA_FILES_MAX = 10_000;
/** Files that one dataset may have: besides the extra ones the file itself and its index. */
const FILES_MAX = EXTRA_FILES_MAX + 2;
/** Room for that many datasets with what is said of each. */
export const LIST_BYTES_MAX = 64 * 2 ** 20;
/** Nested lists as deep as Galaxy's tools make them. */
export const DEPTH_MAX = 4;

const key = z.string().min(1).max(4096);

export const foundDataset = z.object({
  /** `output/designation`: what tells it from the others of the job. */
  key,
  name: z.string().max(1024),
  extension: z.string().max(255),
  genomeBuild: z.string().max(255).optional(),
  visible: z.boolean(),
  /** Its own, besides those of the job's inputs. */
  tags: z.array(z.string().max(255)).max(200).optional(),
  /** More files than an entry's content has: they become entries of their own. */
  content: content.extend({ files: z.array(contentFile).max(FILES_MAX) }),
});

export const foundElement = z.object({
  /** From the outermost list to the innermost. */
  identifiers: z.array(z.string().max(1024)).min(1).max(DEPTH_MAX),
  /** The key of the dataset in the same list. */
  key,
});

export const foundList = z.object({
  version: z.literal(1),
  datasets: z.array(foundDataset).max(FOUND_MAX),
  /** By the name of the output. */
  collections: z.record(z.string(), z.array(foundElement).max(FOUND_MAX)),
  /** Files of declared outputs, by name. */
  files: z.record(z.string(), z.array(contentFile).max(EXTRA_FILES_MAX)),
  /** What the tool called its outputs. */
  said: z.record(z.string(), z.object({ name: z.string().max(255), genomeBuild: z.string().max(255) }).partial()),
});

export type FoundDataset = z.output<typeof foundDataset>;
export type FoundElement = z.output<typeof foundElement>;
export type FoundList = z.output<typeof foundList>;

export function isNothing(list: FoundList): boolean {
  const { datasets, collections, files, said } = list;
  return datasets.length === 0 && [collections, files, said].every((one) => Object.keys(one).length === 0);
}

/** The list that an outcome names, which must be here; undefined when it names none. Errors: `jobs/bad-outcome`. */
export async function readFound(
  blobs: Pick<BlobStore, 'read'>,
  outcome: Pick<JobOutcome, 'found'>,
): Promise<FoundList | undefined> {
  if (outcome.found === undefined) return undefined;
  if (outcome.found.size > LIST_BYTES_MAX) throw jobErrors('bad-outcome', { reason: 'its list of files is too long' });
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of blobs.read(outcome.found.blob)) {
    length += chunk.length;
    if (length > LIST_BYTES_MAX) throw jobErrors('bad-outcome', { reason: 'its list of files is too long' });
    chunks.push(chunk);
  }
  let read: unknown;
  try {
    read = JSON.parse(Buffer.concat(chunks).toString('utf8'));
  } catch {
    throw jobErrors('bad-outcome', { reason: 'its list of files is not JSON' });
  }
  const { data, problem } = check(foundList, read);
  if (problem !== undefined) throw jobErrors('bad-outcome', { reason: sentenceOf(problem, 'its list of files') });
  return data;
}

/** Every blob that the list names. */
/** @deprecated Use `filesOfFound`. */
export function blobsOfFound(list: FoundList | undefined): string[] {
  return filesOfFound(list).map(({ blob }) => blob);
}

export function filesOfFound(list: FoundList | undefined): { blob: string; size: number }[] {
  if (list === undefined) return [];
  const contents = list.datasets.flatMap((dataset) => dataset.content.files);
  return [...contents, ...Object.values(list.files).flat()];
}

export function foundId(job: string, datasetKey: string): string {
  return derivedId(job, foundName(datasetKey));
}

/** What tells it from everything else that its job makes. */
export function foundName(datasetKey: string): string {
  return `found/${datasetKey}`;
}

/** The entries that go with an outcome. Pure. */
export function foundDrafts(view: AccountView, outcome: JobOutcome, list: FoundList | undefined): Draft[] {
  const job = view.get('job', outcome.id);
  if (job === undefined || list === undefined) return [];
  const made = { epoch: outcome.epoch, attempt: outcome.attempt };
  const drafts: Draft[] = [];
  const tags = inputNameTags(view, job);
  let hid = view.nextHid(job.history);
  for (const found of list.datasets) {
    const id = foundId(job.id, found.key);
    const known = view.get('dataset', id);
    // What a user made of it since an earlier outcome stays: only what it holds is decided anew.
    const said = known ?? { name: found.name, extension: found.extension, visible: found.visible };
    const created = draftOf('dataset.created', {
      id,
      history: job.history,
      hid: known ? known.hid : hid++,
      uuid: uuidOf(id),
      createdAt: known?.createdAt ?? outcome.endedAt,
      job: job.id,
      name: said.name,
      extension: said.extension,
      ...((known?.visible ?? found.visible) ? {} : { visible: false }),
      ...(found.genomeBuild === undefined || known ? {} : { genomeBuild: found.genomeBuild }),
      ...(known ? {} : tagged([...tags, ...(found.tags ?? [])])),
      content: found.content,
      made,
    });
    drafts.push(...withFileDrafts([created]));
  }
  for (const [output, files] of Object.entries(list.files)) {
    const id = job.outputs[output];
    if (id !== undefined) drafts.push(...fileDrafts(id, files, made));
  }
  for (const [output, said] of Object.entries(list.said)) {
    const id = job.outputs[output];
    if (id !== undefined && Object.keys(said).length > 0) {
      drafts.push(draftOf('dataset.updated', { id, ...said }));
    }
  }
  for (const [output, elements] of Object.entries(list.collections)) {
    const id = job.outputCollections?.[output];
    if (id !== undefined) drafts.push(...collectionDrafts(view, job, id, elements, outcome));
  }
  return drafts;
}

function tagged(tags: readonly string[]): { tags?: string[] } {
  return tags.length > 0 ? { tags: [...new Set(tags)].slice(0, 200) } : {};
}

function collectionDrafts(
  view: AccountView,
  job: JobRecord,
  id: string,
  elements: readonly FoundElement[],
  outcome: JobOutcome,
): Draft[] {
  const record = view.get('collection', id);
  const root = levelFrom(
    elements.map((one) => ({ identifiers: one.identifiers, kind: 'dataset', id: foundId(job.id, one.key) })),
  );
  const made = { epoch: outcome.epoch, attempt: outcome.attempt };
  const base = {
    history: job.history,
    hid: record ? hidOf(record) : 1,
    createdAt: outcome.endedAt,
    job: job.id,
    collectionType: record?.collectionType ?? 'list',
  };
  return levelDrafts(id, root, base, made);
}
