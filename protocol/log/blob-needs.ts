/**
 * The index of blob references: one row per record and blob, written in the same batch as the record, so that garbage
 * collection never scans accounts. When a reference is removed, its row records the time.
 * Any blob id in an entry type or field from a newer version counts as referenced, until a version that understands it
 * rebuilds the account.
 * The references of intermediates have rows of their own kind. They retain a blob, but are no reason to copy it.
 */

import { interpretLogEntry } from '../account/entries.js';
import type { AccountLogEntry, JsonObject } from '../account/entry.js';
import { getIntermediateMarker, INTERMEDIATE_RUNS_INDEX_KEY, isIntermediate } from '../account/intermediates.js';
import type { AccountLogRecordBase, ProducedFilesByJobOutputName } from '../account/kind.js';
import type { DatasetRecord } from '../account/kinds/dataset.js';
import { getUnsavedConflictingJobOutcomes, type JobRecord } from '../account/kinds/job.js';
import { getAccountRecordKindDefinition } from '../account/kinds.js';
import type { AccountRecordPatch } from '../account/patch.js';
import type { KeyValueStore, KeyValueWriteOp } from '../runtime/store/store.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import type { OutdatedAccountViewRebuilder } from './account-rebuilder.js';
import { LOG_PART_TYPE } from './long-entries.js';
import { toPartialPlainRecord } from './merge.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder } from './namespaces.js';
import { ACCOUNT_LOG_REDUCER_VERSION } from './reduce.js';
import type { MaterialisedAccountView } from './view.js';

export interface BlobReferencingAccounts {
  /** The accounts with ordinary data that references the blob. See also `listRetainingAccounts`. */
  neededBy: ReadonlySet<string>;
  /**
   * When the last reference to the blob known on this node was removed, in Unix milliseconds. Undefined if none was
   * removed.
   */
  endedAt: number | undefined;
  /** Present if an intermediate references the blob, or once did. */
  intermediates?: {
    /** The accounts with such an intermediate. */
    of: ReadonlySet<string>;
    /** The two parts of `endedAt`: when the last reference of an intermediate ended, and the last other one. */
    purgedAt: number | undefined;
    ordinaryEndedAt: number | undefined;
  };
}

/** Lists the accounts for which a blob must not be deleted. */
export function listRetainingAccounts({ neededBy, intermediates }: BlobReferencingAccounts): string[] {
  return [...neededBy, ...(intermediates?.of ?? [])];
}

/** The pseudo record kind for the blob references of intermediates. */
export const INTERMEDIATE_REFERENCE_KIND = 'intermediate';

const BLOB_IDS = /bafkr4i[a-z2-7]{52}/g;
const BLOB_ID = /^bafkr4i[a-z2-7]{52}$/;
/** The pseudo record kind for blob references from log entries that this version cannot fully parse. */
const UNPARSED_KIND = 'unread';

const LOOKUPS_PER_TURN = 32;

/** A record's references by `blob/kind`. Those of a purged dataset are false. */
type References = ReadonlyMap<string, boolean>;

/** Computes how a batch of patches changes an account's blob references. Create it before applying the first patch. */
export class BlobReferenceDiff {
  /** The blobs that each affected record referenced before the change, keyed by `kind/id`. */
  private readonly before = new Map<string, References>();
  private readonly unread = new Set<string>();

  constructor(private readonly view: MaterialisedAccountView) {}

  /** Captures the current blob references of the records that a patch affects. Call before applying the patch. */
  willApply(patch: AccountRecordPatch): void {
    for (const name of getAffectedRecords(this.view, patch)) {
      if (!this.before.has(name)) this.before.set(name, getRecordBlobs(this.view, name));
    }
  }

  read(entry: Pick<AccountLogEntry, 'type' | 'payload'>, known?: object): void {
    for (const blob of findBlobsInUnknownFields(entry, known)) this.unread.add(blob);
  }

  /**
   * Returns the updates to the blob reference index, and the newly referenced blobs. Call after applying the last
   * record patch.
   */
  ops(at: number): { ops: KeyValueWriteOp[]; needed: string[] } {
    const { account } = this.view;
    const ops: KeyValueWriteOp[] = [];
    const needed = [...this.unread];
    for (const [name, before] of this.before) {
      const after = getRecordBlobs(this.view, name);
      for (const [reference, isLive] of after) {
        if (!isLive || before.get(reference)) continue;
        ops.push(row(account, name, reference, undefined));
        needed.push(reference.slice(0, reference.indexOf('/')));
      }
      for (const reference of listEnded(before, after)) ops.push(row(account, name, reference, at));
    }
    for (const blob of this.unread) ops.push(createUnreadBlobRow(account, blob));
    return { ops, needed };
  }
}

/** The stored records of an account, as one reducer version produced them. */
export type StoredRecordSource = Pick<MaterialisedAccountView, 'account' | 'storedOf'>;

