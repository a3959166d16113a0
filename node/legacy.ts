/** Exports that only programs written against earlier releases use. No source file imports this one. */

import { createHash, createHmac } from 'node:crypto';
import { type DatasetContent, type DatasetContentFile, getPrimaryFile } from '../protocol/account/entries.js';
import type { DraftLogEntry } from '../protocol/account/entry.js';
import type { AccountView, HistoryRecord } from '../protocol/account/records.js';
import type { Clock } from '../protocol/runtime/clock.js';
import { assertJsonDepth } from '../protocol/runtime/json-bounds.js';
import { JSON_DEPTH_MAX } from './api/http/validation.js';
import {
  buildElementTree,
  buildElementTreeDrafts,
  type CollectionElementWithPath,
  type InheritedCollectionFields,
} from './data/collections/collection-drafts.js';
import type { S3AccessKey } from './data/file-sources/file-sources.js';
import { historyErrors } from './data/histories/errors.js';
import { buildHistoryArchiveMembers, type ExportArchiveFile } from './data/model-store/export.js';
import { generateHistoryImport, type ModelStoreImportTarget } from './data/model-store/import.js';
import type { ParsedModelStore } from './data/model-store/read.js';
import { isPublishedOrLinkAccessible } from './data/sharing/access.js';
import { type HistoryWithOwner, SharedItemOwnerLookup, type SharedItemOwnerLookupDeps } from './data/sharing/owners.js';
import { generateUniqueSlug, getOtherItemSlugs, isSlug } from './data/sharing/slugs.js';
import type { Spreadsheet } from './data/workbooks/spreadsheet.js';
import type { SpreadsheetCell } from './data/workbooks/xlsx-reader.js';
import {
  type IndexableJobOutputFile,
  JobOutputFileIndexer,
  type JobOutputFileIndexerOptions,
} from './jobs/outputs/index-files.js';
import { type StoredJobOutputContent, toContentFiles } from './jobs/outputs/outcome.js';
import type { LocalProcessHandle } from './jobs/runners/local.js';
import { createParameterFinder } from './toolbox/parameters/finder.js';
import type { ToolParameter } from './toolbox/tool.js';
import { getStepInputConnections, type ResolvedWorkflowInvocation } from './workflows/invocations/progress.js';
import {
  getSubcollectionTypePerJob,
  getSubworkflowMapOverDepths,
  type SubcollectionTypeLookup,
} from './workflows/invocations/subcollections.js';

/** Returns the blob id of a dataset's primary file. */
export function primaryBlob(content: Pick<DatasetContent, 'files'> | undefined): string | undefined {
  return getPrimaryFile(content && { files: content.files })?.id;
}

/** Finds histories and their owners in the logs stored on this node, without querying other nodes. */
export class HistoryOwners {
  private readonly owners: SharedItemOwnerLookup;

  constructor(deps: Pick<SharedItemOwnerLookupDeps, 'log'>) {
    this.owners = new SharedItemOwnerLookup({
      log: deps.log,
      libraryHost: undefined,
      otherHomes: undefined,
      refreshRights: undefined,
    });
  }

  find(history: string): Promise<HistoryWithOwner | undefined> {
    return this.owners.find('history', history);
  }

  async all(wanted: (record: HistoryRecord) => boolean): Promise<HistoryWithOwner[]> {
    return (await this.owners.all('history')).filter(({ record }) => wanted(record));
  }

  /** Returns the account view that contains the dataset, provided that its history is shared or `any` is set. */
  async holderOf(dataset: string, any: boolean): Promise<AccountView | undefined> {
    const view = await this.owners.viewWith(dataset);
    const history = view?.get('history', view.get('dataset', dataset)?.history ?? '');
    return history && (any || isPublishedOrLinkAccessible(history)) ? view : undefined;
  }
}

/** An unused slug for a history, derived from its name. */
export function freeSlug(view: AccountView, { id, name }: Pick<HistoryRecord, 'id' | 'name'>): string {
  return generateUniqueSlug(name, 'history', getOtherItemSlugs(view, 'history', id));
}

/**
 * Returns the slug if it is valid and no other history of the account uses it.
 * @throws `histories/bad-slug`, `histories/slug-taken`
 */
export function checkedSlug(view: AccountView, { id }: Pick<HistoryRecord, 'id'>, slug: string): string {
  if (!isSlug(slug)) throw historyErrors('bad-slug', { slug });
  if (getOtherItemSlugs(view, 'history', id).has(slug)) throw historyErrors('slug-taken', { slug });
  return slug;
}

