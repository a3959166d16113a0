/**
 * Reduces the entries that describe records to those that change them. Unchanged fields are left out too, because their
 * stamps have a meaning: that of `published`, for example, decides which removed items a reader sees. Pure.
 */
import { getLogEntryDefinition, type LogEntryType, logEntryToRecordPatches } from '../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject, JsonValue } from '../../protocol/account/entry.js';
import type { AccountRecordPatch, StampedAccountRecord } from '../../protocol/account/patch.js';
import type { AccountRecordKind, AccountView } from '../../protocol/account/records.js';
import { canonicalJson } from '../../protocol/log/canonical.js';
import { mergeAccountRecordPatch, reassembleSplitListFields } from '../../protocol/log/merge.js';
import type { StoredRecordView } from '../../protocol/log/secret-sealer.js';

/** A draft of a record that the log already has. `at` is its position among all drafts. */
interface Stated {
  at: number;
  draft: DraftLogEntry;
  patch: AccountRecordPatch;
}

/** A record with its stamps, and as it is read, with its secrets opened. */
interface Existing {
  stored: StampedAccountRecord;
  plain: JsonObject;
}

type Rank = { epoch: number; attempt: number };

/** For each list that is written in parts, the entry that empties it. */
const EMPTY_PARTS: Record<string, { type: LogEntryType; payload: JsonObject }> = {
  elements: { type: 'collection.elements', payload: { elements: [] } },
  moreFiles: { type: 'dataset.files', payload: { files: [] } },
  text: { type: 'page.text', payload: { text: '' } },
};
const LATEST_STAMP = '~';

/**
 * Returns the entries that bring the records to the state that `drafts` describe, in the drafts' order. Invalid drafts
 * are kept, so that appending reports them. `view` must be one that the account log returned.
 */
export function reconcileDrafts(view: AccountView, drafts: readonly DraftLogEntry[], run: number): DraftLogEntry[] {
  const records = view as AccountView & StoredRecordView;
  const results = drafts.map((draft) => [draft]);
  const groups = new Map<string, { stored: StampedAccountRecord; stated: Stated[] }>();
  for (const [at, draft] of drafts.entries()) {
    const [patch, ...more] = logEntryToRecordPatches(draft.type, draft.payload);
    const stored = patch && more.length === 0 ? records.storedOf(patch.kind, patch.id) : undefined;
    if (patch === undefined || stored === undefined) continue;
    const name = `${patch.kind}/${patch.id}`;
    const group = groups.get(name) ?? { stored, stated: [] };
    groups.set(name, group);
    group.stated.push({ at, draft, patch });
  }
  for (const { stored, stated } of groups.values()) {
    const plain = (view.get(stored.kind as AccountRecordKind, stored.id) ?? {}) as unknown as JsonObject;
    const changes = reconcileRecord({ stored, plain }, stated, run);
    for (const [index, { at }] of stated.entries()) results[at] = changes[index] ?? [];
  }
  return results.flat();
}

/** Returns the entries that replace each draft of one record. */
function reconcileRecord(existing: Existing, given: readonly Stated[], run: number): DraftLogEntry[][] {
  const { stored } = existing;
  // The definition was rewritten as it was sealed, so it cannot be compared. Galaxy never edits a version.
  if (stored.kind === 'workflowVersion' && stored.last.hasSecrets) return [];
  const stated = given.map((one) => withRankedContent(stored, one));
  const vanished = listVanishedLists(stored, stated);
  // Older versions must lose the content when a control begins, and get it when one ends. See `hideControlledContent`.
  const isRestated = stated.some(({ patch }) => startsOrEndsControl(stored, patch));
  const isReranked = isRestated || vanished.length > 0 || hasRankedChange(existing, stated);
  const rank = isReranked ? getHigherRank(stored, run) : undefined;
  const written: JsonObject = {};
  return stated.map(({ draft, patch }, index) => {
    if (patch.best && !hasRank(draft.payload))
      return mergeAccountRecordPatch(stored, patch, LATEST_STAMP) === stored ? [] : [draft];
    if (patch.best && !patch.creates) return isReranked ? [withRank(draft, rank)] : [];
    const changes = findChanges(existing, written, patch, stated.slice(index + 1));
    if (isRestated && patch.last?.content !== undefined) changes.last.content = patch.last.content;
    // A workflow's secrets are sealed only if its definition is appended together with its version.
    const isNeeded = isReranked && (patch.best !== undefined || draft.type === 'workflow.revised');
    const own = isNeeded ? [withRank(trimDraft(draft, patch, changes, true), rank)] : toEntries(draft, patch, changes);
    for (const { type, payload } of own) Object.assign(written, logEntryToRecordPatches(type, payload)[0]?.last);
    const emptied = (patch.creates ? vanished : []).flatMap((list) => EMPTY_PARTS[list] ?? []);
    return [
      ...own,
      ...emptied.map(({ type, payload }) => ({ type, payload: { ...payload, id: stored.id, part: 0, ...rank } })),
    ];
  });
}

