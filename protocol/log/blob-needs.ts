/**
 * The index of blob references: one row per record and blob, written in the same batch as the record, so that garbage
 * collection never scans accounts. When a reference is removed, its row records the time.
 * Any blob id in an entry type or field from a newer version counts as referenced, until a version that understands it
 * rebuilds the account.
 */
import { interpretLogEntry } from '../account/entries.js';
import type { AccountLogEntry, JsonObject } from '../account/entry.js';
import type { AccountLogRecordBase, ProducedFilesByJobOutputName } from '../account/kind.js';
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
  /** The accounts with a record that references the blob. */
  neededBy: ReadonlySet<string>;
  /**
   * When the last reference to the blob known on this node was removed, in Unix milliseconds. Undefined if none was
   * removed.
   */
  endedAt: number | undefined;
}

const BLOB_IDS = /bafkr4i[a-z2-7]{52}/g;
const BLOB_ID = /^bafkr4i[a-z2-7]{52}$/;
/** The pseudo record kind for blob references from log entries that this version cannot fully parse. */
const UNPARSED_KIND = 'unread';

type BlobIdSet = ReadonlySet<string>;

/** Computes how a batch of patches changes an account's blob references. Create it before applying the first patch. */
export class BlobReferenceDiff {
  /** The blobs that each affected record referenced before the change, keyed by `kind/id`. */
  private readonly before = new Map<string, BlobIdSet>();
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
      for (const blob of after) {
        if (before.has(blob)) continue;
        ops.push(row(account, name, blob, undefined));
        needed.push(blob);
      }
      for (const blob of before) if (!after.has(blob)) ops.push(row(account, name, blob, at));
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
  const needed = getRecordBlobs(after, name);
  const ended = [...getRecordBlobs(before, name)].filter((blob) => !needed.has(blob));
  return [
    ...ended.map((blob) => row(after.account, name, blob, at)),
    ...Array.from(needed, (blob) => row(after.account, name, blob, undefined)),
  ];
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
    const neededBy = new Set<string>();
    let endedAt: number | undefined;
    for await (const [key, value] of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.blob, keyRangeUnder(blob))) {
      const [, account = '', kind, id] = key.split('/');
      // Skip blob references that a different reducer version recorded for entries it could not parse. Rebuilding the
      // account has replaced them with current rows.
      if (kind === UNPARSED_KIND && id !== String(ACCOUNT_LOG_REDUCER_VERSION)) continue;
      if (value.length === 0) neededBy.add(account);
      else endedAt = Math.max(endedAt ?? 0, Number(Buffer.from(value).toString('latin1')));
    }
    return { neededBy, endedAt };
  }

  /**
   * Lists every referenced blob with its accounts, in id order.
   * @throws `log/not-folded`
   */
  async *all(): AsyncGenerator<{ blob: string; neededBy: ReadonlySet<string> }, void, undefined> {
    await this.deps.refolding.whenSaved();
    let last: { blob: string; neededBy: Set<string> } | undefined;
    for await (const [key, value] of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.blob)) {
      const [blob = '', account = '', kind, id] = key.split('/');
      if (value.length > 0 || (kind === UNPARSED_KIND && id !== String(ACCOUNT_LOG_REDUCER_VERSION))) continue;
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

function row(account: string, name: string, blob: string, endedAt: number | undefined): KeyValueWriteOp {
  const value = endedAt === undefined ? '' : String(endedAt);
  return { ns: ACCOUNT_LOG_DB_NAMESPACES.blob, key: `${blob}/${account}/${name}`, value };
}

/** Returns the row that retains a blob which is named in a part of an entry that this version cannot read. */
export function createUnreadBlobRow(account: string, blob: string): KeyValueWriteOp {
  return row(account, `${UNPARSED_KIND}/${ACCOUNT_LOG_REDUCER_VERSION}`, blob, undefined);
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

function getRecordBlobs(view: StoredRecordSource, name: string): BlobIdSet {
  const [kind, id] = name.split('/') as [string, string];
  const record = view.storedOf(kind, id);
  if (record === undefined) return new Set();
  const outcomeOf = (job: string) =>
    view.storedOf('job', job)?.best.outcome?.value as ProducedFilesByJobOutputName | undefined;
  const needs =
    getAccountRecordKindDefinition(kind)?.needs?.(
      toPartialPlainRecord(record) as Partial<AccountLogRecordBase>,
      outcomeOf,
    ) ?? [];
  // Ignore malformed blob ids, which only a faulty node writes and no blob can have.
  return new Set(needs.map(({ blob }) => blob).filter((blob) => BLOB_ID.test(blob)));
}
