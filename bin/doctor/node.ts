/** The checks of `galaxy-node doctor`. Information about the network comes from the running node. */

import { readFileSync, statSync } from 'node:fs';
import { isMixedContent } from '../../coordinator/members/redirects.js';
import { listTools } from '../../node/commands/tool-admin/tool-list.js';
import { openToolbox } from '../../node/commands/tool-admin/toolbox-offline.js';
import type { UnprovedUsersReport } from '../../node/commands/unproved-users.js';
import type { ImportedServerState } from '../../node/import/state.js';
import type { PeerConnectionDiagnostics } from '../../node/network/network-snapshot.js';
import type { NodeOptions } from '../../node/options.js';
import { LDAP_PROBLEM_REMEDY } from '../../node/status/health.js';
import type { NodeStatusReport } from '../../node/status/node-status.js';
import { getJobSearchPath } from '../../node/toolbox/requirements/job-path.js';
import { readBackupStatus } from '../../protocol/ops/backup/record.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import type { EffectiveConfig } from '../../protocol/runtime/config/live-options.js';
import type { DataFolder } from '../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import { readMachineSize } from '../../protocol/runtime/machine-size.js';
import { assessAddresses } from './addresses.js';
import { checkBackupDamage, checkBackupEncryption, checkBackupTargets } from './backup.js';
import {
  assessCoordinatorConnection,
  assessCredentialExpiry,
  assessFastChannel,
  assessPeerConnections,
  assessPublicUrl,
  assessToolRequirements,
  assessTutorialTools,
  createDoctorOkResult,
  createDoctorUnknownResult,
  createDoctorWarning,
  type DoctorCheckResult,
} from './findings.js';
import { assessImports } from './imports.js';
import { checkJobIsolation, checkSandbox, type IsolationStatus } from './isolation.js';
import { assessJobSlots } from './job-slots.js';
import { checkLostFiles } from './lost-files.js';
import {
  checkCertificate,
  checkClock,
  checkDataFolderHealth,
  checkDisk,
  checkIdentityKey,
  checkPorts,
  type DoctorChecks,
  DoctorServerProbe,
  tryRunProgramOnSearchPath,
} from './machine.js';
import { checkOutgoingVariables } from './outgoing.js';
import { assessPooling, assessVolunteers } from './pooling.js';
import { assessProxyTrust } from './proxy.js';
import { PUBLIC_NODE_CHECKLIST, type PublicNodeChecklistInput } from './public-checklist.js';
import { checkRclone } from './rclone.js';
import { assessReuse } from './reuse.js';
import { checkStorageFolders } from './storage.js';
import { checkConda, checkProgramVersions } from './tool-programs.js';
import { checkVersions } from './versions.js';
import { checkWebClient } from './web-client.js';

const FREE_SPACE_HINT =
  'Delete purged files now with `galaxy-node storage reclaim`, free other space, or add a disk with `galaxy-node storage add`. As a stopgap, lower storage.minFreeBytes.';

