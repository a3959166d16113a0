/** Builds the status reports that the API and the control socket share. Called by node.ts. */

import type { HealthAndMetricsService } from '../../protocol/ops/monitor/monitor.js';
import { findStandbyRuleViolation } from '../../protocol/placement/decisions.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { formatIsolationWarning } from '../jobs/isolation/requirement.js';
import { createCanStopCommand } from '../network/away/command.js';
import { getOwnNodeState } from '../network/own-state.js';
import { preferNewerCount } from '../status/deletion-status.js';
import { NodeStatusReporter } from '../status/node-status.js';
import { NodeAdminOverviewService } from '../status/overview.js';
import { UserDataLocationDescriber } from '../status/user-copies.js';
import type { NodeServices } from './network-services.js';

export function createStatusReports(
  { core, domain, replication, risk, secondHolder, drain }: NodeServices,
  monitor: HealthAndMetricsService,
  url: () => string,
) {
  const { options, key, blobs, membership, neighbours } = core;
  const { clock } = core.runtime;
  const { toolbox, jobs, volunteers } = domain;
  const identity = { name: membership.record?.name ?? options.name, peerId: key.peerId };
  const status = new NodeStatusReporter({
    clock,
    identity,
    version: packageVersion(),
    url,
    jobs,
    blobs,
    activity: domain.activity,
    deletion: { status: () => preferNewerCount(domain.deletion.status(), domain.reclaim?.survey.peek()) },
    scrub: domain.scrub,
    ldap: domain.ldap,
    volunteers,
    rebuilds: core.log.rebuilds,
    tasks: core.runtime.logger.tasks,
    replication: { status: () => replication.shownStatus(), durability: (...item) => replication.durability(...item) },
    risk,
    secondHolder,
    network: () => neighbours.now.facts(),
    getState: () => {
      const { exclusion, absence } = neighbours.now;
      return getOwnNodeState({ exclusion, drain: drain.state, isGoingAway: absence?.isGoing ?? false });
    },
    drain: () => drain.status(),
  });
  const userCopies = new UserDataLocationDescriber({
    clock: core.runtime.clock,
    identity,
    networkName: () => membership.record?.network,
    isHome: (account) => core.guests.current(account) !== undefined,
    isLocalOnly: (account) => core.placement.isLocalOnly(account),
    isPaused: () => neighbours.now.isPaused(),
    blobs,
    holders: neighbours.holders,
    replication,
    risk,
    secondHolder,
    status,
  });
  const localData = { onlyHere: () => replication.onlyHere(), jobs, uploads: domain.uploads };
  const canStop = createCanStopCommand(
    {
      ...localData,
      uploadOwners: {
        list: () => domain.uploads.listUnusedOwners(),
        nameOf: async (account) => (await core.accounts.record(account)).email,
      },
      absence: () => neighbours.now.absence,
      leaving: () => neighbours.now.leaving,
      drainState: () => drain.state,
      isRevoked: () => neighbours.now.exclusion === 'revoked',
    },
    () => risk.assess(),
    () => replication.shownStatus().localOnly,
  );
  const overview = new NodeAdminOverviewService({
    report: () => status.report({ admin: true }),
    jobs: jobs.watched.keeper,
    volunteers,
    facts: () => ({
      unready: monitor.readiness().reasons.map(({ code }) => code),
      roomBytes: blobs.room(),
      unloadedTools: toolbox.problems().length,
      areJobsLocked: jobs.isLocked,
      isolationProblem: jobs.isolationProblem,
      ldapProblems: domain.ldap.problems,
      mailProblem: domain.mail.problem,
      lagMs: replication.lagMs(),
      excludedSites: neighbours.now
        .facts()
        ?.coordinatorSites?.filter(
          (site) => findStandbyRuleViolation(core.placement.factsOf(core.placement.ownUsers), site) !== undefined,
        ),
    }),
    options,
  });
  const describe = (): NodeStatusDetails => ({
    url: url(),
    name: identity.name,
    peerId: key.peerId,
    addresses: neighbours.now.addresses(),
    network: membership.record?.network,
    toolProblems: toolbox.problems().length,
    isolationWarning:
      jobs.isolationProblem && `${formatIsolationWarning(jobs.isolationProblem)} ${jobs.isolationProblem.remedy}`,
    metricsUrl: monitor.metricsUrl,
  });
  return { identity, status, canStop, overview, userCopies, describe };
}

export interface NodeStatusDetails {
  url: string;
  name: string;
  peerId: string;
  addresses: string[];
  network: string | undefined;
  toolProblems: number;
  /** A warning for the operator, present when jobs run without isolation. */
  isolationWarning?: string | undefined;
  /** The URL of the metrics endpoint, if `metrics.listen` is set. */
  metricsUrl?: string | undefined;
}
