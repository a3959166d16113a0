/**
 * The list of suspect datasets that all members share. A mark is a few characters of a file's hash, by which a node
 * finds candidates in its index, and a digest of the dataset's id and file. Only a holder of the dataset's record or of
 * a copy can recognise it, and another dataset with the same bytes has another mark.
 */
import { hash } from 'node:crypto';
import { getPrimaryFile } from '../../../../protocol/account/content.js';
import { type AccountView, type DatasetRecord, getDatasetContent } from '../../../../protocol/account/records.js';
import { INTERMEDIATE_REFERENCE_KIND } from '../../../../protocol/log/blob-needs.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../../protocol/log/namespaces.js';
import type { KeyValueStore } from '../../../../protocol/runtime/store/store.js';
import { Listeners } from '../../../../protocol/runtime/waiting/listeners.js';
import { JOB_DB_NAMESPACES } from '../../namespaces.js';
import { suspectErrors } from './errors.js';

/** All blob ids begin with the same seven characters. The next five are 22 bits of the hash. */
const HINT_CHARS = 12;
/** A node with this many marks accepts no more from others. */
const MARKS_MAX = 500_000;

/** The marks of local-only accounts are `local`, and are not sent to other members. */
type MarkScope = 'local' | 'shared';

/** Returns the marks of the dataset and then of its originals, or none while it has no content. */
export function listMarks(view: AccountView, dataset: DatasetRecord): string[] {
  const blob = getPrimaryFile(getDatasetContent(view, dataset))?.id ?? '';
  if (!/^[a-z2-7]{12}/.test(blob)) return [];
  return [dataset.id, dataset.copiedFrom, dataset.firstOriginal].flatMap((id) =>
    id === undefined ? [] : `${getHint(blob)}.${hash('sha256', `suspect ${id} ${blob}`).slice(0, 32)}`,
  );
}

export function getHint(blobOrMark: string): string {
  return blobOrMark.slice(0, HINT_CHARS);
}

export class SuspectMarks {
  /** Only grows, so that a reader can remember its position until the process ends. */
  readonly all: string[] = [];
  /** The part of `all` that other members get. It also only grows. */
  readonly shared: string[] = [];
  readonly changes = new Listeners<void>();
  private readonly marks = new Map<string, MarkScope>();
  private readonly hints = new Set<string>();

  constructor(private readonly deps: { store: Pick<KeyValueStore, 'iterate' | 'commit'> }) {}

  async start(): Promise<void> {
    for await (const [mark, scope] of this.deps.store.iterate(JOB_DB_NAMESPACES.suspectMarks))
      this.remember(mark, Buffer.from(scope).toString() === 'local' ? 'local' : 'shared');
  }

  has(mark: string): boolean {
    return this.marks.has(mark);
  }

  mayConcern(blob: string): boolean {
    return this.hints.has(getHint(blob));
  }

  /**
   * Marks the datasets, except copies whose first original has a mark. That one matches their own copies too, and a
   * further mark would show that this node has a copy.
   */
  addDatasets(view: AccountView, datasets: readonly DatasetRecord[], scope: MarkScope): Promise<void> {
    const lists = datasets.map((dataset) => listMarks(view, dataset));
    const originals = new Set(lists.filter((marks) => marks.length === 1).flat());
    const needed = lists.flatMap(([own, ...others]) => {
      const first = others.at(-1) ?? '';
      return own === undefined || originals.has(first) || this.covers(first, scope) ? [] : own;
    });
    return this.add(needed, scope);
  }

  private covers(mark: string, scope: MarkScope): boolean {
    return scope === 'local' ? this.has(mark) : this.marks.get(mark) === 'shared';
  }

  private async add(marks: readonly string[], scope: MarkScope): Promise<void> {
    const added = marks.filter((mark) => !this.covers(mark, scope));
    if (added.length === 0) return;
    await this.deps.store.commit(added.map((key) => ({ ns: JOB_DB_NAMESPACES.suspectMarks, key, value: scope })));
    for (const mark of added) this.remember(mark, scope);
    this.changes.tell();
  }

  /**
   * Stores another member's marks.
   * @throws `suspects/too-many-marks`
   */
  async receive(marks: readonly string[]): Promise<void> {
    if (this.all.length >= MARKS_MAX && !marks.every((mark) => this.has(mark)))
      throw suspectErrors('too-many-marks', { limit: MARKS_MAX });
    await this.add(marks, 'shared');
  }

  /** Lists the datasets whose files have this hint. Purged ones count, because their results may remain. */
  async *findCandidates(hint: string): AsyncIterable<{ account: string; id: string }> {
    for await (const [key] of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.blob, { gte: hint, lt: `${hint}~` })) {
      const [, account = '', kind, id = ''] = key.split('/');
      if (kind === 'dataset' || kind === INTERMEDIATE_REFERENCE_KIND) yield { account, id };
    }
  }

  private remember(mark: string, scope: MarkScope): void {
    if (this.covers(mark, scope)) return;
    if (!this.has(mark)) this.all.push(mark);
    this.marks.set(mark, scope);
    this.hints.add(getHint(mark));
    if (scope === 'shared') this.shared.push(mark);
  }
}