/** Returns all blob reference rows of a rebuilt record, given as `kind/id`. References that it has lost end at `at`. */
export function rebuildRecordBlobRows(
  before: StoredRecordSource,
  after: StoredRecordSource,
  name: string,
  at: number,
): KeyValueWriteOp[] {
  const references = getRecordBlobs(after, name);
  return [
    ...listEnded(getRecordBlobs(before, name), references).map((one) => row(after.account, name, one, at)),
    ...[...references].flatMap(([one, isLive]) => (isLive ? row(after.account, name, one, undefined) : [])),
  ];
}

/**
 * Includes the references that began and ended within one batch. Otherwise the bytes of such a dataset would lose their
 * grace period to an intermediate that has them too.
 */
function listEnded(before: References, after: References): string[] {
  const ended: string[] = [];
  for (const [reference, wasLive] of before) if (wasLive && !after.get(reference)) ended.push(reference);
  for (const [reference, isLive] of after) if (!isLive && !before.has(reference)) ended.push(reference);
  return ended;
}

/** Queries the index of blob references. */
export class BlobReferenceIndex {
  private readonly listeners = new Listeners<readonly string[]>();

  constructor(
    private readonly deps: {
      store: Pick<KeyValueStore, 'iterate'>;
      refolding: Pick<OutdatedAccountViewRebuilder, 'whenSaved'>;
    },
  ) {}

  /**
   * Returns which accounts reference a blob, and when the last reference was removed.
   * @throws `log/not-folded`
   */
  async of(blob: string): Promise<BlobReferencingAccounts> {
    await this.deps.refolding.whenSaved();
    return this.read(blob);
  }

  /** Returns the given files without those that only intermediates have or had. Does not wait for outdated accounts. */
  async withoutIntermediates<T extends { blob: string }>(files: readonly T[]): Promise<readonly T[]> {
    if (files.length === 0 || !(await this.hasRunsWithIntermediates())) return files;
    const ordinary: T[] = [];
    for (let first = 0; first < files.length; first += LOOKUPS_PER_TURN) {
      const some = files.slice(first, first + LOOKUPS_PER_TURN);
      const found = await Promise.all(some.map(({ blob }) => this.read(blob)));
      ordinary.push(...some.filter((_, at) => !found[at]?.intermediates || found[at].neededBy.size > 0));
    }
    return ordinary;
  }

  private async hasRunsWithIntermediates(): Promise<boolean> {
    const range = keyRangeUnder(INTERMEDIATE_RUNS_INDEX_KEY);
    for await (const _ of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.listed, range)) return true;
    return false;
  }

  private async read(blob: string): Promise<BlobReferencingAccounts> {
    const create = () => ({ of: new Set<string>(), endedAt: undefined as number | undefined });
    const [ordinary, others] = [create(), create()];
    for await (const [key, value] of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.blob, keyRangeUnder(blob))) {
      const [, account = '', kind, id] = key.split('/');
      // Skip blob references that a different reducer version recorded for entries it could not parse. Rebuilding the
      // account has replaced them with current rows.
      if (kind === UNPARSED_KIND && id !== String(ACCOUNT_LOG_REDUCER_VERSION)) continue;
      const group = kind === INTERMEDIATE_REFERENCE_KIND ? others : ordinary;
      if (value.length === 0) group.of.add(account);
      else group.endedAt = Math.max(group.endedAt ?? 0, Number(Buffer.from(value).toString('latin1')));
    }
    const { of: neededBy, endedAt } = ordinary;
    if (others.of.size === 0 && others.endedAt === undefined) return { neededBy, endedAt };
    return {
      neededBy,
      endedAt: others.endedAt === undefined ? endedAt : Math.max(others.endedAt, endedAt ?? 0),
      intermediates: { of: others.of, purgedAt: others.endedAt, ordinaryEndedAt: endedAt },
    };
  }

  /**
   * Lists every blob that ordinary data references with its accounts, in id order.
   * @throws `log/not-folded`
   */
  async *all(): AsyncGenerator<{ blob: string; neededBy: ReadonlySet<string> }, void, undefined> {
    await this.deps.refolding.whenSaved();
    let last: { blob: string; neededBy: Set<string> } | undefined;
    for await (const [key, value] of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.blob)) {
      const [blob = '', account = '', kind, id] = key.split('/');
      if (value.length > 0 || kind === INTERMEDIATE_REFERENCE_KIND) continue;
      if (kind === UNPARSED_KIND && id !== String(ACCOUNT_LOG_REDUCER_VERSION)) continue;
      if (last?.blob !== blob) {
        if (last !== undefined) yield last;
        last = { blob, neededBy: new Set() };
      }
      last.neededBy.add(account);
    }
    if (last !== undefined) yield last;
  }

  /** Registers a listener for newly referenced blobs. It is called when entries are applied, before they are saved. */
  onNeeded(listener: (blobs: readonly string[]) => void): () => void {
    return this.listeners.add(listener);
  }

  /** Notifies the listeners of newly referenced blobs. Called by the account log. */
  tell(needed: readonly string[]): void {
    if (needed.length > 0) this.listeners.tell(needed);
  }
}

