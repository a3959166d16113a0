/** The checks of `galaxy-coordinator doctor`. Information about the nodes comes from the running coordinator. */

import type { Coordinator, CoordinatorStatus } from '../../coordinator/coordinator.js';
import { describeCondition, type NetworkCondition } from '../../coordinator/members/conditions.js';
import type { GeoDatabaseStatus } from '../../coordinator/members/default-geo.js';
import { findNodesUnusableByBrowsers } from '../../coordinator/members/redirects.js';
import type { CoordinatorOptions } from '../../coordinator/options.js';
import { describeCompleteness } from '../../coordinator/repository/completeness.js';
import type { StandbyStatus } from '../../coordinator/standby/status.js';
import { formatStandbyStatus, getStandbyWarnings } from '../../coordinator/standby/status.js';
import type { DataFolder } from '../../protocol/runtime/data-folder.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { checkBackupDamage, checkBackupEncryption, checkBackupTargets } from './backup.js';
import {
  createDoctorFailure,
  createDoctorOkResult,
  createDoctorUnknownResult,
  createDoctorWarning,
  type DoctorCheckResult,
} from './findings.js';
import {
  checkCertificate,
  checkClock,
  checkDataFolderHealth,
  checkDisk,
  checkIdentityKey,
  checkPorts,
  type DoctorChecks,
  DoctorServerProbe,
} from './machine.js';
import { checkOutgoingVariables } from './outgoing.js';
import { assessProxyTrust } from './proxy.js';
import { checkVersions } from './versions.js';

type PeerListing = ReturnType<Coordinator['peers']>;

const CONDITIONS_SHOWN_MAX = 5;

export async function createCoordinatorDoctorChecks(
  options: CoordinatorOptions,
  folder: DataFolder,
): Promise<DoctorChecks> {
  const probe = new DoctorServerProbe(folder.path);
  const { isRunning } = probe;
  const status = await probe.ask<CoordinatorStatus>('status');
  const listing = status?.standby?.role === 'standby' ? undefined : await probe.ask<PeerListing>('peers');
  const members = listing?.peers.filter(({ presence, state }) => presence !== 'left' && state !== 'revoked');
  const problem = status?.repository.problem ?? status?.repository.ownerProblem;
  const remedy = status?.repository.problem
    ? 'Free up space for the repository, or fix its bucket.'
    : 'A rehearsal needs no change. After a takeover, restart the coordinator.';
  const listens = {
    listen: options.listen,
    'lobby.listen': options['lobby.listen'],
    'network.listen': options['network.listen'],
    'metrics.listen': options['metrics.listen'],
    'dashboard.listen': options['dashboard.enabled'] ? options['dashboard.listen'] : null,
  };
  const assessOwnConditions = (code: NetworkCondition['code']) =>
    status && assessConditions(status.conditions?.filter((one) => one.code === code) ?? [], status.now);
  return {
    process: () => probe.failure,
    clock: () => checkClock(folder, null),
    folder: () => checkDataFolderHealth(folder, isRunning),
    disk: () => checkDisk(folder.path, options['repository.minFreeBytes']),
    ports: () =>
      isRunning
        ? status && createDoctorOkResult(`The coordinator is listening, and its address is ${status.networkUrl}.`)
        : checkPorts(listens),
    'outgoing requests': () => checkOutgoingVariables(),
    'trusted proxy': () => assessProxyTrust(options),
    certificate: () => status && checkCertificate(status.networkUrl),
    key: () => checkIdentityKey(folder),
    versions: () => (probe.failure === undefined ? checkVersions(folder) : undefined),
    backup: () => assessOwnConditions('no-backup'),
    'background tasks': () => assessOwnConditions('task-failing'),
    'backup encryption': () => checkBackupEncryption(folder),
    'backup target': () => checkBackupTargets(folder),
    'backup damage': () => checkBackupDamage(folder.path),
    repository: () => status && (problem ? createDoctorFailure(problem, remedy) : assessCompleteness(status)),
    nodes: () =>
      isRunning
        ? listing && members && assessNodes(members, listing)
        : createDoctorUnknownResult(
            'The nodes can be checked only while the coordinator is running.',
            'Start the coordinator, and run this command again.',
          ),
    standby: () => (status?.standby ? assessStandby(status.standby) : undefined),
    'public URLs': () => members && status && assessUrls(members, status.networkUrl),
    geolocation: () => status?.geo && assessGeolocation(status.geo),
  };
}

