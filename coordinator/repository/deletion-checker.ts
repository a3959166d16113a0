/**
 * Decides which blobs are no longer referenced anywhere in the network, for the repository and for holders that ask.
 * Each member reports up to what time it has delivered its entries to the repository. Local-only accounts deliver
 * none, so their nodes are asked.
 */

import type { BlobRefWithLastKeptTime } from '../../protocol/blobs/blob.js';
import { BLOB_DELETION_BLOCKERS_LISTED_MAX } from '../../protocol/calls/deletion.js';
import type { IntermediateDeletionQuery } from '../../protocol/deletion/ask.js';
import {
  type BlobDeletionDecision,
  type BlobDeletionDecisionInputs,
  clampFutureTimestamps,
  decideBlobDeletion,
  decideWithoutGrace,
  type FutureTimestampClampingClock,
} from '../../protocol/deletion/decision.js';
import type { BlobDeletionPolicy } from '../../protocol/deletion/deletion.js';
import {
  decideIntermediateDeletion,
  type IntermediateFileVerdict,
  isIntermediateVerdict,
  toIntermediateFileFacts,
} from '../../protocol/deletion/intermediate-decision.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { listRetainingAccounts } from '../../protocol/log/blob-needs.js';
import type { LocalOnlyNeedSurvey } from './local-needs.js';
import type { NodeToCoordinatorLogWatermarks } from './reports.js';

export interface UnreferencedBlobCheckerDeps {
  accounts: () => Pick<AccountLog, 'needs'>;
  reports: Pick<NodeToCoordinatorLogWatermarks, 'list'>;
  localNeeds: Pick<LocalOnlyNeedSurvey, 'of'>;
  clock: FutureTimestampClampingClock;
}

export class UnreferencedBlobChecker implements BlobDeletionPolicy {
  /** The time up to which the repository had every member's entries when the current scan began. */
  private deliveredUntil = 0;

  constructor(
    private readonly deps: UnreferencedBlobCheckerDeps,
    private readonly options: { graceMs: number },
  ) {}

  async prepare(): Promise<void> {
    const [oldest] = this.deps.reports.list();
    this.deliveredUntil = oldest === undefined ? Number.POSITIVE_INFINITY : (oldest.until ?? 0);
  }

  /** Files and logs travel separately, and after a rebuild a file can arrive long before its account's log. */
  async awaitsReference({ blob, keptAt }: BlobRefWithLastKeptTime): Promise<boolean> {
    return keptAt >= this.deliveredUntil && (await this.deps.accounts().needs.of(blob)).endedAt === undefined;
  }

  judge(blobs: readonly Omit<BlobRefWithLastKeptTime, 'size'>[]): Promise<BlobDeletionDecision[]> {
    return this.judgeFor(blobs, { graceMs: this.options.graceMs, busySince: undefined });
  }

  async judgeFor(
    blobs: readonly Omit<BlobRefWithLastKeptTime, 'size'>[],
    holder: Pick<BlobDeletionDecisionInputs, 'graceMs' | 'busySince'>,
  ): Promise<BlobDeletionDecision[]> {
    const { reports, clock } = this.deps;
    // Read the members' log delivery reports before the blob reference index, so that the index includes every entry
    // that they cover.
    const context = { ...holder, now: clock.now(), reports: reports.list() };
    const decisions: BlobDeletionDecision[] = [];
    for (const { blob, keptAt } of blobs) {
      const { isNeeded, endedAt } = await this.read(blob);
      decisions.push(decideBlobDeletion(clampFutureTimestamps({ isNeeded, endedAt, keptAt }, clock), context));
    }
    return this.applyLocalNeeds(blobs, decisions);
  }

  /** Judges blobs by every condition but the grace period. The holder requires a purge instead. */
  async judgeEarly(
    blobs: readonly Omit<BlobRefWithLastKeptTime, 'size'>[],
  ): Promise<{ verdicts: BlobDeletionDecision[]; endedAts: (number | undefined)[] }> {
    const { reports, clock } = this.deps;
    // As in `judgeFor`, the reports are read before the index.
    const context = { busySince: undefined, reports: reports.list() };
    const decisions: BlobDeletionDecision[] = [];
    const endedAts: (number | undefined)[] = [];
    for (const { blob, keptAt } of blobs) {
      const { isNeeded, endedAt } = await this.read(blob);
      const times = clampFutureTimestamps({ keptAt, endedAt }, clock);
      const lastUse = Math.max(times.keptAt, times.endedAt ?? 0);
      decisions.push(isNeeded ? { may: 'stay', because: 'needed' } : decideWithoutGrace(lastUse, context));
      endedAts.push(times.endedAt);
    }
    return { verdicts: await this.applyLocalNeeds(blobs, decisions), endedAts };
  }

  async judgeIntermediates(
    blobs: Parameters<IntermediateDeletionQuery>[0],
    holder: Parameters<IntermediateDeletionQuery>[1],
  ): Promise<IntermediateFileVerdict[]> {
    const { accounts, reports, localNeeds, clock } = this.deps;
    // As in `judgeFor`, the reports are read before the index.
    const context = { ...holder, now: clock.now(), reports: reports.list() };
    const judged: { blob: string; verdict: IntermediateFileVerdict }[] = [];
    for (const { blob, ...known } of blobs) {
      const facts = toIntermediateFileFacts(await accounts().needs.of(blob), known, clock);
      judged.push({ blob, verdict: decideIntermediateDeletion(facts, context) });
    }
    const { awaited, silent } = await localNeeds.of(
      judged.flatMap(({ blob, verdict }) => (isIntermediateVerdict(verdict) ? blob : [])),
    );
    return judged.map(({ blob, verdict }): IntermediateFileVerdict => {
      if (awaited.has(blob)) return { is: 'ordinary' };
      return silent.length > 0 && isIntermediateVerdict(verdict) ? { is: 'unconfirmed' } : verdict;
    });
  }

  private async read(blob: string): Promise<{ isNeeded: boolean; endedAt: number | undefined }> {
    const references = await this.deps.accounts().needs.of(blob);
    return { isNeeded: listRetainingAccounts(references).length > 0, endedAt: references.endedAt };
  }

  private async applyLocalNeeds(
    blobs: readonly { blob: string }[],
    decisions: readonly BlobDeletionDecision[],
  ): Promise<BlobDeletionDecision[]> {
    const free = blobs.filter((_, index) => decisions[index]?.may === 'go').map(({ blob }) => blob);
    const { awaited, silent } = await this.deps.localNeeds.of(free);
    return decisions.map((decision, index): BlobDeletionDecision => {
      if (awaited.has(blobs[index]?.blob ?? '')) return { may: 'stay', because: 'needed' };
      if (silent.length === 0 || (decision.may === 'stay' && decision.because !== 'reports')) return decision;
      // The silent members come first, so that every blob's blockers remain a prefix of one list.
      const of = new Set([...silent, ...(decision.may === 'go' ? [] : decision.of)]);
      return { may: 'stay', because: 'reports', of: [...of].slice(0, BLOB_DELETION_BLOCKERS_LISTED_MAX) };
    });
  }

  async mayGo({ blob }: BlobRefWithLastKeptTime): Promise<boolean> {
    return (await this.deps.accounts().needs.of(blob)).neededBy.size === 0;
  }
}