/** Returns the blob ids in those parts of an entry that this version's schemas do not recognise. */
export function findBlobsInUnknownFields(
  { type, payload }: Pick<AccountLogEntry, 'type' | 'payload'>,
  known = interpretLogEntry(type, payload).known,
): string[] {
  // The text of a part is searched once it has been joined.
  if (type === LOG_PART_TYPE || isContainedIn(payload, known)) return [];
  const read = blobsIn(known);
  return [...blobsIn(payload)].filter((blob) => !read.has(blob));
}

/** Whether `whole` has every field and value of `part`. Much cheaper than searching both for blob ids. */
function isContainedIn(part: unknown, whole: unknown): boolean {
  if (part === whole) return true;
  if (typeof part !== 'object' || typeof whole !== 'object' || part === null || whole === null) return false;
  if (Array.isArray(part)) return Array.isArray(whole) && part.every((one, at) => isContainedIn(one, whole[at]));
  for (const field in part) {
    if (!isContainedIn((part as JsonObject)[field], (whole as JsonObject)[field])) return false;
  }
  return true;
}

function blobsIn(value: unknown): Set<string> {
  return extractBlobIds(JSON.stringify(value));
}

export function extractBlobIds(text: string): Set<string> {
  return new Set(text.match(BLOB_IDS));
}

function row(account: string, name: string, reference: string, endedAt: number | undefined): KeyValueWriteOp {
  const [blob, kind] = reference.split('/');
  const id = name.slice(name.indexOf('/') + 1);
  const value = endedAt === undefined ? '' : String(endedAt);
  return { ns: ACCOUNT_LOG_DB_NAMESPACES.blob, key: `${blob}/${account}/${kind}/${id}`, value };
}

/** Returns the row that retains a blob which is named in a part of an entry that this version cannot read. */
export function createUnreadBlobRow(account: string, blob: string): KeyValueWriteOp {
  return row(account, `${UNPARSED_KIND}/${ACCOUNT_LOG_REDUCER_VERSION}`, `${blob}/${UNPARSED_KIND}`, undefined);
}

/**
 * Returns the records whose blob references a patch may change. A job outcome also affects the job's output datasets.
 */
function getAffectedRecords(
  view: MaterialisedAccountView,
  { kind, id, creates, once, best, keys }: AccountRecordPatch,
): string[] {
  const mayMatter =
    creates || once !== undefined || best !== undefined || (keys?.keptResults ?? keys?.transferFiles) !== undefined;
  if (!mayMatter || getAccountRecordKindDefinition(kind)?.needs === undefined) return [];
  const outputs = kind === 'job' && best !== undefined ? view.madeBy(id) : [];
  return [`${kind}/${id}`, ...outputs.map((dataset) => `dataset/${dataset}`)];
}

function getRecordBlobs(view: StoredRecordSource, name: string): References {
  const [kind, id] = name.split('/') as [string, string];
  const references = new Map<string, boolean>();
  const stored = view.storedOf(kind, id);
  if (stored === undefined) return references;
  const outcomeOf = (job: string) =>
    view.storedOf('job', job)?.best.outcome?.value as ProducedFilesByJobOutputName | undefined;
  const record = toPartialPlainRecord(stored);
  const dataset = kind === 'dataset' ? (record as Partial<DatasetRecord>) : undefined;
  const unpurged = dataset?.purged ? { ...record, purged: false } : record;
  const needs = getAccountRecordKindDefinition(kind)?.needs?.(unpurged as Partial<AccountLogRecordBase>, outcomeOf);
  const ofRivals = kind === 'job' && record.intermediates ? listRivalIntermediates(record) : undefined;
  for (const { blob } of needs ?? []) {
    const rowKind =
      (isIntermediate(dataset) && !dataset?.wasOrdinary) || ofRivals?.has(blob) ? INTERMEDIATE_REFERENCE_KIND : kind;
    // Ignore malformed blob ids, which only a faulty node writes and no blob can have.
    if (BLOB_ID.test(blob)) references.set(`${blob}/${rowKind}`, !dataset?.purged);
  }
  return references;
}

/** Returns the files that only the intermediate outputs of a job's other runs have. */
function listRivalIntermediates(job: Partial<JobRecord>): Set<string> {
  const outputs = getUnsavedConflictingJobOutcomes(job).flatMap((rival) => Object.entries(rival.outputs));
  const listBlobs = (isMarked: boolean) =>
    outputs
      .filter(([name]) => (getIntermediateMarker(job, name).intermediateOf !== undefined) === isMarked)
      .flatMap(([, { files }]) => files.map(({ blob }) => blob));
  return new Set(listBlobs(true)).difference(new Set(listBlobs(false)));
}
