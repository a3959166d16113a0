/**
 * Builds the services that match accounts with nodes that have their tools (network/fit/). Part of the composition
 * root.
 */
import { isDomainError } from '../../protocol/runtime/errors.js';
import { type DrainToolCoverageGaps, findDrainToolCoverageGaps } from '../network/drain/unserved.js';
import { JobToolAndDataDigestUpdater } from '../network/fit/digest-updates.js';
import { ToolCapabilityReporter } from '../network/fit/reporter.js';
import { MissingToolAccountMover, type MissingToolAccountMoverDeps } from '../network/fit/urgent-moves.js';
import type { AccountHomeManager } from '../network/homes/homes.js';
import { ToolCatalogRpcEndpoint } from '../peers/catalog-calls.js';
import type { NodePeerNetwork } from '../peers/network.js';
import type { JoinedNodeServicesDeps } from './member-peers.js';

export type AccountToolMatchingServices = ReturnType<typeof createAccountToolMatchingServices>;

interface ToolMatchingDeps extends Pick<MissingToolAccountMoverDeps, 'homecoming' | 'isAsking'> {
  network: NodePeerNetwork;
  homes: Pick<AccountHomeManager, 'status'>;
  isLeaving(): boolean;
}

export function createAccountToolMatchingServices(
  { core, domain, record }: JoinedNodeServicesDeps,
  deps: ToolMatchingDeps,
) {
  const { homes, homecoming, isAsking, isLeaving } = deps;
  const { host, registration, peers } = deps.network;
  const { log, leases } = core;
  const { clock, logger } = core.runtime;
  const { capabilities, interactive } = domain;
  const calls = new ToolCatalogRpcEndpoint({
    host,
    registration,
    peers,
    isLeaving,
    clock,
    coordinator: record.coordinator,
    catalog: () => reporter.catalog,
    newerDigest: (need) => capabilities.newerDigest(need),
    log: logger,
  });
  const mayMove = (account: string) =>
    !isLeaving() && homes.status(account).at === 'here' && !interactive?.runsFor(account);
  const reportAgain = (account: string) => reporter.reportOtherWork(account);
  const isBlocked = (account: string) => reporter.needs.get(account)?.isBlocked === true;
  const moves = new MissingToolAccountMover({
    coordinator: calls,
    homecoming,
    isAsking,
    mayMove,
    isBlocked,
    reportAgain,
    clock,
    logger,
  });
  const reporter: ToolCapabilityReporter = new ToolCapabilityReporter({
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
    onRead: () => digests.wake(),
    onStepWaits: (listener) => domain.scheduler.waits.add(listener),
    onReported: (accounts) => moves.consider(accounts),
  });
  const digests = new JobToolAndDataDigestUpdater({
    log,
    capabilities,
    clock,
    logger,
    open: reporter.needs,
    ask: (node, needs, signal) => calls.newerDigests(node, needs, signal),
  });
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
  return { calls, reporter, moves, digests, unserved };
}
