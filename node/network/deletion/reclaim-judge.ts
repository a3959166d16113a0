/** Gathers the facts on which the early deletion of a batch of blobs is decided: this node's logs, and the network's. */

import type { BlobRefWithLastKeptTime, EarlyBlobRemover } from '../../../protocol/blobs/blob.js';
import type { EarlyDeletionQuery } from '../../../protocol/deletion/ask.js';
import { clampFutureTimestamps, type FutureTimestampClampingClock } from '../../../protocol/deletion/decision.js';
import {
  decideIntermediateDeletion,
  toIntermediateFileFacts,
} from '../../../protocol/deletion/intermediate-decision.js';
import {
  type DeletionWait,
  decideReclaim,
  findPurgeTime,
  type NetworkBlobFacts,
  type ReclaimFacts,
} from '../../../protocol/deletion/reclaim-decision.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { listRetainingAccounts } from '../../../protocol/log/blob-needs.js';
import type { BlobUseReader } from '../../../protocol/log/blob-uses.js';
import { describeError } from '../../../protocol/runtime/errors.js';

export interface ReclaimJudgeDeps {
  log: Pick<AccountLog, 'needs'>;
  uses: Pick<BlobUseReader, 'findPurge'>;
  remover: Pick<EarlyBlobRemover, 'findObstacle'>;
  /** Whether this node's log of the account is the current one. The network answers for the other accounts. */
  isServed: (account: string) => boolean;
  isMember: () => boolean;
  /** Rejects if the coordinator cannot be asked. */
  askNetwork: EarlyDeletionQuery;
  isPaused: () => boolean;
  /** An import stores a history's files long before it logs them, like a job. */
  isImporting: () => boolean;
  busySince: () => number | undefined;
  clock: FutureTimestampClampingClock;
}

export interface JudgedBlob extends BlobRefWithLastKeptTime {
  /** Undefined if something refers to the blob, or if that is unknown. */
  wait: DeletionWait | undefined;
  purgedAt: number | undefined;
}

/** The state of one pass over the blobs. */
export interface ReclaimPass {
  signal: AbortSignal;
  /** Why the coordinator could not be asked. It is not asked again in this pass. */
  problem: string | null;
}

type LocalFacts = BlobRefWithLastKeptTime &
  Pick<ReclaimFacts, 'endedAt' | 'purge' | 'intermediateUntil'> & { neededBy: string[] };

export class ReclaimJudge {
  constructor(
    private readonly deps: ReclaimJudgeDeps,
    private readonly options: { graceMs: number },
  ) {}

  /** With `wantsReports`, the coordinator also asks the members to report at once. */
  async judge(
    blobs: readonly BlobRefWithLastKeptTime[],
    pass: ReclaimPass,
    wantsReports = false,
  ): Promise<JudgedBlob[]> {
    const { clock } = this.deps;
    const judged: JudgedBlob[] = [];
    const free: LocalFacts[] = [];
    for (const blob of blobs) {
      const facts = await this.readLocalFacts(blob);
      if (this.isNeededBy(facts.neededBy)) judged.push({ ...blob, wait: undefined, purgedAt: facts.purge?.at });
      else free.push(facts);
    }
    const answers = await this.ask(free, pass, wantsReports);
    const context = { now: clock.now(), graceMs: this.options.graceMs, busySince: this.deps.busySince() };
    for (const [index, local] of free.entries()) {
      const { blob, size, keptAt } = local;
      const network = typeof answers === 'string' ? answers : (answers[index] ?? 'unreachable');
      const facts: ReclaimFacts = {
        ...clampFutureTimestamps(local, clock),
        network,
        obstacle: this.findObstacle(blob),
      };
      // Without the coordinator, a holder cannot distinguish the replicas in use from unreferenced files.
      const isUnknown = network === 'unreachable' && (local.endedAt === undefined || local.neededBy.length > 0);
      const wait = isUnknown ? undefined : decideReclaim(facts, context);
      judged.push({ blob, size, keptAt, wait, purgedAt: findPurgeTime(facts, context.now) });
    }
    return judged;
  }

  /** Rechecks, under the deletion lock, the conditions that this node can change. */
  async isStillFree(judged: JudgedBlob, current: BlobRefWithLastKeptTime): Promise<boolean> {
    const neededBy = listRetainingAccounts(await this.deps.log.needs.of(judged.blob));
    return current.keptAt === judged.keptAt && !this.isNeededBy(neededBy) && !this.deps.isPaused();
  }

  findObstacle(blob: string): ReclaimFacts['obstacle'] {
    if (this.deps.isPaused()) return 'paused';
    return this.deps.isImporting() ? 'import' : this.deps.remover.findObstacle(blob);
  }

  private isNeededBy(accounts: readonly string[]): boolean {
    return accounts.some((account) => this.isCurrent(account));
  }

  private isCurrent(account: string): boolean {
    return !this.deps.isMember() || this.deps.isServed(account);
  }

  private async readLocalFacts(blob: BlobRefWithLastKeptTime): Promise<LocalFacts> {
    const references = await this.deps.log.needs.of(blob.blob);
    const { endedAt } = references;
    const found = endedAt === undefined ? undefined : await this.deps.uses.findPurge(blob.blob);
    const purge = found && { ...found, isOwn: this.isCurrent(found.account) };
    const facts = toIntermediateFileFacts(references, blob, this.deps.clock);
    const context = { now: this.deps.clock.now(), graceMs: this.options.graceMs, busySince: undefined, reports: [] };
    const verdict = decideIntermediateDeletion(facts, context);
    const intermediateUntil =
      verdict.is === 'waiting' ? verdict.until : verdict.is === 'free' ? context.now : undefined;
    return { ...blob, neededBy: listRetainingAccounts(references), endedAt, purge, intermediateUntil };
  }

  private async ask(
    free: readonly LocalFacts[],
    pass: ReclaimPass,
    wantsReports: boolean,
  ): Promise<NetworkBlobFacts[] | 'standalone' | 'unreachable'> {
    if (!this.deps.isMember()) return 'standalone';
    if (free.length === 0 || pass.problem !== null) return 'unreachable';
    // The repository lacks the logs of local-only accounts, so it must be told when their references ended.
    const blobs = free
      .map((local) => clampFutureTimestamps(local, this.deps.clock))
      .map(({ blob, keptAt, endedAt = 0 }) => ({ blob, keptAt: Math.max(keptAt, endedAt) }));
    try {
      return await this.deps.askNetwork(blobs, { wantsReports }, pass.signal);
    } catch (error) {
      pass.signal.throwIfAborted();
      pass.problem = describeError(error);
      return 'unreachable';
    }
  }
}
