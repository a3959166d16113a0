/** Builds the services that apply clean-up rules. Called by services.ts. */
import { Cleanup } from '../accounts/cleanup/cleanup.js';
import { RunningTime } from '../accounts/cleanup/counted-time.js';
import type { WorkflowVersionReader } from '../accounts/cleanup/exemptions.js';
import { HistoryUse } from '../accounts/cleanup/history-use.js';
import { NoticeMailer } from '../accounts/cleanup/notice-mail.js';
import type { OutgoingMailQueue } from '../accounts/mail/mail.js';
import { createCleanupCommands } from '../commands/cleanup.js';
import type { BulkAccountLogWriteService } from '../data/bulk/changes.js';
import { hasAllDefinitionParts, loadWorkflowDefinition } from '../workflows/versions.js';
import type { NodeCore } from './core.js';

interface CleanupServicesDeps {
  use: HistoryUse;
  mail: OutgoingMailQueue;
  changes: Pick<BulkAccountLogWriteService, 'whenWritten'>;
  siteUrl: () => string;
  isPaused: () => boolean;
}

const readWorkflow: WorkflowVersionReader = (view, version) =>
  hasAllDefinitionParts(version) ? loadWorkflowDefinition(view, version.id) : undefined;

export function createHistoryUse({ log, homeCalls, accounts, lifecycle, runtime }: NodeCore): HistoryUse {
  const { clock, logger } = runtime;
  const isHome = (account: string) => accounts.isHome(account);
  return lifecycle.add('use of histories', new HistoryUse({ log, homeCalls, isHome, clock, logger }));
}

export function createCleanupServices(core: NodeCore, { use, mail, changes, siteUrl, isPaused }: CleanupServicesDeps) {
  const { log, ids, leases, institutions, accounts, audit, neighbours, placement, lifecycle } = core;
  const { clock, logger } = core.runtime;
  const common = { log, ids, institutions, mail, readWorkflow, network: () => neighbours.now.cleanup, clock, logger };
  const mailer = lifecycle.add(
    'notices of expiry',
    new NoticeMailer({ ...common, siteUrl, isLocalOnly: (account) => placement.isLocalOnly(account) }),
  );
  const cleanup = lifecycle.add(
    'clean-up',
    new Cleanup({
      ...common,
      leases,
      use,
      mailer,
      isPaused,
      identity: { node: core.key.peerId, storeId: core.info.storeId },
      // The time is saved even on an idle node, so it must not advance the counter that detects a restore.
      time: new RunningTime({ store: core.lineage.uncounted, clock }),
      isMember: () => core.membership.record !== undefined,
      isSettled: (account) => neighbours.homes.status(account).at === 'here' && !changes.whenWritten(account),
    }),
  );
  return { historyUse: use, cleanup, cleanupCommands: createCleanupCommands({ ...common, cleanup, accounts, audit }) };
}
