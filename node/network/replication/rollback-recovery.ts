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

export class RollbackRecovery {
  /** The recoveries that have begun, by partner and writer, each with the signal that ends it. */
  private readonly running = new Map<string, AbortSignal>();

  constructor(
    private readonly deps: {
      log: Pick<AccountLog, 'accounts' | 'writer'>;
      ledger: Pick<ReplicationLedger, 'isRestored' | 'markRestored'>;
      leases: AccountLogWriteLeaseSource;
      lane: Pick<SingleAccountLogPushChannel, 'pull'>;
      /** Called for each account at the end, because no journal lists the fetched entries for the other partners. */
      onRecovered: (account: string) => void;
      background: BackgroundTasks;
      clock: Clock;
      logger: Logger;
    },
  ) {}

  /** Call it when a partner reports a position beyond the end of a journal. `until` aborts when it is replaced. */
  begin(peer: string, writer: string, until: AbortSignal): void {
    const { log, ledger, background, clock, logger } = this.deps;
    const name = `${peer}/${writer}`;
    if (writer === log.writer || ledger.isRestored(writer) || this.running.get(name) === until) return;
    this.running.set(name, until);
    logger.warn({ peer }, "this data folder is older than a partner's copy of its logs; fetching the later changes");
    background.repeat('fetch the changes that a snapshot lacks', {
      clock,
      until,
      details: { peer },
      pass: (signal) => this.recover(peer, writer, signal).then(() => 'done' as const),
    });
  }

  private async recover(peer: string, writer: string, signal: AbortSignal): Promise<void> {
    const { log, leases, lane, ledger, logger } = this.deps;
    const accounts: string[] = [];
    for await (const account of log.accounts()) if (leases.current(account) !== undefined) accounts.push(account);
    for (const account of accounts) {
      await lane.pull?.(peer, account, signal).catch((error: unknown) => {
        // A partner that may not have the account has none of its entries.
        if (isDomainError(error, 'placement/forbidden')) return;
        if (!isSegmentRejection(error)) throw error;
        logger.warn({ peer, account, reason: describeError(error) }, "rejected a partner's copy of an account log");
      });
    }
    await ledger.markRestored(writer);
    for (const account of accounts) this.deps.onRecovered(account);
  }
}
