/**
 * This folder preserves provenance when datasets and collections are copied. This file links copies to their jobs.
 * Within an account, a copy refers to its original's job. Another account gets its own record of the job, so that the
 * provenance outlives the original, its sharing and its node.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, CollectionRecord, JobRecord } from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { type CollectionElementTree, deriveNestedCollectionId } from '../collections/collection-drafts.js';
import { getProducingJobIds } from '../collections/traversal.js';
import { isUploadJob } from '../datasets/job-state.js';
import { redactJob, remapJobItemIds } from './job-references.js';
import { findProducingJob, HistoryItemCopyIndex, type HistoryItemRecord, type ReadPermissionCheck } from './lineage.js';

export interface HistoryItemCopyTarget {
  account: string;
  /** Id of the destination history or library folder. */
  history: string;
  /**
   * Checks which records of another account the copying user may read. Without it, jobs are not copied between
   * accounts.
   */
  mayRead?: ReadPermissionCheck | undefined;
}

/**
 * Links the copies in one change to their producing jobs. Pass each copy through `dataset` or `collection`, then write
 * `jobDrafts`.
 */
export class CopiedItemToJobLinker {
  private readonly originals: HistoryItemCopyIndex;
  private readonly copies = new Map<string, string>();
  private readonly jobs = new Set<string>();
  private readonly isSameAccount: boolean;

  constructor(
    private readonly source: AccountView,
    private readonly target: HistoryItemCopyTarget,
  ) {
    this.originals = new HistoryItemCopyIndex(source);
    this.isSameAccount = source.account === target.account;
  }

  /** Adds the link to the producing job to the entry that creates a copy of `original`. */
  dataset(original: HistoryItemRecord, { type, payload }: DraftLogEntry): DraftLogEntry {
    return { type, payload: { ...payload, ...this.link(original, String(payload.id)) } };
  }

  /**
   * Returns the provenance fields for a collection's copy, and its element tree with those fields added to nested
   * collections.
   */
  collection(
    original: CollectionRecord,
    copy: string,
    level: CollectionElementTree,
  ): { fields: JsonObject; level: CollectionElementTree } {
    const ids = new Map(original.elements.map(({ identifier, id }) => [identifier, id]));
    const isMapped =
      original.implicit && [...getProducingJobIds(this.source, original)].every((job) => this.canLink(job));
    return {
      fields: { copiedFrom: original.id, ...this.link(original, copy), ...(isMapped && { implicit: true }) },
      level: level.map((element) => {
        if (!('inner' in element)) return element;
        const { identifier } = element;
        const record = this.source.get('collection', ids.get(identifier) ?? '');
        const inner = record && this.collection(record, deriveNestedCollectionId(copy, identifier), element.inner);
        return inner ? { identifier, inner: inner.level, fields: inner.fields } : element;
      }),
    };
  }

  /**
   * Generates the entries that copy the linked jobs. `now` is the target account, which may already have a job from an
   * earlier copy of another output.
   */
  *jobDrafts(now?: AccountView): Iterable<DraftLogEntry> {
    const { history, mayRead = () => false } = this.target;
    const copied = new Set(this.copies.values());
    for (const original of this.jobs) {
      // A job input that is not being copied keeps its id if the user may read it, so that a copy made separately can
      // later be recognised as that input.
      const redacted = redactJob(
        this.source.get('job', original) as JobRecord,
        (kind, id) => this.copies.get(this.originals.find(id) ?? '') ?? (mayRead(kind, id) ? id : undefined),
        mayRead,
        this.originals.identifiers,
      );
      const job = remapJobItemIds(
        redacted,
        (_, id) => id,
        (_, id) => (copied.has(id) ? id : undefined),
      );
      const id = this.jobId(original);
      const known = now?.get('job', id);
      const { tool, toolVersion, params, inputs, createdAt, outcome } = known ?? job;
      yield createDraftEntry('job.submitted', {
        id,
        tool,
        toolVersion,
        history,
        params: isUploadJob(job) ? {} : params,
        inputs,
        outputs: { ...job.outputs, ...known?.outputs },
        outputCollections: { ...job.outputCollections, ...known?.outputCollections },
        createdAt,
      });
      if (known || outcome === undefined) continue;
      // The copied job's outcome looks like that of a job imported from an archive, so usage reports and the job cache
      // ignore it.
      yield createDraftEntry('job.outcome', {
        id,
        epoch: 0,
        attempt: 1,
        state: outcome.state,
        executor: outcome.executor,
        exitCode: outcome.exitCode,
        message: outcome.message,
        toolVersion: outcome.toolVersion,
        programs: outcome.programs,
        commandLine: '',
        stdout: outcome.stdout,
        stderr: outcome.stderr,
        startedAt: createdAt,
        endedAt: outcome.endedAt,
        outputs: {},
      });
    }
  }

  private link(original: HistoryItemRecord, copy: string): JsonObject {
    const producer = findProducingJob(this.source, original);
    if (this.isSameAccount) return producer ?? {};
    this.originals.add(original.id);
    this.copies.set(original.id, copy);
    if (producer === undefined || !this.canLink(producer.job)) return {};
    this.jobs.add(producer.job);
    return { ...producer, job: this.jobId(producer.job) };
  }

  /**
   * Whether the copy can be linked to the job. An unfinished job is not copied, because the other account would run it.
   */
  private canLink(job: string): boolean {
    // A mapped collection asks about all of its jobs at once, which must not read them again.
    if (this.isSameAccount || this.jobs.has(job)) return true;
    return this.source.get('job', job)?.outcome !== undefined && (this.target.mayRead?.('job', job) ?? false);
  }

  private jobId(original: string): string {
    return deriveEntityId(original, 'copied into', this.target.history);
  }
}
