/**
 * Decides which blobs are no longer referenced anywhere in the network, for the repository and for holders that ask.
 * The repository has every account log, and each member reports up to what time it has delivered its entries.
 */
import type { KeptBlob } from '../../protocol/blobs/blob.js';
import type { Judges } from '../../protocol/deletion/deletion.js';
import {
  type Circumstances,
  type JudgeClock,
  judge,
  type Verdict,
  withPastTimes,
} from '../../protocol/deletion/verdict.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { Reports } from './reports.js';

export interface DeletionJudgesDeps {
  accounts: () => Pick<AccountLog, 'needs'>;
  reports: Pick<Reports, 'list'>;
  clock: JudgeClock;
}

export class DeletionJudges implements Judges {
  constructor(
    private readonly deps: DeletionJudgesDeps,
    private readonly options: { graceMs: number },
  ) {}

  judge(blobs: readonly Omit<KeptBlob, 'size'>[]): Promise<Verdict[]> {
    return this.judgeFor(blobs, { graceMs: this.options.graceMs, busySince: undefined });
  }

  async judgeFor(
    blobs: readonly Omit<KeptBlob, 'size'>[],
    holder: Pick<Circumstances, 'graceMs' | 'busySince'>,
  ): Promise<Verdict[]> {
    const { accounts, reports, clock } = this.deps;
    // Take the reports before reading the index, so that the index includes everything that they cover.
    const context = { ...holder, now: clock.now(), reports: reports.list() };
    const decisions: Verdict[] = [];
    for (const { blob, keptAt } of blobs) {
      const { neededBy, endedAt } = await accounts().needs.of(blob);
      decisions.push(judge(withPastTimes({ isNeeded: neededBy.size > 0, endedAt, keptAt }, clock), context));
    }
    return decisions;
  }

  async mayGo({ blob }: KeptBlob): Promise<boolean> {
    return (await this.deps.accounts().needs.of(blob)).neededBy.size === 0;
  }
}
