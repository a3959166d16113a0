/**
 * Writes the units of one account. A unit's digest is committed with its last entries, so a unit is either skipped
 * whole or built again, and a run can be killed at any moment. A checkpoint follows the last unit, and any further
 * write deletes it. With a checkpoint whose inputs are unchanged, the whole account is skipped.
 */
import { hash } from 'node:crypto';
import { getReferencedBlobs } from '../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../protocol/account/entry.js';
import { withoutDraftPeeks } from '../../protocol/account/peeks.js';
import type { BlobStore } from '../../protocol/blobs/blob.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { validateDraftEntry } from '../../protocol/log/draft-check.js';
import { keyRangeUnder } from '../../protocol/log/namespaces.js';
import { yieldToEventLoop } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../protocol/runtime/store/store.js';
import type { InputPage } from './account-inputs.js';
import type { AccountComparison } from './compare.js';
import type { GalaxyImportContext, ImportFinding, ImportUnit } from './context.js';
import { reconcileDrafts } from './reconcile.js';
import { splitIntoPages } from './records/row-values.js';
import type { ImportRequest } from './request.js';
import { IMPORT_NAMESPACES } from './state.js';
import { buildRemovalDrafts, hasRecord, listRemovableRecords, type RemovalOptions } from './vanished.js';

export const UNIT_IMPORT_RULES = {
  'entry-invalid':
    'A row gives a record that this node cannot store. The record is left out, or keeps its earlier state.',
  'unit-failed': 'Reading or converting a group of rows failed. The others are imported, and the next run tries again.',
  'withdrawals-skipped':
    "Some of an account's rows could not be read, so its items whose rows are gone stay, and stay shared. The next run tries again.",
  'row-vanished':
    'The row of an imported item is gone, or now belongs to another user. The item is marked as deleted, and is no longer shared.',
};

/** Increase this when the same rows give other entries, so that an unfinished import converts them again. */
const MAPPING_VERSION = 4;
/** An append blocks the event loop, and is one write of the store. */
const ENTRIES_PER_APPEND = 250;
const BYTES_PER_APPEND = 1024 * 1024;
/** Looking up a blob is synchronous, and delays the next statement to the old database. */
const BLOBS_PER_TURN = 64;
/** The findings that do not keep an import from finishing, but that the repair of a file can end. */
const CONCERNS_FILE = /^(extra-)?file-/;
/** The row among an account's units in which version 0.4.0 stores its last comparison. */
const COMPARISON_KEY = 'comparison';
/** The arguments that change no entry, or do so only through the context. Any other one converts all rows again. */
const NEUTRAL_ARGUMENT = /^(mode|finish|accept.*|file|databaseUrl|environment|hosts|mapping|followLinks|keepLinked)$/;

/** Returns a digest of what decides how rows are converted: this program and its flags. */
export function digestConversion(request: ImportRequest): string {
  const flags = Object.entries(request).filter(([name, value]) => value !== undefined && !NEUTRAL_ARGUMENT.test(name));
  return hash('sha256', JSON.stringify([MAPPING_VERSION, packageVersion(), flags]));
}

/** The result of importing an account, and what it followed from. */
export interface AccountOutcome {
  /** A digest of what the context does not supply, such as the user's row. */
  basis: string;
  inputs: InputPage[];
  amounts: AccountComparison;
}

/** Says that a run wrote all units of the account. */
interface Checkpoint {
  /** A digest of the log's version vector after those units. */
  vector: string;
  /** Absent if the next run must read the account in any case. */
  outcome?: AccountOutcome & { findings: ImportFinding[] };
}

interface UnitRow {
  /** Empty if the unit must be built again. */
  digest: string;
  findings: ImportFinding[];
  /** The records that the unit describes, as `kind/id`. */
  records: string[];
  /** Those that it described earlier. Unless another unit now does, their rows have vanished. */
  former: string[];
  /** The blobs that its entries refer to. If one is lost, the unit is built again, and so reads its file again. */
  blobs: string[];
}

export interface UnitWriterDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'vector'>;
  store: Pick<KeyValueStore, 'get' | 'iterate' | 'commit'>;
  blobs: Pick<BlobStore, 'has' | 'checkFiles'>;
  isErased(account: string): boolean;
  /** Called for each unit with its number of datasets. */
  onUnit(datasets: number): void;
}

