/**
 * Which blobs nothing in the network refers to any more: the repository has every account's log, and every member says up to
 * when it has brought what it wrote. For the repository's own blobs, and for holders that ask.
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
    // Before the index is read: what a member had written by then is in it.
    const circumstances = { ...holder, now: clock.now(), reports: reports.list() };
    const verdicts: Verdict[] = [];
    for (const { blob, keptAt } of blobs) {
      const { neededBy, endedAt } = await accounts().needs.of(blob);
      verdicts.push(judge(withPastTimes({ isNeeded: neededBy.size > 0, endedAt, keptAt }, clock), circumstances));
    }
    return verdicts;
  }

  async mayGo({ blob }: KeptBlob): Promise<boolean> {
    return (await this.deps.accounts().needs.of(blob)).neededBy.size === 0;
  }
}
