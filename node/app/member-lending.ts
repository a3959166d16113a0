/**
 * Builds the services that offload jobs to other nodes and run jobs for them (jobs/lending/). Part of the composition
 * root.
 */
import { type LifecycleService, ServiceLifecycleManager } from '../../protocol/runtime/lifecycle.js';
import { checkLeaseFor } from '../../protocol/trust/lease.js';
import type { RemoteJobMonitor } from '../jobs/handover/remote-runs.js';
import { OffloadedJobConsole, readBorrowedJobConsole } from '../jobs/lending/console.js';
import { JobSlotLender } from '../jobs/lending/lender.js';
import { JobOffloader } from '../jobs/lending/offloader.js';
import type { JoinedNetworkRecord } from '../network/network-record.js';
import { JobLendingRpcEndpoint } from '../peers/lending-calls.js';
import type { NodePeerNetwork } from '../peers/network.js';
import { findFileProviders } from '../peers/providing.js';
import type { NodeCore } from './core.js';
import { createIdleMemberSurvey } from './member-idle-members.js';
import type { NodeFeatureServices } from './services.js';

export interface JobLendingServicesDeps {
  core: NodeCore;
  domain: NodeFeatureServices;
  record: JoinedNetworkRecord;
  network: NodePeerNetwork;
  elsewhere: Pick<RemoteJobMonitor, 'look'>;
  homeOf: (account: string) => Promise<string | undefined>;
  /** Returns the measured speed of the link to a peer, or else that of all links. */
  bytesPerSecond: (peer?: string) => number | undefined;
}

/**
 * Returns the lending services with their lifecycle names. The lender and the offloader each start when first enabled,
 * and reject work while disabled.
 */
export function createJobLendingServices(deps: JobLendingServicesDeps): [string, LifecycleService][] {
  const { options, live, runtime } = deps.core;
  const { jobs } = deps.domain;
  const side = jobs.jobSide;
  const { loans } = side.keeper.table;
  const { host } = deps.network;
  const { homeOf } = deps;
  const calls = new JobLendingRpcEndpoint({
    host,
    homeOf,
    readConsole: (peer, request) => readBorrowedJobConsole({ side, jobs, homeOf }, peer, request),
    clock: runtime.clock,
    log: runtime.logger,
  });
  // Set even while lending is off, because an account can arrive with a job in a lent slot.
  jobs.lentConsole = new OffloadedJobConsole({ side, ask: (...call) => calls.console(...call) });
  jobs.idleMembers = createIdleMemberSurvey(deps, calls);
  const parts = new ServiceLifecycleManager({ log: runtime.logger });
  let lender: JobSlotLender | undefined;
  let offloader: JobOffloader | undefined;
  const startEnabled = () => {
    if (lender === undefined && (options['jobs.offload'] || options['jobs.lend'] || loans.size > 0)) {
      const created = parts.add('lent slots', createLender(deps, calls));
      // This service needs no `stop`: the host stops handling calls when the network stops.
      parts.add('lending calls', { start: () => calls.serve(created) });
      lender = created;
      deps.domain.volunteers.lender = created;
      deps.domain.jobs.spareCores = () => created.spareCores();
    }
    if (offloader === undefined && options['jobs.offload']) {
      offloader = parts.add('job offloading', createOffloader(deps, calls));
    }
    return parts.start();
  };
  const start = () => {
    live.onChange(['jobs.offload', 'jobs.lend'], startEnabled);
    return startEnabled();
  };
  return [['lending', { start, stop: () => parts.stop() }]];
}

function createLender(
  { core, domain, network, record }: JobLendingServicesDeps,
  calls: JobLendingRpcEndpoint,
): JobSlotLender {
  const { options, live } = core;
  const { coordinator } = record;
  const slots = () => options['jobs.lendSlots'] ?? Math.max(1, Math.floor(options['jobs.slots'] / 2));
  return new JobSlotLender(
    {
      side: domain.jobs.jobSide,
      renew: (attempt, signal) => calls.renew(attempt, signal),
      renewForVolunteer: (attempt, signal) => calls.renewForVolunteer(attempt, signal),
      nameOf: (peer) => network.peers.nameOf(peer),
      volunteerCores: (kind) => domain.volunteers.assigner.countLendableCores(kind),
      volunteerRules: domain.volunteerRules,
      epochOf: (lease, account, node) => checkLeaseFor(lease, { account, node, coordinator }).epoch,
    },
    live.follow(() => ({
      slots: options['jobs.lend'] ? slots() : 0,
      cluster: {
        cores: options['jobs.lendClusterCores'],
        budgets: options['jobs.lendClusterBudgets'],
        waitMs: options['jobs.lendClusterWaitMinutes'] * 60_000,
      },
      mayHoldFrom: withOwnInstitution(options['replication.mayHoldFrom'], record.name),
    })),
  );
}

function createOffloader(deps: JobLendingServicesDeps, calls: JobLendingRpcEndpoint): JobOffloader {
  const { options, live } = deps.core;
  const { peers } = deps.network;
  return new JobOffloader(
    {
      side: deps.domain.jobs.jobSide,
      line: calls,
      whyNotPlaced: (account, peer) => deps.core.placement.whyNot(account, peer),
      peers: {
        list: () => peers.statuses().map((status) => ({ ...status, name: peers.nameOf(status.peerId) })),
        onChange: (listener) => peers.onChange(listener),
      },
      nodesWith: (needs, signal) => deps.core.neighbours.now.nodesWith(needs, signal),
      holdersOf: (blob, signal) => findFileProviders(deps.network.host, blob, signal),
      bytesPerSecond: deps.bytesPerSecond,
      volunteerRules: deps.domain.volunteerRules,
      onLent: () => deps.elsewhere.look(),
    },
    live.follow(() => ({
      maySendTo: withOwnInstitution(options['replication.maySendTo'], deps.record.name),
      isOff: !options['jobs.offload'],
    })),
  );
}

/**
 * Adds this node's institution to an allow list. Its nodes are always allowed, and are the only lenders for a
 * local-only account.
 */
function withOwnInstitution(institutions: readonly string[] | null, own: string): string[] | null {
  return institutions && [...institutions, own];
}
