/**
 * Builds the services that match accounts with nodes that have their tools (network/fit/). Part of the composition
 * root.
 */
import { isDomainError } from '../../protocol/runtime/errors.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { type DrainToolCoverageGaps, findDrainToolCoverageGaps } from '../network/drain/unserved.js';
import { JobToolAndDataDigestUpdater } from '../network/fit/digest-updates.js';
import { ToolCapabilityReporter } from '../network/fit/reporter.js';
import { MissingToolAccountMover, type MissingToolAccountMoverDeps } from '../network/fit/urgent-moves.js';
import type { AccountHomeManager } from '../network/homes/homes.js';
import { ToolCatalogRpcEndpoint } from '../peers/catalog-calls.js';
import type { NodePeerNetwork } from '../peers/network.js';
import type { JoinedNodeServicesDeps } from './member-peers.js';

export type ToolReportingServices = ReturnType<typeof createToolReportingServices>;

/** Builds the services that report this node's tools and its accounts' needs. */
export function createToolReportingServices(
  { core, domain, record }: JoinedNodeServicesDeps,
  { host, registration, peers }: NodePeerNetwork,
) {
  const { log, leases } = core;
  const { clock, logger } = core.runtime;
  const { capabilities } = domain;
  const calls = new ToolCatalogRpcEndpoint({
    host,
    registration,
    peers,
    clock,
    coordinator: record.coordinator,
    log: logger,
  });
  const reads = new Listeners();
  const reports = new Listeners<string[]>();
  const reporter = new ToolCapabilityReporter({
    log,
    leases,
    capabilities,
    registration,
    clock,
    logger,
    coordinator: calls,
    unrecorded(view, id) {
      const job = view.get('job', id);
      return job ? domain.jobs.jobSide.keeper.needs.unrecordedLines(view, job) : domain.scheduler.awaitedBy(id);
    },
    runsElsewhere: (job) => domain.jobs.jobSide.keeper.get(job)?.phase === 'elsewhere',
    onRead: () => reads.tell(),
    onStepWaits: (listener) => domain.scheduler.waits.add(listener),
    onReported: (accounts) => reports.tell(accounts),
  });
  const digests = new JobToolAndDataDigestUpdater({
    log,
    capabilities,
    clock,
    logger,
    open: reporter.needs,
    ask: (node, needs, signal) => calls.newerDigests(node, needs, signal),
  });
  reads.add(() => digests.wake());
  const unserved = async (signal = new AbortController().signal): Promise<DrainToolCoverageGaps | null> => {
    if (!calls.isAvailable() || !(await reporter.flush(signal))) return null;
    try {
      return await findDrainToolCoverageGaps(
        calls,
        { capabilities: capabilities.list(), accounts: leases.accounts() },
        signal,
      );
    } catch (error) {
      if (isDomainError(error)) return null;
      throw error;
    }
  };
  return { calls, reporter, reports, digests, unserved };
}

interface AccountMoverDeps extends Pick<MissingToolAccountMoverDeps, 'homecoming' | 'isAsking'> {
  fit: ToolReportingServices;
  homes: Pick<AccountHomeManager, 'status'>;
  isLeaving(): boolean;
}

/** Builds the service that moves accounts to nodes that have their tools. */
export function createAccountMover(
  { core, domain }: JoinedNodeServicesDeps,
  { fit: { calls, reporter, reports }, homes, homecoming, isAsking, isLeaving }: AccountMoverDeps,
): MissingToolAccountMover {
  const { keeper } = domain.jobs.jobSide;
  const mover = new MissingToolAccountMover({
    coordinator: calls,
    homecoming,
    isAsking,
    mayMove: (account) => !isLeaving() && homes.status(account).at === 'here' && !domain.interactive?.runsFor(account),
    accountsWithQueuedJobs: () => keeper.table.accountsWithQueuedJobs(),
    isBlocked: (account) => reporter.needs.get(account)?.isBlocked === true,
    reportAgain: (account) => reporter.reportOtherWork(account),
    clock: core.runtime.clock,
    logger: core.runtime.logger,
  });
  reports.add((accounts) => mover.consider(accounts));
  // A job whose inputs have arrived is queued without a log entry, and so without a report.
  keeper.onChange(({ account, state }) => state === 'queued' && mover.consider([account]));
  return mover;
}