/** Builds the log entry drafts for a nested collection whose elements are already known. */
export function nestedDrafts(
  id: string,
  elements: readonly CollectionElementWithPath[],
  base: InheritedCollectionFields,
): DraftLogEntry[] {
  return buildElementTreeDrafts(id, buildElementTree(elements), base);
}

/** Indexes a single file, without cancellation. */
export function withIndex<T extends IndexableJobOutputFile>(
  deps: { clock: Clock },
  result: T,
  { running, ...options }: Omit<JobOutputFileIndexerOptions, 'run'> & { running(run: LocalProcessHandle): void },
): Promise<T> {
  const run = { signal: new AbortController().signal, follow: running };
  return new JobOutputFileIndexer(deps, { ...options, run }).indexed(result);
}

/** Returns the content files of a collected job output. */
export function filesOf(output: StoredJobOutputContent): DatasetContentFile[] {
  return toContentFiles(output).files;
}

/** Builds the log entry drafts that import a model store. */
export function storeDrafts(store: ParsedModelStore, into: ModelStoreImportTarget): DraftLogEntry[] {
  return [...generateHistoryImport(store, into)].filter((draft) => draft !== undefined);
}

/** Returns the JSON value unchanged, or throws if it is nested too deeply. */
export function shallow(value: unknown, what = 'The JSON of the request'): unknown {
  assertJsonDepth(value, what, JSON_DEPTH_MAX);
  return value;
}

type MemberArguments = Parameters<typeof buildHistoryArchiveMembers>;

/** Lists the archive members of a history export. */
export function historyMembers(
  view: MemberArguments[0],
  history: MemberArguments[1],
  items: MemberArguments[2],
  getState: MemberArguments[3],
  options: Omit<MemberArguments[4], 'places'>,
  run?: MemberArguments[5],
): ExportArchiveFile[] {
  const steps = buildHistoryArchiveMembers(view, history, items, getState, { ...options, places: undefined }, run);
  for (let next = steps.next(); ; next = steps.next()) if (next.done) return next.value;
}

export function partsFor(invocation: ResolvedWorkflowInvocation, step: number): SubcollectionTypeLookup {
  const levels = getSubworkflowMapOverDepths(invocation);
  const sources = getStepInputConnections(invocation.definition, step);
  return (path, parameter, id) => {
    const type = invocation.view.get('collection', id)?.collectionType;
    const around = Math.max(0, ...(sources.get(path) ?? []).map((from) => levels[from.step] ?? 0));
    return type === undefined ? undefined : getSubcollectionTypePerJob(parameter, type, around);
  };
}

/** Returns the first tool parameter at a path, searching all cases of conditionals. */
export function parameterAt(inputs: readonly ToolParameter[], path: string): ToolParameter | undefined {
  return createParameterFinder(inputs)(path)[0];
}

/** The cells of a sheet's first row, up to the first empty one. */
export function titlesOf({ rows: [titles = []] }: Spreadsheet): string[] {
  const end = titles.findIndex((title) => title === null || String(title).trim() === '');
  return titles.slice(0, end < 0 ? undefined : end).map(String);
}

/** The rows below the first, up to the first one in which `column` is empty. */
export function filledRows({ rows }: Spreadsheet, column: number): (readonly SpreadsheetCell[])[] {
  const lines = rows.slice(1);
  const end = lines.findIndex((row) => (row[column] ?? '') === '');
  return lines.slice(0, end < 0 ? undefined : end);
}

/** Signs a GET request to S3, whose URL is encoded and has a sorted query. `signS3Request` cannot return at once. */
export function signedHeaders(
  url: URL,
  { id, secret }: S3AccessKey,
  region: string,
  now: Date,
): Record<string, string> {
  const sha256 = (text: string) => createHash('sha256').update(text).digest('hex');
  const hmac = (key: Buffer, text: string) => createHmac('sha256', key).update(text).digest();
  const time = now.toISOString().replace(/[-:]|\.\d+/g, '');
  const added = { 'x-amz-content-sha256': sha256(''), 'x-amz-date': time };
  const signed = { host: url.host, ...added };
  const names = Object.keys(signed).join(';');
  const lines = Object.entries(signed).map(([name, value]) => `${name}:${value}`);
  const request = ['GET', url.pathname, url.search.slice(1), ...lines, '', names, sha256('')].join('\n');
  const scope = [time.slice(0, 8), region, 's3', 'aws4_request'];
  const key = scope.reduce(hmac, Buffer.from(`AWS4${secret}`));
  const signature = hmac(key, ['AWS4-HMAC-SHA256', time, scope.join('/'), sha256(request)].join('\n')).toString('hex');
  const credential = [id, ...scope].join('/');
  return {
    ...added,
    authorization: `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names}, Signature=${signature}`,
  };
}
