/**
 * Decides which blobs are no longer referenced anywhere in the network, for the repository and for holders that ask.
 * The repository has every account log, and each member reports up to what time it has delivered its entries.
 */
import type { BlobRefWithLastKeptTime } from '../../protocol/blobs/blob.js';
import {
  type BlobDeletionDecision,
  type BlobDeletionDecisionInputs,
  clampFutureTimestamps,
  decideBlobDeletion,
  type FutureTimestampClampingClock,
} from '../../protocol/deletion/decision.js';
import type { BlobDeletionPolicy } from '../../protocol/deletion/deletion.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { NodeToCoordinatorLogWatermarks } from './reports.js';

export interface UnreferencedBlobCheckerDeps {
  accounts: () => Pick<AccountLog, 'needs'>;
  reports: Pick<NodeToCoordinatorLogWatermarks, 'list'>;
  clock: FutureTimestampClampingClock;
}

export class UnreferencedBlobChecker implements BlobDeletionPolicy {
  constructor(
    private readonly deps: UnreferencedBlobCheckerDeps,
    private readonly options: { graceMs: number },
  ) {}

  judge(blobs: readonly Omit<BlobRefWithLastKeptTime, 'size'>[]): Promise<BlobDeletionDecision[]> {
    return this.judgeFor(blobs, { graceMs: this.options.graceMs, busySince: undefined });
  }

  async judgeFor(
    blobs: readonly Omit<BlobRefWithLastKeptTime, 'size'>[],
    holder: Pick<BlobDeletionDecisionInputs, 'graceMs' | 'busySince'>,
  ): Promise<BlobDeletionDecision[]> {
    const { accounts, reports, clock } = this.deps;
    // Read the members' log delivery reports before the blob reference index, so that the index includes every entry
    // that they cover.
    const context = { ...holder, now: clock.now(), reports: reports.list() };
    const decisions: BlobDeletionDecision[] = [];
    for (const { blob, keptAt } of blobs) {
      const { neededBy, endedAt } = await accounts().needs.of(blob);
      decisions.push(
        decideBlobDeletion(clampFutureTimestamps({ isNeeded: neededBy.size > 0, endedAt, keptAt }, clock), context),
      );
    }
    return decisions;
  }

  async mayGo({ blob }: BlobRefWithLastKeptTime): Promise<boolean> {
    return (await this.deps.accounts().needs.of(blob)).neededBy.size === 0;
  }
}