function assessStandby(status: StandbyStatus): DoctorCheckResult {
  const warnings = getStandbyWarnings(status);
  if (warnings.length === 0) return createDoctorOkResult(formatStandbyStatus(status));
  return createDoctorWarning(
    warnings.map(({ problem }) => problem).join(' '),
    warnings.map(({ remedy }) => remedy).join(' '),
  );
}

/** Reports the worst conditions. None of them makes the check fail, because the coordinator itself works. */
function assessConditions(conditions: readonly NetworkCondition[], now: number): DoctorCheckResult | undefined {
  if (conditions.length === 0) return undefined;
  const shown = conditions.slice(0, CONDITIONS_SHOWN_MAX);
  const more = conditions.length - shown.length;
  const describe = (condition: NetworkCondition) =>
    (condition.severity === 'critical' ? 'Critical: ' : '') + describeCondition(condition, now);
  return createDoctorWarning(
    shown.map(describe).join(' ') + (more > 0 ? ` \`galaxy-coordinator status\` lists ${more} more.` : ''),
    [...new Set(shown.map(({ remedy }) => remedy))].join(' '),
  );
}

function assessNodes(members: PeerListing['peers'], { conditions, now }: PeerListing): DoctorCheckResult {
  // The public URLs have a check of their own.
  const ofNodes = conditions.filter(
    ({ node, code }) => node !== null && code !== 'node-away' && !code.startsWith('url-'),
  );
  return (
    assessConditions(ofNodes, now) ??
    createDoctorOkResult(`No node is unexpectedly down (${pluralise(members.length, 'node')} checked).`)
  );
}

function assessUrls(members: PeerListing['peers'], networkUrl: string): DoctorCheckResult {
  const problems = findNodesUnusableByBrowsers(members, networkUrl);
  if (problems.length === 0) return createDoctorOkResult('Every reachable node can receive redirects.');
  const bad = members.filter(
    ({ presence, publicUrl, urlVerified }) => presence === 'alive' && publicUrl && !urlVerified,
  );
  return createDoctorWarning(
    (bad.length > 0 ? `${pluralise(bad.length, 'public URL')} failed verification. ` : '') +
      problems.map(({ problem }) => problem).join(' '),
    [...new Set(problems.map(({ remedy }) => remedy))].join(' '),
  );
}

function assessGeolocation({ state, problem }: GeoDatabaseStatus): DoctorCheckResult {
  const effect = 'API clients are sent to the least loaded node, unless the locations option covers their address.';
  if (problem !== undefined) return createDoctorWarning(`The location database is not available. ${effect}`, problem);
  if (state === 'ready') return createDoctorOkResult('IP Geolocation by DB-IP (https://db-ip.com).');
  if (state === 'own') return createDoctorOkResult('The location database from geo.database is in use.');
  if (state === 'off')
    return createDoctorWarning(`No location database is used. ${effect}`, 'Set geo.useDefault or geo.database.');
  if (state === 'fetching')
    return createDoctorUnknownResult('The location database is being fetched.', 'Run this command again in a minute.');
  return createDoctorOkResult(
    'The location database is not installed yet. It is downloaded when the first public address has to be located.',
  );
}

function assessCompleteness({ completeness }: Pick<CoordinatorStatus, 'completeness'>) {
  if (!completeness?.lacksSpace && !completeness?.unavailableFiles)
    return createDoctorOkResult('The repository accepts data.');
  return createDoctorWarning(
    `Missing from the repository: ${describeCompleteness(completeness)}.`,
    'Its backups lack these files too. Back up again once `galaxy-coordinator status` says that nothing is missing.',
  );
}
