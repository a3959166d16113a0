/**
 * Stores, in each member's record, the log positions that it has announced and the repository lacks. Users are then
 * still told what they are missing after the coordinator has restarted, or its standby has taken over.
 */
import type { AccountLog } from '../../protocol/log/account-log.js';
import { type Clock, yieldToEventLoop } from '../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { NextPass } from '../../protocol/runtime/waiting/supervised-loop.js';
import type { LastNodeReport } from '../members/last-report.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { NodeAccountLogPositionTracker } from './heads.js';

export interface StrandedHeadKeeperDeps {
  heads: Pick<NodeAccountLogPositionTracker, 'observe' | 'listUndelivered'>;
  registry: Pick<MemberNodeRegistry, 'get' | 'list' | 'onChange' | 'saveHeads'>;
  repository: { readonly accounts: Pick<AccountLog, 'vector'> };
  clock: Clock;
  log: Logger;
}

export class StrandedHeadKeeper implements LifecycleService {
  private readonly background: BackgroundTasks;
  /** The stored reports for which the heads have been stored too. */
  private readonly handled = new WeakSet<LastNodeReport>();
  private readonly due = new Set<string>();

  constructor(private readonly deps: StrandedHeadKeeperDeps) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  async start(): Promise<void> {
    const { heads, registry, clock } = this.deps;
    for (const { record } of registry.list()) {
      heads.observe(record.peerId, record.heads ?? []);
      if (record.report !== undefined) this.handled.add(record.report);
    }
    const watchReports = (wake: () => void) =>
      registry.onChange(({ record: { peerId, report } }) => {
        if (report === undefined || this.handled.has(report)) return;
        this.handled.add(report);
        this.due.add(peerId);
        wake();
      });
    this.background.repeat('store the positions of stranded changes', {
      clock,
      wakeOn: [watchReports],
      pass: async (): Promise<NextPass> => {
        // A heartbeat's report is stored before its heads are observed.
        if (this.due.size > 0) await yieldToEventLoop();
        for (const peer of this.due) {
          this.due.delete(peer);
          await this.save(peer).catch((error: unknown) => {
            this.due.add(peer);
            throw error;
          });
        }
        return 'idle';
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Resolves when the heads are on disk. */
  async save(peer: string): Promise<void> {
    const { heads, registry, repository } = this.deps;
    const { report, heads: stored } = registry.get(peer)?.record ?? {};
    // Changes that have a copy at a log partner reach the repository from there.
    const mayBeStranded = report?.risk?.onlyCopy.changes !== 0;
    const found = mayBeStranded
      ? await heads.listUndelivered(peer, (account) => repository.accounts.vector(account))
      : [];
    if (found.length > 0 || stored !== undefined) await registry.saveHeads(peer, found);
  }
}
