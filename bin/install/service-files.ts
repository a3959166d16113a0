/** The contents and paths of the systemd service files, shared by `service install` and the Debian package. No I/O. */
import type { DataFolderKind } from '../../protocol/runtime/data-folder.js';
import type { CompletionShell } from '../cli/help/completion.js';
import { systemServiceInstallErrors } from './errors.js';

export interface SystemdService {
  kind: DataFolderKind;
  user: string;
  folder: string;
  /** The command that runs the program, without the program's own arguments. */
  command: readonly string[];
  /** The folder that contains npm, if it is not on systemd's default PATH. */
  programsFolder?: string | undefined;
  /** A node's added storage folders. The service starts without them, and reports those that are missing. */
  storageFolders?: readonly string[];
}

export interface SystemdServiceFile {
  path: string;
  text: string;
  mode: number;
}

/** The origin of service files: the Debian package (under /usr) or an administrator (under /etc and /usr/local). */
export type SystemdFileInstalledBy = 'package' | 'administrator';

export const GENERATED_SYSTEMD_UNIT_MARKER =
  '# Part of Distributed Galaxy, and replaced with it. Keep your own changes apart: systemctl edit';
/** First systemd version that gets the drop-in for job cgroups. */
export const JOB_CGROUPS_SYSTEMD_VERSION_MIN = 254;
const NODE_SLICE = 'system-galaxy_node.slice';
/**
 * Gives the node a cgroup for jobs beside its unit's. With `Delegate=`, running jobs would keep controllers enabled in
 * the unit's own group, where newer systemd then cannot start the node. Moving a process between two groups needs write
 * access to `cgroup.procs` of their common parent.
 */
export const JOB_CGROUPS_DROP_IN = `# A control group for each job, outside the unit, so that the node can restart while jobs run.
[Service]
Slice=${NODE_SLICE}
# These settings make systemd enable the three controllers in the slice.
# The CPU weight also favours the node over its jobs, whose group has the default of 100.
CPUWeight=500
MemoryAccounting=yes
TasksAccounting=yes
ExecStartPre=-+/bin/sh -ec 'cd /sys/fs/cgroup/system.slice/${NODE_SLICE}; mkdir -p galaxy-jobs; chown "$$USER" cgroup.procs galaxy-jobs galaxy-jobs/cgroup.subtree_control'
`;
export const NO_HOME_FOLDER = '/nonexistent';
export const SYSTEMD_DEFAULT_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

export function getProgramName(kind: DataFolderKind): string {
  return `galaxy-${kind}`;
}

/**
 * Returns a service's default user and data folder. The programs have separate users, so that jobs cannot read the
 * coordinator's key.
 */
export function getServiceDefaults(kind: DataFolderKind): Pick<SystemdService, 'kind' | 'user' | 'folder'> {
  return { kind, user: getProgramName(kind), folder: `/var/lib/${getProgramName(kind)}` };
}

export function getServiceFilePaths(kind: DataFolderKind, origin: SystemdFileInstalledBy) {
  const program = getProgramName(kind);
  const isPackage = origin === 'package';
  const system = isPackage ? '/usr/lib' : '/etc';
  const share = isPackage ? '/usr/share' : '/usr/local/share';
  const completion: Record<CompletionShell, string> = {
    bash: `${share}/bash-completion/completions/${program}`,
    zsh: `${share}/zsh/${isPackage ? 'vendor-completions' : 'site-functions'}/_${program}`,
    fish: `${share}/fish/vendor_completions.d/${program}.fish`,
  };
  return {
    unit: `${system}/systemd/system/${program}.service`,
    jobGroups: `${system}/systemd/system/${program}.service.d/job-groups.conf`,
    containers: `${system}/systemd/system/${program}.service.d/containers.conf`,
    user: `${system}/sysusers.d/${program}.conf`,
    environment: `/etc/distributed-galaxy/${program}.env`,
    manual: `${share}/man/man1/${program}.1`,
    completion,
  };
}

/**
 * Renders the systemd unit.
 * @throws `service/bad-path`
 */
export function renderSystemdUnit({
  kind,
  user,
  folder,
  command,
  programsFolder,
  storageFolders = [],
}: SystemdService): string {
  const program = getProgramName(kind);
  const path =
    programsFolder === undefined
      ? []
      : [`Environment=${quoteUnitWord(`PATH=${programsFolder}:${SYSTEMD_DEFAULT_PATH}`)}`];
  return `${GENERATED_SYSTEMD_UNIT_MARKER} ${program}
[Unit]
Description=Galaxy ${kind}
After=network-online.target time-sync.target
Wants=network-online.target
RequiresMountsFor=${quoteUnitWord(folder)}
# Give up on errors that a restart cannot fix, such as an invalid option or a restored data folder.
StartLimitIntervalSec=600
StartLimitBurst=10

[Service]
${[`User=${user}`, ...path].join('\n')}
EnvironmentFile=-${getServiceFilePaths(kind, 'administrator').environment}
ExecStart=${[...command, 'start', '--data', folder].map(quoteUnitWord).join(' ')}
${SERVER_RUN_LINES}
NoNewPrivileges=yes
ProtectSystem=strict
ReadWritePaths=${[folder, '/tmp', ...storageFolders.map((one) => `-${one}`)].map(quoteUnitWord).join(' ')}
${SERVER_STOP_LINES[kind]}
${SYSTEM_UNIT_LINES[kind]}

[Install]
WantedBy=multi-user.target
`;
}