/** The work of a run, or for a dry run the work that it would do. */
export interface UnitTotals {
  built: number;
  skipped: number;
  entries: number;
  entryBytes: number;
}

export class AccountUnitWriter {
  readonly findings: ImportFinding[] = [];
  /** The checkpoint that this run found, unless the log had changed since. */
  private checkpoint: Checkpoint | undefined;
  private readonly rows = new Map<string, UnitRow>();
  private readonly seen = new Set<string>();
  private readonly prefix: string;
  private isComplete = true;

  private constructor(
    private readonly deps: UnitWriterDeps,
    private readonly context: Pick<GalaxyImportContext, 'server' | 'settings' | 'run' | 'signal'>,
    private readonly target: {
      account: string;
      user: number;
      isDryRun: boolean;
      conversion: string;
      totals: UnitTotals;
    },
  ) {
    this.prefix = `${target.account}/${context.server}/`;
  }

  /** `target.user` is the `galaxy_user` row under which failures are reported. For `conversion`, see `digestConversion`. */
  static async open(
    deps: UnitWriterDeps,
    context: AccountUnitWriter['context'],
    target: AccountUnitWriter['target'],
  ): Promise<AccountUnitWriter> {
    const writer = new AccountUnitWriter(deps, context, target);
    const { prefix } = writer;
    const range = keyRangeUnder(prefix.slice(0, -1));
    for await (const [key, value] of deps.store.iterate(IMPORT_NAMESPACES.units, range)) {
      if (key !== prefix + COMPARISON_KEY)
        writer.rows.set(key.slice(prefix.length), parseStoredJson<UnitRow>(value) as UnitRow);
    }
    const checkpoint = parseStoredJson<Checkpoint>(await deps.store.get(IMPORT_NAMESPACES.units, prefix.slice(0, -1)));
    if (checkpoint && checkpoint.vector === (await writer.digestVector())) writer.checkpoint = checkpoint;
    return writer;
  }

  /** Skips all units and returns the earlier comparison, if `isCurrent` accepts the outcome and no file is lost. */
  async skipAll(isCurrent: (outcome: AccountOutcome) => Promise<boolean>): Promise<AccountComparison | undefined> {
    const outcome = this.checkpoint?.outcome;
    if (outcome === undefined || [...this.rows.values()].some(({ digest }) => digest === '')) return undefined;
    // The node looks up the files while the old database hashes the rows.
    const checks = [isCurrent(outcome), this.hasAllBlobs()];
    await Promise.allSettled(checks);
    if ((await Promise.all(checks)).includes(false)) return undefined;
    this.target.totals.skipped += this.rows.size;
    for (const finding of outcome.findings) this.findings.push(finding);
    return outcome.amounts;
  }

  /** Runs `compare` after the last unit, and saves the checkpoint. An account with a problem is never skipped. */
  async conclude(compare: () => Promise<AccountOutcome | undefined>): Promise<void> {
    const checkpoint: Checkpoint = { vector: await this.digestVector() };
    const outcome = await compare();
    if (this.target.isDryRun || !this.isComplete) return;
    if (outcome && !this.findings.some(({ isTemporary, rule }) => isTemporary || rule === 'entry-invalid'))
      checkpoint.outcome = { ...outcome, findings: this.findings.filter(({ rule }) => rule !== 'row-vanished') };
    const also = [this.toCheckpointOp(checkpoint)];
    // Through the log, which rejects the write if the account has been erased.
    await this.deps.log.append(this.target.account, () => ({ drafts: [], also }), { ignoresReadOnly: true });
  }

  /** @throws only what must stop the run, see `isFatalForImport` */
  async writeAll(subject: string, units: AsyncIterable<ImportUnit>): Promise<void> {
    await this.attempt(subject, async () => {
      for await (const unit of units) {
        this.context.signal.throwIfAborted();
        await this.attempt(unit.key, () => this.write(unit));
        // SQLite's queries are synchronous, so nothing else would let the node serve a request.
        await yieldToEventLoop();
      }
    });
  }

