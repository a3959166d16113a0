/** The checks of `galaxy-node doctor`. What concerns the network is asked of the running node. */

import { readFileSync, statSync } from 'node:fs';
import { isMixedContent } from '../../coordinator/members/redirects.js';
import { listTools } from '../../node/commands/tool-admin/tool-list.js';
import { openToolbox } from '../../node/commands/tool-admin/toolbox-offline.js';
import type { Diagnosis } from '../../node/network/network-facts.js';
import type { NodeOptions } from '../../node/options.js';
import { hasClient, requireClient } from '../../node/remote/assets/client-asset.js';
import type { NodeReport } from '../../node/status/node-status.js';
import { jobPath } from '../../node/toolbox/requirements/job-path.js';
import { ownClientFolders } from '../../node/web/client-keeper.js';
import { backupStatus } from '../../protocol/ops/backup/record.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import type { InForce } from '../../protocol/runtime/config/live-options.js';
import type { DataFolder } from '../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import {
  judgeCoordinator,
  judgeCredential,
  judgeFastLane,
  judgePeers,
  judgePrograms,
  judgePublicUrl,
  ok,
  unknown,
  type Verdict,
  warning,
} from './findings.js';
import { checkIsolation } from './isolation.js';
import {
  type Checks,
  checkCertificate,
  checkClock,
  checkDisk,
  checkFolder,
  checkKey,
  checkPorts,
  Patient,
  tryProgram,
} from './machine.js';
import { PUBLIC_CHECKLIST, type PublicFacts } from './public-checklist.js';

export async function nodeChecks(options: NodeOptions, folder: DataFolder): Promise<Checks> {
  const patient = new Patient(folder.path);
  const { isRunning } = patient;
  const report = await patient.ask<NodeReport>('status');
  const network = report?.network ?? undefined;
  const diagnosis = network && (await patient.ask<Diagnosis>('diagnosis'));
  const inForce = await optionsInForce(options, patient);
  const checklist = await publicChecks(inForce, folder, patient, network);
  const { listen, 'network.listen': peers, 'metrics.listen': metrics } = options;
  const shared = options['storage.sharedFolder'];
  const passwordFile = options['mail.passwordFile'];
  return {
    process: () => patient.failure,
    clock: () => checkClock(folder, diagnosis?.clockAheadMs ?? null),
    folder: () => checkFolder(folder, isRunning),
    disk: () => checkDisk(folder.path, options['storage.minFreeBytes']),
    'shared disk': () => (shared === null ? undefined : checkDisk(shared, options['storage.minFreeBytes'])),
    ports: () =>
      isRunning
        ? report && ok(`The node listens, and is at ${report.node.url}.`)
        : checkPorts({ listen, 'network.listen': peers, 'metrics.listen': metrics }),
    coordinator: () => {
      if (isRunning && report === undefined) return undefined;
      if (report === undefined) return unknown('Only a running node can try its network.', 'Start it, and ask again.');
      return network ? judgeCoordinator(network, diagnosis?.failure ?? null) : ok('This node stands alone.');
    },
    peers: () => network && judgePeers(report?.peers ?? []),
    'fast lane': () => diagnosis?.fastLane && judgeFastLane(diagnosis.fastLane),
    'public URL': () => network && judgeRedirects(network, inForce.publicUrl === null ? undefined : report?.node.url),
    certificate: () => report && checkCertificate(report.node.url),
    key: () => checkKey(folder),
    credential: () => diagnosis && judgeCredential(diagnosis.credential, systemClock.now()),
    'mail password': () => (passwordFile === null ? undefined : checkReadable(passwordFile)),
    sandbox: () =>
      options['tools.userTools'] === 'nobody' ? ok('Users add no tools, so none is needed.') : checkSandbox(),
    'job isolation': () => checkIsolation(options, report),
    programs: async () => {
      const { tools, problems } = listTools(await openToolbox(options, folder.path, silentLogger));
      return judgePrograms(tools, problems.length);
    },
    Mercurial: checkMercurial,
    'web client': () => checkClient(options['client.folder'], folder.path),
    ...checklist,
  };
}

/** A running node is judged by its options in force, which include its flags and environment. */
async function optionsInForce(configured: NodeOptions, patient: Patient): Promise<NodeOptions> {
  const inForce = Object.entries((await patient.ask<InForce>('options'))?.options ?? {});
  return { ...configured, ...Object.fromEntries(inForce.map(([name, { value }]) => [name, value])) };
}

function judgeRedirects(
  { reachable, url }: NonNullable<NodeReport['network']>,
  publicUrl: string | undefined,
): Verdict {
  if (reachable?.ok && isMixedContent(publicUrl ?? '', url)) {
    return warning(
      'It is plain http in an https network, so browsers cannot time this node directly.',
      'Serve it by https.',
    );
  }
  return judgePublicUrl(reachable, publicUrl !== undefined);
}

async function publicChecks(
  options: NodeOptions,
  folder: DataFolder,
  patient: Patient,
  network: PublicFacts['network'],
): Promise<Checks> {
  const facts: PublicFacts = {
    options,
    isRoot: statSync(folder.path).uid === 0,
    quotaBytes: (await patient.ask<{ quotaBytes: number | null }>('default-quota', { amount: null }))?.quotaBytes,
    lastBackupAt: backupStatus(folder.path).lastBackupAt,
    now: systemClock.now(),
    network,
  };
  return Object.fromEntries(Object.entries(PUBLIC_CHECKLIST).map(([name, judge]) => [name, () => judge(facts)]));
}

function checkReadable(file: string): Verdict {
  return readFileSync(file, 'utf8').trim() === ''
    ? warning(`${file} is empty.`, 'Write it there.')
    : ok(`It is in ${file}.`);
}

async function checkMercurial(): Promise<Verdict> {
  if ((await tryProgram(['hg', '--version'], jobPath())).hasWorked) return ok('hg works.');
  return warning(
    'hg is missing or does not work, so no tool can be installed from the main Tool Shed.',
    'Install it: apt install mercurial',
  );
}

/** Being installed is not enough: many systems forbid the namespaces that it needs. */
async function checkSandbox(): Promise<Verdict> {
  const trial = ['bwrap', '--ro-bind', '/', '/', '--proc', '/proc', '--unshare-all', '/bin/sh', '-c', ':'] as const;
  const { isThere, hasWorked, said } = await tryProgram(trial, jobPath());
  if (hasWorked) return ok('bubblewrap works.');
  const effect = "Users' own tools run only where they have a container.";
  if (!isThere) return warning(`bubblewrap is not installed. ${effect}`, 'Install it: apt install bubblewrap');
  return warning(
    `bubblewrap does not work (${said.split('\n')[0]}). ${effect}`,
    'Allow user namespaces: look at the sysctl user.max_user_namespaces, and at AppArmor.',
  );
}

async function checkClient(own: string | null, dataFolder: string): Promise<Verdict> {
  if (own !== null) await requireClient(own);
  for (const folder of own === null ? ownClientFolders(dataFolder) : [own]) {
    if (await hasClient(folder)) return ok(`It is in ${folder}.`);
  }
  return warning(
    "Galaxy's web client is not here yet, so only the API works.",
    'A running node fetches it from the npm registry. Without a way there, unpack it and set client.folder.',
  );
}
