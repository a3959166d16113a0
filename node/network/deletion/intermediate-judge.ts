/** Finds out which stored blobs are only intermediates, and which may go, from this node's logs and the network's. */
import type { BlobRefWithLastKeptTime } from '../../../protocol/blobs/blob.js';
import type { IntermediateDeletionQuery } from '../../../protocol/deletion/ask.js';
import type { FutureTimestampClampingClock } from '../../../protocol/deletion/decision.js';
import {
  decideIntermediateDeletion,
  type IntermediateFileVerdict,
  toIntermediateFileFacts,
} from '../../../protocol/deletion/intermediate-decision.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { listRetainingAccounts } from '../../../protocol/log/blob-needs.js';

type StoredBlob = Omit<BlobRefWithLastKeptTime, 'size'>;

export interface IntermediateJudgeDeps {
  log: Pick<AccountLog, 'needs'>;
  /** Whether this node's log of the account is the current one. The network answers for the other accounts. */
  isServed: (account: string) => boolean;
  isMember: () => boolean;
  /** Until the release gate opens, there are no intermediates. */
  isGateOpen: () => boolean;
  /** Rejects if the coordinator cannot be asked. */
  askNetwork: IntermediateDeletionQuery;
  busySince: () => number | undefined;
  clock: FutureTimestampClampingClock;
}

export class IntermediateJudge {
  constructor(
    private readonly deps: IntermediateJudgeDeps,
    private readonly options: { graceMs: number },
  ) {}

  /** Returns one verdict for each of at most 1000 blobs. Without `signal`, only this node's logs count. */
  async judge(blobs: readonly StoredBlob[], signal: AbortSignal | undefined): Promise<IntermediateFileVerdict[]> {
    const { log, clock } = this.deps;
    if (!this.deps.isGateOpen()) return blobs.map(() => ({ is: 'ordinary' }));
    const holder = { graceMs: this.options.graceMs, busySince: this.deps.busySince() };
    const verdicts: IntermediateFileVerdict[] = [];
    const asked: Parameters<IntermediateDeletionQuery>[0][number][] = [];
    for (const { blob, keptAt } of blobs) {
      const references = await log.needs.of(blob);
      const facts = toIntermediateFileFacts(references, { keptAt }, clock);
      const verdict = decideIntermediateDeletion(facts, { ...holder, now: clock.now(), reports: [] });
      verdicts.push(verdict);
      const isInUse = this.includesCurrent(references.intermediates?.of ?? []);
      // The repository lacks the logs of local-only accounts, so it gets this node's facts.
      if (verdict.is !== 'ordinary')
        asked.push({ blob, keptAt: facts.keptAt, endedAt: facts.endedAt, purgedAt: facts.purgedAt, isInUse });
    }
    if (signal === undefined || asked.length === 0 || !this.deps.isMember()) return verdicts;
    const answers = (await this.deps.askNetwork(asked, holder, signal)).values();
    return verdicts.map((local) => {
      const remote = local.is === 'ordinary' ? local : (answers.next().value ?? { is: 'ordinary' });
      // A former home can have entries that the repository has not received yet.
      return remote.is === 'unknown' && local.is === 'in-use' ? local : remote;
    });
  }

  /** Rechecks, under the deletion lock, that no account of this node has the blob, or had it as ordinary data since. */
  async isStillFree({ blob, keptAt }: StoredBlob): Promise<boolean> {
    const { log, clock } = this.deps;
    const references = await log.needs.of(blob);
    if (this.includesCurrent(listRetainingAccounts(references))) return false;
    const context = { now: clock.now(), graceMs: this.options.graceMs, busySince: this.deps.busySince(), reports: [] };
    const facts = { ...toIntermediateFileFacts(references, { keptAt }, clock), isInUse: false };
    return ['free', 'unknown'].includes(decideIntermediateDeletion(facts, context).is);
  }

  private includesCurrent(accounts: Iterable<string>): boolean {
    return Iterator.from(accounts).some((account) => !this.deps.isMember() || this.deps.isServed(account));
  }
}
