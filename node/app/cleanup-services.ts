/** Builds the services that apply clean-up rules. Called by services.ts. */
import { Cleanup } from '../accounts/cleanup/cleanup.js';
import { RunningTime } from '../accounts/cleanup/counted-time.js';
import { HistoryUse } from '../accounts/cleanup/history-use.js';
import { NoticeMailer } from '../accounts/cleanup/notice-mail.js';
import type { OutgoingMailQueue } from '../accounts/mail/mail.js';
import { createCleanupCommands } from '../commands/cleanup.js';
import type { BulkAccountLogWriteService } from '../data/bulk/changes.js';
import { loadCompleteDefinition as readWorkflow } from '../workflows/versions.js';
import type { NodeCore } from './core.js';

interface CleanupServicesDeps {
  use: HistoryUse;
  mailer: NoticeMailer;
  mail: OutgoingMailQueue;
  changes: Pick<BulkAccountLogWriteService, 'whenWritten'>;
  isPaused: () => boolean;
}

export function createHistoryUse(
  core: NodeCore,
  { mail, siteUrl }: { mail: OutgoingMailQueue; siteUrl: () => string },
) {
  const { log, ids, homeCalls, accounts, placement, lifecycle } = core;
  const { clock, logger } = core.runtime;
  const isLocalOnly = (account: string) => placement.isLocalOnly(account);
  const isHome = (account: string) => accounts.isHome(account);
  const mailer = lifecycle.add(
    'notices of expiry',
    new NoticeMailer({ log, mail, siteUrl, isLocalOnly, clock, logger }),
  );
  const use = lifecycle.add('use of histories', new HistoryUse({ log, ids, homeCalls, mailer, isHome, clock, logger }));
  return { use, mailer };
}

export function createCleanupServices(core: NodeCore, { use, mailer, mail, changes, isPaused }: CleanupServicesDeps) {
  const { log, ids, leases, institutions, accounts, audit, neighbours, lifecycle } = core;
  const { clock, logger } = core.runtime;
  const common = { log, ids, institutions, mail, readWorkflow, network: () => neighbours.now.cleanup, clock, logger };
  const cleanup = lifecycle.add(
    'clean-up',
    new Cleanup({
      ...common,
      leases,
      use,
      mailer,
      isPaused,
      identity: { node: core.key.peerId, storeId: core.info.storeId, olderRun: core.olderRun },
      // The time is saved even on an idle node, so it must not advance the counter that detects a restore.
      time: new RunningTime({ store: core.lineage.uncounted, clock }),
      isMember: () => core.membership.record !== undefined,
      isSettled: (account) => neighbours.homes.status(account).at === 'here' && !changes.whenWritten(account),
    }),
  );
  return { historyUse: use, cleanup, cleanupCommands: createCleanupCommands({ ...common, cleanup, accounts, audit }) };
}