  /** Withdraws the records whose rows have vanished. Call it after all of the account's units. */
  async removeVanished(options: RemovalOptions = {}): Promise<void> {
    const stale = [...this.rows].filter(([key, { former }]) => !this.seen.has(key) || former.length > 0);
    if (stale.length === 0) return;
    // After a failure, a record that no unit has described may still have its row.
    if (!this.isComplete) return this.report('withdrawals-skipped', `${stale.length} groups of rows`, true);
    const vanished = new Set(
      stale.flatMap(([key, row]) => (this.seen.has(key) ? row.former : row.former.concat(row.records))),
    );
    for (const key of vanished.size > 0 ? this.seen : [])
      for (const name of this.rows.get(key)?.records ?? []) vanished.delete(name);
    const view = await this.deps.log.view(this.target.account, { inPassing: true });
    const drafts: DraftLogEntry[] = [];
    for (const name of vanished) {
      const removal = buildRemovalDrafts(view, name, options);
      if (removal.length > 0 && !options.keepsItems) this.report('row-vanished', name);
      drafts.push(...removal);
    }
    const ops = stale.map(([key, row]) => this.toOp(key, this.seen.has(key) ? { ...row, former: [] } : undefined));
    await this.append(
      this.validate(drafts, () => true),
      [],
      ops,
    );
  }

  private async digestVector(): Promise<string> {
    return hash('sha256', JSON.stringify(await this.deps.log.vector(this.target.account)));
  }

  private async hasAllBlobs(): Promise<boolean> {
    for (const row of this.rows.values()) {
      for (const blobs of splitIntoPages(row.blobs, BLOBS_PER_TURN)) {
        await yieldToEventLoop();
        this.context.signal.throwIfAborted();
        if (!(await this.hasBlobs({ blobs }))) return false;
      }
    }
    return true;
  }

  private async hasBlobs({ blobs }: Pick<UnitRow, 'blobs'>): Promise<boolean> {
    await this.deps.blobs.checkFiles?.(blobs);
    return blobs.every((blob) => this.deps.blobs.has(blob));
  }

  private async write(unit: ImportUnit): Promise<void> {
    const { key } = unit;
    const { totals, conversion } = this.target;
    const before = this.rows.get(key);
    const digest = hash('sha256', JSON.stringify([conversion, this.context.settings.requiresSignIn, unit.source]));
    this.seen.add(key);
    const mustRestore = unit.isRestoring && this.checkpoint === undefined;
    if (before && (await this.hasBlobs(before)) && before.digest === digest && !mustRestore) {
      totals.skipped += 1;
      for (const finding of before.findings) this.findings.push(finding);
      this.deps.onUnit(countDatasets(before.records));
      return;
    }
    totals.built += 1;
    const first = this.findings.length;
    const view = await this.deps.log.view(this.target.account, { inPassing: true });
    const built = await unit.build(view, (finding) => this.findings.push(finding));
    // A draft with its peek would differ from its record in every run.
    const drafts = built.map(withoutDraftPeeks);
    const records = listRemovableRecords(drafts);
    const isStored = (id: unknown) => records.some((name) => name.endsWith(`/${id}`) && hasRecord(view, name));
    const valid = this.validate(reconcileDrafts(view, drafts, this.context.run), isStored);
    const findings = this.findings.slice(first);
    const described = new Set(records);
    const former = [...new Set([...(before?.former ?? []), ...(before?.records ?? [])])].filter(
      (name) => !described.has(name),
    );
    const isRepeated = findings.some(({ isTemporary, rule }) => isTemporary || CONCERNS_FILE.test(rule));
    const blobs = [...new Set(drafts.flatMap(getReferencedBlobs).map(({ blob }) => blob))];
    if (unit.source === undefined) return this.append(valid, [], []);
    const row = { digest: isRepeated ? '' : digest, findings: isRepeated ? [] : findings, records, former, blobs };
    await this.append(valid, [this.toOp(key, { ...row, digest: '', findings: [] })], [this.toOp(key, row)]);
    this.rows.set(key, row);
    this.deps.onUnit(countDatasets(records));
  }

  /**
   * Reports the invalid entries, and returns the others. A new record is left out whole, because the invalid entry may
   * be the one that restricts it, or that keeps a job from running.
   */
  private validate(drafts: readonly DraftLogEntry[], isStored: (id: unknown) => boolean): SizedDraft[] {
    const leftOut = new Set<unknown>();
    const valid = drafts.flatMap((draft) => {
      try {
        return [{ draft, bytes: validateDraftEntry(draft).bytes.byteLength }];
      } catch (error) {
        if (!isDomainError(error)) throw error;
        this.report('entry-invalid', `${draft.payload.id}: ${error.message}`);
        if (!isStored(draft.payload.id)) leftOut.add(draft.payload.id);
        return [];
      }
    });
    return valid.filter(({ draft }) => !leftOut.has(draft.payload.id));
  }

