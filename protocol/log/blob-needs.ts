/**
 * Which blobs the accounts here need: a row for each record that names one, written in the same batch as the record. So
 * nobody walks an account to find out whether bytes may go. When the record ceases to need it, the row says since when.
 *
 * What this version cannot read (an entry type or a field of a newer one) may mean any blob whose id stands in it: those are
 * needed until a version that reads it has folded the account anew.
 */
import { definitionOf } from '../account/entries.js';
import type { Entry } from '../account/entry.js';
import type { Folded, MadeFiles } from '../account/kind.js';
import { kindOf } from '../account/kinds.js';
import type { Patch } from '../account/patch.js';
import type { Store, StoreOp } from '../runtime/store/store.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { REDUCER_VERSION } from './fold.js';
import { asFarAsKnown } from './merge.js';
import { below, LOG_NAMESPACE } from './namespaces.js';
import type { Refolding } from './refolding.js';
import type { FoldedView } from './view.js';

export interface BlobUse {
  /** Accounts with a record that needs it. */
  neededBy: ReadonlySet<string>;
  /** When the last record that needed it ceased to, as far as it came here, ms since 1970. Undefined: none ever did. */
  endedAt: number | undefined;
}

const BLOB_IDS = /bafkr4i[a-z2-7]{52}/g;
const BLOB_ID = /^bafkr4i[a-z2-7]{52}$/;
/** In place of a kind of record: an entry that was not understood whole. */
const UNREAD = 'unread';

type Needs = ReadonlySet<string>;

/** What one change of an account makes of the blobs that it needs. Made before the first patch is applied. */
export class NeedChanges {
  /** By `kind/id`. */
  private readonly before = new Map<string, Needs>();
  private readonly unread = new Set<string>();

  constructor(private readonly view: FoldedView) {}

  /** Before the patch is applied. */
  willApply(patch: Patch): void {
    for (const name of concernedBy(this.view, patch)) {
      if (!this.before.has(name)) this.before.set(name, needsOf(this.view, name));
    }
  }

  read(entry: Pick<Entry, 'type' | 'payload'>): void {
    for (const blob of unreadBlobs(entry)) this.unread.add(blob);
  }

  /** After the last one. `needed`: what a record needs that did not before. */
  ops(at: number): { ops: StoreOp[]; needed: string[] } {
    const { account } = this.view;
    const ops: StoreOp[] = [];
    const needed = [...this.unread];
    for (const [name, before] of this.before) {
      const after = needsOf(this.view, name);
      for (const blob of after) {
        if (before.has(blob)) continue;
        ops.push(row(account, name, blob, undefined));
        needed.push(blob);
      }
      for (const blob of before) if (!after.has(blob)) ops.push(row(account, name, blob, at));
    }
    for (const blob of this.unread) ops.push(unreadRow(account, blob));
    return { ops, needed };
  }
}

/** All rows of an account that was folded anew. `before`: as another version had it. */
export function needRows(before: FoldedView, after: FoldedView, unread: Iterable<string>, at: number): StoreOp[] {
  const ops: StoreOp[] = [];
  const all = allNeeds(after);
  for (const [name, needs] of allNeeds(before)) {
    for (const blob of needs) if (!all.get(name)?.has(blob)) ops.push(row(after.account, name, blob, at));
  }
  for (const [name, needs] of all) for (const blob of needs) ops.push(row(after.account, name, blob, undefined));
  for (const blob of unread) ops.push(unreadRow(after.account, blob));
  return ops;
}

/** Answers from these rows. */
export class BlobNeeds {
  private readonly listeners = new Listeners<readonly string[]>();

  constructor(private readonly deps: { store: Pick<Store, 'iterate'>; refolding: Pick<Refolding, 'whenSaved'> }) {}