function startsOrEndsControl(stored: StampedAccountRecord, { last }: AccountRecordPatch): boolean {
  return last?.control !== undefined && Boolean(last.control) !== Boolean(stored.last.control?.[1]);
}

/** Once a dataset's content has a rank, content without one would have no effect. */
function withRankedContent(stored: StampedAccountRecord, stated: Stated): Stated {
  const { type, payload } = stated.draft;
  if (type !== 'dataset.created' || payload.made !== undefined || stored.best.content === undefined) return stated;
  const draft = { type, payload: { ...payload, made: { epoch: 0, attempt: 0 } } };
  return { ...stated, draft, patch: logEntryToRecordPatches(type, draft.payload)[0] ?? stated.patch };
}

/** Returns the lists that have items in parts, although the drafts describe the whole record without any. */
function listVanishedLists(stored: StampedAccountRecord, stated: readonly Stated[]): string[] {
  if (!stated.some(({ patch }) => patch.creates)) return [];
  const lists = reassembleStatedLists(stated);
  return Object.entries(reassembleSplitListFields(stored))
    .filter(([list, { items }]) => list in EMPTY_PARTS && !(list in lists) && items.some((item) => item !== ''))
    .map(([list]) => list);
}

function reassembleStatedLists(stated: readonly Stated[]) {
  const best: StampedAccountRecord['best'] = {};
  for (const { draft, patch } of stated) {
    if (!hasRank(draft.payload)) continue;
    for (const [field, { value }] of Object.entries(patch.best ?? {})) best[field] = { rank: [0, 0], stamp: '', value };
  }
  return reassembleSplitListFields({ best });
}

function hasRankedChange({ stored, plain }: Existing, stated: readonly Stated[]): boolean {
  const storedLists = reassembleSplitListFields(stored);
  const lists = Object.entries(reassembleStatedLists(stated));
  if (lists.some(([list, { items }]) => !isSame(items, storedLists[list]?.items))) return true;
  return stated.some(
    ({ draft, patch }) =>
      hasRank(draft.payload) &&
      Object.entries(patch.best ?? {}).some(
        ([field, { value }]) => !field.includes('.') && !isSame(withoutRank(value), withoutRank(plain[field])),
      ),
  );
}

/** Returns a rank above all of the record's, or undefined if it has none, so that the drafted rank suffices. */
function getHigherRank({ best }: StampedAccountRecord, run: number): Rank | undefined {
  let rank: Rank | undefined;
  for (const {
    rank: [epoch, attempt],
  } of Object.values(best))
    rank = { epoch: Math.max(rank?.epoch ?? 0, epoch), attempt: Math.max(rank?.attempt ?? run, attempt + 1) };
  return rank;
}

function hasRank(payload: JsonObject): boolean {
  return payload.made !== undefined || (payload.epoch !== undefined && payload.attempt !== undefined);
}

function withRank({ type, payload }: DraftLogEntry, rank: Rank | undefined): DraftLogEntry {
  if (rank === undefined || !hasRank(payload)) return { type, payload };
  return { type, payload: payload.made === undefined ? { ...payload, ...rank } : { ...payload, made: rank } };
}

function withoutRank(value: JsonValue | undefined): JsonValue | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  const { epoch: _epoch, attempt: _attempt, ...rest } = value;
  return rest;
}