export async function createNodeDoctorChecks(options: NodeOptions, folder: DataFolder): Promise<DoctorChecks> {
  const probe = new DoctorServerProbe(folder.path);
  const { isRunning } = probe;
  const report = await probe.ask<NodeStatusReport & IsolationStatus & { imports?: ImportedServerState[] }>('status');
  const network = report?.network ?? undefined;
  const diagnosis = network && (await probe.ask<PeerConnectionDiagnostics>('diagnosis'));
  const effective = await getEffectiveOptions(options, probe);
  const checklist = await publicChecks(effective, folder, probe, network);
  const { listen, 'network.listen': peers, 'metrics.listen': metrics } = options;
  const shared = options['storage.sharedFolder'];
  const passwordFile = options['mail.passwordFile'];
  let opening: ReturnType<typeof openToolbox> | undefined;
  const openTools = () => {
    opening ??= openToolbox(options, folder.path, silentLogger);
    return opening;
  };
  return {
    process: () => probe.failure,
    clock: () => checkClock(folder, diagnosis?.clockAheadMs ?? null),
    folder: () => checkDataFolderHealth(folder, isRunning),
    disk: () => checkDisk(folder.path, options['storage.minFreeBytes'], FREE_SPACE_HINT),
    'shared disk': () =>
      shared === null ? undefined : checkDisk(shared, options['storage.minFreeBytes'], FREE_SPACE_HINT),
    'storage folders': () => checkStorageFolders(folder, report?.storage),
    ports: () =>
      isRunning
        ? report && createDoctorOkResult(`The node is listening, and its address is ${report.node.url}.`)
        : checkPorts({ listen, 'network.listen': peers, 'metrics.listen': metrics }),
    coordinator: () => {
      if (isRunning && report === undefined) return undefined;
      if (report === undefined)
        return createDoctorUnknownResult(
          'The network can be checked only while the node is running.',
          'Start the node, and run this command again.',
        );
      return network
        ? assessCoordinatorConnection(network, diagnosis?.failure ?? null)
        : createDoctorOkResult('This node is standalone.');
    },
    peers: () => network && assessPeerConnections(report?.peers ?? []),
    'lost files': () => report && checkLostFiles(folder.path),
    import: () => assessImports(report?.imports ?? []),
    'fast lane': () => diagnosis?.fastLane && assessFastChannel(diagnosis.fastLane),
    'public URL': () =>
      network && assessRedirects(network, effective.publicUrl === null ? undefined : report?.node.url),
    'outgoing requests': () => checkOutgoingVariables(),
    'trusted proxy': () => assessProxyTrust(effective),
    certificate: () => report && checkCertificate(report.node.url),
    key: () => checkIdentityKey(folder),
    versions: () => (probe.failure === undefined ? checkVersions(folder) : undefined),
    'backup encryption': () => checkBackupEncryption(folder),
    'backup target': () => checkBackupTargets(folder),
    'backup damage': () => checkBackupDamage(folder.path),
    credential: () => diagnosis && assessCredentialExpiry(diagnosis.credential, systemClock.now()),
    LDAP: () => report?.ldapProblems && createDoctorWarning(report.ldapProblems.join(' '), LDAP_PROBLEM_REMEDY),
    async addresses() {
      const unproved = report && (await probe.ask<UnprovedUsersReport>('user-unproved'));
      return unproved?.isReachable ? assessAddresses(unproved.users) : undefined;
    },
    'mail password': () => (passwordFile === null ? undefined : checkReadable(passwordFile)),
    sandbox: () =>
      options['tools.userTools'] === 'nobody'
        ? createDoctorOkResult('User-defined tools are disabled, so no sandbox is needed.')
        : checkSandbox(),
    'job slots': () => assessJobSlots(effective, readMachineSize(), folder.info.defaults?.['jobs.slots']),
    'job isolation': () => checkJobIsolation(options, report),
    // A standalone node has no other nodes to pool with.
    pooling: () => (report?.network === null ? undefined : assessPooling(effective)),
    reuse: () => report && assessReuse(effective, [report.node.name, ...report.peers.map(({ name }) => name)]),
    volunteers: () => assessVolunteers(report?.volunteers?.connected ?? 0),
    programs: async () => {
      const { tools, problems } = listTools(await openTools());
      return assessToolRequirements(tools, problems.length);
    },
    'program versions': async () => checkProgramVersions(await openTools()),
    conda: async () => checkConda({ options, folder: folder.path }, await openTools()),
    tutorials: async () => {
      const { toolbox, resolver } = await openTools();
      return assessTutorialTools({ tool: toolbox.tool, lacks: (tool) => resolver.lacks(tool) });
    },
    Mercurial: checkMercurial,
    rclone: () => checkRclone(effective),
    'web client': () => checkWebClient({ source: effective['client.folder'], dataFolder: folder.path }, process.env),
    ...checklist,
  };
}

/**
 * Returns the running node's effective options, which include its flags and environment, or else the configured ones.
 */
async function getEffectiveOptions(configured: NodeOptions, probe: DoctorServerProbe): Promise<NodeOptions> {
  const effective = Object.entries((await probe.ask<EffectiveConfig>('options'))?.options ?? {});
  return { ...configured, ...Object.fromEntries(effective.map(([name, { value }]) => [name, value])) };
}

function assessRedirects(
  { reachable, url }: NonNullable<NodeStatusReport['network']>,
  publicUrl: string | undefined,
): DoctorCheckResult {
  if (reachable?.ok && isMixedContent(publicUrl ?? '', url)) {
    return createDoctorWarning(
      'The public URL uses plain HTTP in an HTTPS network, so browsers cannot measure their latency to this node directly.',
      'Serve this node over HTTPS.',
    );
  }
  return assessPublicUrl(reachable, publicUrl !== undefined);
}

async function publicChecks(
  options: NodeOptions,
  folder: DataFolder,
  probe: DoctorServerProbe,
  network: PublicNodeChecklistInput['network'],
): Promise<DoctorChecks> {
  const { readFileSourceConf } = await import('../../node/app/file-source-catalog.js');
  // An unusable file keeps the node from starting, and `config validate` gives the cause.
  const conf = await readFileSourceConf(options).catch(() => undefined);
  const open = conf?.sources.filter(({ isOpen, problem, userFields }) => isOpen && !problem && userFields.length === 0);
  const input: PublicNodeChecklistInput = {
    options,
    openConfSources: open?.map(({ identity }) => identity.id) ?? [],
    isRoot: statSync(folder.path).uid === 0,
    quotaBytes: (await probe.ask<{ quotaBytes: number | null }>('default-quota', { amount: null }))?.quotaBytes,
    backups: readBackupStatus(folder.path),
    now: systemClock.now(),
    network,
  };
  return Object.fromEntries(Object.entries(PUBLIC_NODE_CHECKLIST).map(([name, judge]) => [name, () => judge(input)]));
}

function checkReadable(file: string): DoctorCheckResult {
  return readFileSync(file, 'utf8').trim() === ''
    ? createDoctorWarning(`${file} is empty.`, 'Write the mail password to that file.')
    : createDoctorOkResult(`The mail password is in ${file}.`);
}

async function checkMercurial(): Promise<DoctorCheckResult> {
  if ((await tryRunProgramOnSearchPath(['hg', '--version'], getJobSearchPath())).hasWorked)
    return createDoctorOkResult('hg works.');
  return createDoctorWarning(
    'hg is missing or does not work, so no tool can be installed from the main Tool Shed.',
    'Install it: apt install mercurial',
  );
}
