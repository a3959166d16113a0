/**
 * Fetches this node's own lost entries when a log partner has more of an earlier journal than this node. The data folder
 * was then put back from a snapshot without `rejoin`. The coordinator rejects such a folder, unless it has not heard from
 * the node since the snapshot. The entries are merged like those that a former home delivers late.
 */
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { isSegmentRejection } from '../../../protocol/log/exchange-client.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { SingleAccountLogPushChannel } from './holders.js';
import type { ReplicationLedger } from './ledger.js';

/** How far a partner has followed one of this node's journals. */
interface PartnerPosition {
  peer: string;
  writer: string;
  position: number;
}

export class RollbackRecovery {
  /** The recoveries that have begun, by partner and writer, each with the signal that ends it. */
  private readonly running = new Map<string, AbortSignal>();

  constructor(
    private readonly deps: {
      log: Pick<AccountLog, 'accounts' | 'writer'>;
      ledger: Pick<ReplicationLedger, 'restoredWriters'>;
      leases: AccountLogWriteLeaseSource;
      lane: Pick<SingleAccountLogPushChannel, 'pull'>;
      /** Called for each account, because no journal lists the fetched entries for the other partners. */
      onRecovered: (account: string) => void;
      background: BackgroundTasks;
      clock: Clock;
      logger: Logger;
    },
  ) {}

  /** Call it when a partner reports a position beyond the end of a journal. `until` aborts when it is replaced. */
  begin(partner: PartnerPosition, until: AbortSignal): void {
    const { peer, writer, position } = partner;
    const { log, ledger, background, clock, logger } = this.deps;
    const name = `${peer}/${writer}`;
    if (
      writer === log.writer ||
      ledger.restoredWriters.isRecovered(writer, position) ||
      this.running.get(name) === until
    )
      return;
    this.running.set(name, until);
    logger.warn({ peer }, "this data folder is older than a partner's copy of its logs; fetching the later changes");
    background.repeat('fetch the changes that a snapshot lacks', {
      clock,
      until,
      details: { peer },
      pass: (signal) => this.recover(partner, signal).then(() => 'done' as const),
    });
  }

  private async recover({ peer, writer, position }: PartnerPosition, signal: AbortSignal): Promise<void> {
    const { log, leases, lane, ledger, logger } = this.deps;
    // From the first fetched entry on, the journal no longer lists all that the other partners need.
    await ledger.restoredWriters.markRecovered(writer, 0);
    const accounts: string[] = [];
    for await (const account of log.accounts()) if (leases.current(account) !== undefined) accounts.push(account);
    let isComplete = true;
    for (const account of accounts) {
      try {
        await lane.pull(peer, account, signal);
      } catch (error) {
        // A partner that may not have the account has none of its entries.
        if (isDomainError(error, 'placement/forbidden')) continue;
        if (!isSegmentRejection(error)) throw error;
        isComplete = false;
        logger.warn(
          { peer, account, reason: describeError(error) },
          "failed to fetch a partner's copy of an account log; the next start tries again",
        );
      } finally {
        this.deps.onRecovered(account);
      }
    }
    if (isComplete) await ledger.restoredWriters.markRecovered(writer, position);
  }
}
