/**
 * The `doctor` checklist for public nodes (docs/operate/public-checklist.md). Findings are only warnings, because a
 * private node may have good reasons to differ.
 */

import { getRegistration } from '../../node/accounts/admission/policy.js';
import type { NodeOptions } from '../../node/options.js';
import type { BackupStatus } from '../../protocol/ops/backup/record.js';
import { isLoopbackHost } from '../../protocol/runtime/addresses.js';
import { splitHostPort } from '../../protocol/runtime/p2p/listen.js';
import { formatGalaxySize, formatUtcDateTime } from '../../protocol/runtime/text/amounts.js';
import {
  createDoctorOkResult,
  createDoctorUnknownResult,
  createDoctorWarning,
  type DoctorCheckResult,
} from './findings.js';

export interface PublicNodeChecklistInput {
  /** The ids of the unrestricted sources in `uploads.fileSourcesConf` that are the same for all users. */
  openConfSources?: readonly string[];
  options: NodeOptions;
  /** Whether root owns the data folder. The node runs as the folder's owner. */
  isRoot: boolean;
  /** The default quota in bytes. Null if there is none, undefined if the node is stopped. */
  quotaBytes: number | null | undefined;
  backups: Pick<BackupStatus, 'lastBackupAt' | 'lastSeparateBackupAt'>;
  now: number;
  /** The network that the node belongs to, or undefined if the node is standalone or stopped. */
  network: { url: string } | undefined;
}

const BACKUP_AGE_MAX_MS = 7 * 86_400_000;

export const PUBLIC_NODE_CHECKLIST: Record<string, (input: PublicNodeChecklistInput) => DoctorCheckResult> = {
  HTTPS({ options: { publicUrl, listen, trustedProxies }, network }) {
    const url = publicUrl ?? network?.url;
    if (!url?.startsWith('https:')) {
      return createDoctorWarning(
        'Users have no HTTPS address.',
        'Before you go public, run `galaxy-node service install --domain NAME`, or add a reverse proxy and set publicUrl.',
      );
    }
    if (!isLoopbackHost(splitHostPort(listen).host)) {
      return createDoctorWarning(
        `${listen} also serves plain HTTP.`,
        'Listen on 127.0.0.1, or admit only the proxy in your firewall.',
      );
    }
    if (publicUrl !== null && trustedProxies.length === 0) {
      return createDoctorWarning(
        'All users behind the proxy share one limit on sign-ins and anonymous requests.',
        'Add the proxy to trustedProxies.',
      );
    }
    return createDoctorOkResult(`Users connect to ${url}.`);
  },
  'system user': ({ isRoot }) =>
    isRoot
      ? createDoctorWarning("The node runs as root, so jobs can read root's files.", 'Give the node a user of its own.')
      : createDoctorOkResult('The node does not run as root.'),
  privacy({ options }) {
    if (options['sharing.readById']) {
      return createDoctorWarning(
        "sharing.readById is on, so users here can read your users' unshared datasets and jobs by guessing ids.",
        'Share the histories that your scripts need, and turn the option off.',
      );
    }
    return createDoctorOkResult('Data is private unless shared. sharing.readById is off.');
  },
  'sign-up'({ options }) {
    if (options.requireLogin === false) {
      return createDoctorWarning(
        'Anonymous users can run jobs.',
        'Set requireLogin to null, and publicUrl. With true, published links need a sign-in too.',
      );
    }
    const registration = getRegistration(options, true);
    if (registration === 'closed') {
      const others = options['accounts.authConf'] || options['accounts.proxySignIn'] ? ' and your own login' : '';
      return createDoctorOkResult(`Only administrators${others} create accounts.`);
    }
    if (options['accounts.providerOnly']) return createDoctorOkResult('Users sign up through your provider.');
    if (registration === 'invited')
      return createDoctorOkResult('Only invited people, and those of your own sign-in, can register.');
    if (options['mail.server'] === null || !options['accounts.verifyEmail']) {
      return createDoctorWarning(
        'Anybody can register, and addresses are not verified.',
        'Set mail.server with accounts.verifyEmail, or accounts.providerOnly, or turn allowRegistration off.',
      );
    }
    const domains = options['accounts.emailDomains']?.join(', ') ?? 'any domain';
    return createDoctorOkResult(`Users can register with a verified address in ${domains}.`);
  },
  terms: ({ options }) =>
    options['accounts.termsUrl'] === null
      ? createDoctorWarning('There are no terms of use.', 'Before you go public, set accounts.termsUrl.')
      : createDoctorOkResult('Users must accept the terms of use.'),
  quota({ quotaBytes }) {
    if (quotaBytes === undefined)
      return createDoctorUnknownResult(
        'Only a running node reports its quota.',
        'Start the node, and run this command again.',
      );
    return quotaBytes === null
      ? createDoctorWarning(
          'There is no default quota, so one user can fill the disk.',
          'Set a default quota: galaxy-node user default-quota 50GB',
        )
      : createDoctorOkResult(`The default quota is ${formatGalaxySize(quotaBytes)}.`);
  },
  'run time': ({ options }) =>
    options['jobs.walltimeMinutes'] === null
      ? createDoctorWarning('A job without a routing rule can run for ever.', 'Set jobs.walltimeMinutes.')
      : createDoctorOkResult(`Jobs are limited to ${options['jobs.walltimeMinutes']} minutes by default.`),
  'file sources'({ options, openConfSources = [] }) {
    const open = options['uploads.fileSources'].filter(({ groups }) => groups === undefined).map(({ id }) => id);
    open.push(...openConfSources);
    return open.length > 0
      ? createDoctorWarning(
          `Every user can read ${open.join(', ')}.`,
          'Add `groups`, or `requires_groups` in file_sources_conf.yml, to each source whose files are not public.',
        )
      : createDoctorOkResult('No file source is open to all users.');
  },
  exposure({ options }) {
    const risks = [
      options.masterApiKey !== null && 'masterApiKey grants all rights.',
      options['tools.userTools'] === 'everyone' && 'tools.userTools lets every user run their own programs.',
      options['interactive.enabled'] && "interactive.enabled lets a tool's pages act as their user.",
      options['uploads.privateHosts'].length > 0 && 'uploads.privateHosts lets users fetch from internal hosts.',
    ].filter(Boolean);
    return risks.length > 0
      ? createDoctorWarning(risks.join(' '), 'On a public node, keep only the settings that you need.')
      : createDoctorOkResult('No option that assumes trusted users is enabled.');
  },
  backup({ backups: { lastBackupAt, lastSeparateBackupAt: at }, now }) {
    const remedy = 'Run `galaxy-node backup FOLDER` regularly, with a folder on another disk.';
    if (lastBackupAt === null) return createDoctorWarning('This node has never been backed up.', remedy);
    if (at === null) return createDoctorWarning('The backups are on the same disk as the data.', remedy);
    const found = `The last backup on another disk is from ${formatUtcDateTime(at)}.`;
    return now - at > BACKUP_AGE_MAX_MS ? createDoctorWarning(found, remedy) : createDoctorOkResult(found);
  },
};