interface Changes {
  last: JsonObject;
  keys: Record<string, JsonObject>;
  /** Whether the entry creates the record or sets a flag. */
  hasOther: boolean;
}

/**
 * Returns what a patch changes, apart from ranked fields and from what a later draft overwrites. `written` has the fields
 * of the entries before it.
 */
function findChanges(
  { stored, plain }: Existing,
  written: JsonObject,
  patch: AccountRecordPatch,
  later: readonly Stated[],
): Changes {
  const changes: Changes = { last: {}, keys: {}, hasOther: patch.creates === true && stored.created === undefined };
  for (const [field, value] of Object.entries(patch.last ?? {})) {
    const before = field in written ? written[field] : stored.last[field]?.[1];
    // A value with a secret is stored sealed, and equals the draft's only as it is read.
    const isSealed = before !== undefined && !(field in written) && field !== 'elements' && isSame(value, plain[field]);
    if (isSealed || isSame(value, before) || later.some((one) => one.patch.last?.[field] !== undefined)) continue;
    changes.last[field] = value;
  }
  for (const [field, values] of Object.entries(patch.keys ?? {})) {
    const known = stored.keys[field] ?? {};
    const changed = Object.entries(values).filter(
      ([key, value]) =>
        !isSame(value, Object.hasOwn(known, key) ? known[key]?.[1] : null) &&
        !later.some((one) => Object.hasOwn(one.patch.keys?.[field] ?? {}, key)),
    );
    if (changed.length > 0) changes.keys[field] = Object.fromEntries(changed);
  }
  // The flag of an entry with keys, such as `wasShared`, only records that a key was set.
  if (patch.keys === undefined && patch.once?.some((flag) => stored.once[flag] !== true)) changes.hasOther = true;
  return changes;
}

function toEntries(draft: DraftLogEntry, patch: AccountRecordPatch, changes: Changes): DraftLogEntry[] {
  if (changes.hasOther) return [draft];
  if (Object.keys(changes.last).length + Object.keys(changes.keys).length === 0) return [];
  // An update leaves the stamps of the creation entry's required fields as they are.
  const update = { type: draft.type.replace(/\.created$/, '.updated'), payload: { ...changes.last, id: patch.id } };
  const [updated] = update.type === draft.type ? [] : logEntryToRecordPatches(update.type, update.payload);
  const isEquivalent = updated !== undefined && !patch.keys && isSame(changes.last, updated.last);
  return [isEquivalent ? update : trimDraft(draft, patch, changes, false)];
}

/** Removes the optional fields and the keys that do not change, unless the entry then means something else. */
function trimDraft(
  draft: DraftLogEntry,
  patch: AccountRecordPatch,
  changes: Changes,
  isRanked: boolean,
): DraftLogEntry {
  const shape = getLogEntryDefinition(draft.type)?.schema.shape ?? {};
  const payload: JsonObject = {};
  for (const [field, value] of Object.entries(draft.payload)) {
    if (value === undefined) continue;
    const keyed = Object.keys(patch.keys ?? {}).find((name) => isSame(value, patch.keys?.[name]));
    const isUnchanged = patch.best?.[field] ? !isRanked : patch.last?.[field] !== undefined && !(field in changes.last);
    if (isUnchanged && shape[field]?.safeParse(undefined).success) continue;
    payload[field] = keyed === undefined || patch.last?.[field] !== undefined ? value : (changes.keys[keyed] ?? {});
  }
  const [trimmed] = logEntryToRecordPatches(draft.type, payload);
  const isFaithful = Object.entries(trimmed?.last ?? {}).every(([field, value]) => isSame(value, patch.last?.[field]));
  return trimmed !== undefined && isFaithful ? { type: draft.type, payload } : draft;
}

function isSame(a: JsonValue | undefined, b: JsonValue | undefined): boolean {
  if (typeof a !== 'object' || typeof b !== 'object') return a === b;
  const [one, other] = [JSON.stringify(a), JSON.stringify(b)];
  return (
    one === other ||
    (one.length === other.length && canonicalJson(JSON.parse(one)) === canonicalJson(JSON.parse(other)))
  );
}