/** Lines of both the system's and a user's unit. */
export const SERVER_RUN_LINES = `ExecReload=/bin/sh -c "kill -HUP $MAINPID"
# Restart after a crash, but not after a command stopped the program with exit code 0.
Restart=on-failure
RestartSec=5
LimitNOFILE=65536`;

export const SERVER_STOP_LINES: Record<DataFolderKind, string> = {
  node: `# SIGTERM is a temporary stop: active users move to other nodes, and the node exits within two minutes.
KillSignal=SIGTERM
TimeoutStopSec=150
# Jobs keep running while the node is restarted or upgraded.
KillMode=process
# A tool that runs out of memory must not take the node with it.
OOMPolicy=continue`,
  coordinator: 'TimeoutStopSec=60',
};

const SYSTEM_UNIT_LINES: Record<DataFolderKind, string> = {
  node: '# bubblewrap isolates jobs. RestrictNamespaces, SystemCallFilter and the settings that cover parts of /proc can prevent that.',
  coordinator: `# Allow listening on ports 80 and 443.
AmbientCapabilities=CAP_NET_BIND_SERVICE`,
};

/**
 * Renders the drop-in that lets the node's user run rootless containers.
 * @throws `service/bad-path`
 */
export function renderContainersDropIn({ uid, home }: { uid: number; home: string }): string {
  return `# Rootless containers. Podman gets their control groups from the user's own service manager.
[Unit]
Wants=user@${uid}.service
After=user@${uid}.service

[Service]
# newuidmap, fusermount and some builds of Apptainer are set-uid programs.
NoNewPrivileges=no
Environment=XDG_RUNTIME_DIR=/run/user/${uid}
ReadWritePaths=${quoteUnitWord(`-${home}`)} -/run/user/${uid} /var/tmp
`;
}

/**
 * Renders the systemd-sysusers entry. The user has no home folder, because all state is in the data folder.
 * @throws `service/bad-user`
 */
export function renderSysusersEntry({ kind, user }: Pick<SystemdService, 'kind' | 'user'>): string {
  if (!/^[a-z_][\w-]{0,30}$/i.test(user) || user === 'root') throw systemServiceInstallErrors('bad-user', { user });
  return `u ${user} - "Galaxy ${kind}" ${NO_HOME_FOLDER}\n`;
}

export function renderSystemdEnvironmentFile(kind: DataFolderKind): string {
  const program = getProgramName(kind);
  return `# The environment of the service ${program}, as NAME=value. Only root can read this file, so it may hold secrets.
# The options are in ${program}.yml in the data folder; \`man ${program}\` names the variable that overrides each.
# Run \`systemctl restart ${program}\` after a change.
#HTTPS_PROXY=http://proxy.example.org:3128
#HTTP_PROXY=http://proxy.example.org:3128
#NO_PROXY=example.org
#NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt
`;
}

/** @throws `service/bad-path` */
export function quoteUnitWord(text: string): string {
  if (/["'\\%$\p{Cc}]/u.test(text)) throw systemServiceInstallErrors('bad-path', { path: text });
  return /\s/.test(text) ? `"${text}"` : text;
}

/**
 * Parses the user, data folder and configuration file from a unit followed by its drop-ins. Returns undefined if no
 * data folder is set.
 */
export function parseSystemdUnit(
  texts: readonly string[],
): { user?: string; folder: string; config?: string } | undefined {
  const lines = texts
    .join('\n')
    .replace(/^\s*[#;].*$/gm, '')
    .replace(/\\\n/g, ' ');
  const last = (key: string) =>
    [...lines.matchAll(new RegExp(`^[ \\t]*${key}[ \\t]*=(.*)$`, 'gm'))].at(-1)?.[1]?.trim();
  const words = (last('ExecStart')?.match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? []).map((one) => one.replace(/["']/g, ''));
  const pathAfter = (flag: string) => {
    const joined = words.find((one) => one.startsWith(`${flag}=`))?.slice(flag.length + 1);
    const path = joined ?? (words.includes(flag) ? words[words.indexOf(flag) + 1] : undefined);
    // Ignore paths with specifiers or variables, which only systemd can expand.
    return path?.startsWith('/') && !/[%$]/.test(path) ? path : undefined;
  };
  const [user, folder, config] = [last('User'), pathAfter('--data'), pathAfter('--config')];
  return folder === undefined ? undefined : { folder, ...(user && { user }), ...(config && { config }) };
}