  /** Errors: `log/not-folded`. */
  async of(blob: string): Promise<BlobUse> {
    await this.deps.refolding.whenSaved();
    const neededBy = new Set<string>();
    let endedAt: number | undefined;
    for await (const [key, value] of this.deps.store.iterate(LOG_NAMESPACE.blob, below(blob))) {
      const [, account = '', kind, id] = key.split('/');
      // Read by now, and told by rows of its own.
      if (kind === UNREAD && id !== String(REDUCER_VERSION)) continue;
      if (value.length === 0) neededBy.add(account);
      else endedAt = Math.max(endedAt ?? 0, Number(Buffer.from(value).toString('latin1')));
    }
    return { neededBy, endedAt };
  }

  /** Every blob that an account here needs, with these accounts; in order of ids. Error: `log/not-folded`. */
  async *all(): AsyncGenerator<{ blob: string; neededBy: ReadonlySet<string> }, void, undefined> {
    await this.deps.refolding.whenSaved();
    let last: { blob: string; neededBy: Set<string> } | undefined;
    for await (const [key, value] of this.deps.store.iterate(LOG_NAMESPACE.blob)) {
      const [blob = '', account = '', kind, id] = key.split('/');
      if (value.length > 0 || (kind === UNREAD && id !== String(REDUCER_VERSION))) continue;
      if (last?.blob !== blob) {
        if (last !== undefined) yield last;
        last = { blob, neededBy: new Set() };
      }
      last.neededBy.add(account);
    }
    if (last !== undefined) yield last;
  }

  /** Called with what is needed from now on, in the step that takes the entries in, before they are saved. */
  onNeeded(listener: (blobs: readonly string[]) => void): () => void {
    return this.listeners.add(listener);
  }

  /** By the log. */
  tell(needed: readonly string[]): void {
    if (needed.length > 0) this.listeners.tell(needed);
  }
}

/** Ids of blobs in what the schemas of this version leave out. */
export function unreadBlobs({ type, payload }: Pick<Entry, 'type' | 'payload'>): string[] {
  const named = blobsIn(payload);
  if (named.size === 0) return [];
  const parsed = definitionOf(type)?.schema.safeParse(payload);
  const read = parsed?.success ? blobsIn(parsed.data) : new Set();
  return [...named].filter((blob) => !read.has(blob));
}

function blobsIn(value: unknown): Set<string> {
  return blobIdsIn(JSON.stringify(value));
}

export function blobIdsIn(text: string): Set<string> {
  return new Set(text.match(BLOB_IDS));
}

function row(account: string, name: string, blob: string, endedAt: number | undefined): StoreOp {
  const value = endedAt === undefined ? '' : String(endedAt);
  return { ns: LOG_NAMESPACE.blob, key: `${blob}/${account}/${name}`, value };
}

function unreadRow(account: string, blob: string): StoreOp {
  return row(account, `${UNREAD}/${REDUCER_VERSION}`, blob, undefined);
}

/** Not what only changes a name or a mark. With a job's outcome every dataset that shows what it made. */
function concernedBy(view: FoldedView, { kind, id, creates, once, best, keys }: Patch): string[] {
  const mayMatter = creates || once !== undefined || best !== undefined || keys?.keptResults !== undefined;
  if (!mayMatter || kindOf(kind)?.needs === undefined) return [];
  const shown = kind === 'job' && best !== undefined ? view.madeBy(id) : [];
  return [`${kind}/${id}`, ...shown.map((dataset) => `dataset/${dataset}`)];
}

function needsOf(view: FoldedView, name: string): Needs {
  const [kind, id] = name.split('/') as [string, string];
  const record = view.storedOf(kind, id);
  if (record === undefined) return new Set();
  const outcomeOf = (job: string) => view.storedOf('job', job)?.best.outcome?.value as MadeFiles | undefined;
  const needs = kindOf(kind)?.needs?.(asFarAsKnown(record) as Partial<Folded>, outcomeOf) ?? [];
  // Other names than those of blobs come from broken nodes, and no bytes can have them.
  return new Set(needs.map(({ blob }) => blob).filter((blob) => BLOB_ID.test(blob)));
}

function allNeeds(view: FoldedView): Map<string, Needs> {
  const all = new Map<string, Needs>();
  for (const { kind, id } of view.stored()) {
    if (kindOf(kind)?.needs) all.set(`${kind}/${id}`, needsOf(view, `${kind}/${id}`));
  }
  return all;
}