  /** Commits `atLast` with the last slice of the entries, and `atFirst` with the first of several. */
  private async append(drafts: readonly SizedDraft[], atFirst: KeyValueWriteOp[], atLast: KeyValueWriteOp[]) {
    const { account, totals, isDryRun } = this.target;
    totals.entries += drafts.length;
    for (const { bytes } of drafts) totals.entryBytes += bytes;
    if (isDryRun) return;
    const slices = sliceDrafts(drafts);
    for (const [index, slice] of slices.entries()) {
      this.context.signal.throwIfAborted();
      const own = index === slices.length - 1 ? atLast : index === 0 ? atFirst : [];
      const also = [...own, this.toCheckpointOp(undefined), this.toOp(COMPARISON_KEY, undefined)];
      await this.deps.log.append(account, () => ({ drafts: slice, also }), { ignoresReadOnly: true });
    }
  }

  /** Reports a failure of `work`, unless it must stop the run. */
  async attempt(subject: string, work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      this.context.signal.throwIfAborted();
      if (isFatalForImport(error) || this.deps.isErased(this.target.account)) throw error;
      this.isComplete = false;
      // A parser's message quotes the row's text, which may contain a secret.
      const reason = error instanceof SyntaxError ? 'A column does not contain valid JSON.' : describeError(error);
      this.report('unit-failed', `${subject}: ${reason}`, true);
    }
  }

  private report(rule: keyof typeof UNIT_IMPORT_RULES, detail: string, isTemporary?: true): void {
    this.findings.push({
      rule,
      table: 'galaxy_user',
      row: this.target.user,
      detail,
      ...(isTemporary && { isTemporary }),
    });
  }

  private toOp(key: string, row: UnitRow | undefined): KeyValueWriteOp {
    return buildRowOp(this.prefix + key, row);
  }

  /** The key is outside the range that version 0.4.0 reads as units, but inside those that it deletes. */
  private toCheckpointOp(checkpoint: Checkpoint | undefined): KeyValueWriteOp {
    return buildRowOp(this.prefix.slice(0, -1), checkpoint);
  }
}

/** Without a row, the key is deleted. */
function buildRowOp(key: string, row: UnitRow | Checkpoint | undefined): KeyValueWriteOp {
  const target = { ns: IMPORT_NAMESPACES.units, key };
  return row === undefined ? { ...target, delete: true } : { ...target, value: JSON.stringify(row) };
}

interface SizedDraft {
  draft: DraftLogEntry;
  bytes: number;
}

/** Returns at least one slice. The entries of one record stay together, so that none is ever seen half written. */
function sliceDrafts(drafts: readonly SizedDraft[]): DraftLogEntry[][] {
  let slice: DraftLogEntry[] = [];
  const slices = [slice];
  let total = 0;
  for (const { draft, bytes } of drafts) {
    const isFull = slice.length >= ENTRIES_PER_APPEND || total >= BYTES_PER_APPEND;
    if (isFull && draft.payload.id !== slice.at(-1)?.payload.id) {
      [slice, total] = [[], 0];
      slices.push(slice);
    }
    slice.push(draft);
    total += bytes;
  }
  return slices;
}

function countDatasets(records: readonly string[]): number {
  return records.filter((name) => name.startsWith('dataset/')).length;
}

/** Runs `read`, which concerns no account, and reports it if it meets damaged rows. */
export async function readIfIntact(
  subject: string,
  report: (finding: ImportFinding) => void,
  read: () => Promise<unknown>,
): Promise<void> {
  await read().catch((error: unknown) => {
    if (!isDomainError(error, 'galaxy-source/unreadable')) throw error;
    report({
      rule: 'unit-failed',
      table: 'database',
      row: 0,
      detail: `${subject}: ${error.message}`,
      isTemporary: true,
    });
  });
}

/** Whether every further unit would fail too: the disk is full, or the database, the store or the lease is lost. */
export function isFatalForImport(error: unknown): boolean {
  if (!isDomainError(error)) return /^(ENOSPC|EDQUOT|EROFS)$/.test(String((error as NodeJS.ErrnoException)?.code));
  return (
    ['no-space', 'unavailable', 'moved'].includes(error.kind) ||
    /^(store\/|import-files\/|log\/not-home)/.test(error.code)
  );
}
