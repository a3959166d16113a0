/** The files that make a program a service of systemd, and where they go: the same for `service install` and the Debian package. Pure. */
import type { FolderKind } from '../../protocol/runtime/data-folder.js';
import type { Shell } from '../cli/help/completion.js';
import { serviceErrors } from './errors.js';

export interface Service {
  kind: FolderKind;
  user: string;
  folder: string;
  /** What runs the program, before its own arguments. */
  command: readonly string[];
  /** Where npm is, when that is not on the PATH of services. */
  programsFolder?: string | undefined;
}

export interface ServiceFile {
  path: string;
  text: string;
  mode: number;
}

/** A package puts its files below /usr; what an administrator adds is in /etc and /usr/local. */
export type Origin = 'package' | 'administrator';

export const UNIT_MARK =
  '# Part of Distributed Galaxy, and replaced with it. Keep your own changes apart: systemctl edit';
/** An older systemd warns of DelegateSubgroup, and has no use for Delegate without it. */
export const JOB_GROUPS_FROM_SYSTEMD = 254;
export const JOB_GROUPS = '# A control group for each job.\n[Service]\nDelegate=yes\nDelegateSubgroup=node\n';
export const SERVICE_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

export function programOf(kind: FolderKind): string {
  return `galaxy-${kind}`;
}

/** Each program has a user of its own: the jobs of a node must not read the coordinator's key. */
export function usualService(kind: FolderKind): Pick<Service, 'kind' | 'user' | 'folder'> {
  return { kind, user: programOf(kind), folder: `/var/lib/${programOf(kind)}` };
}

export function placesOf(kind: FolderKind, origin: Origin) {
  const program = programOf(kind);
  const isPackage = origin === 'package';
  const system = isPackage ? '/usr/lib' : '/etc';
  const share = isPackage ? '/usr/share' : '/usr/local/share';
  const completion: Record<Shell, string> = {
    bash: `${share}/bash-completion/completions/${program}`,
    zsh: `${share}/zsh/${isPackage ? 'vendor-completions' : 'site-functions'}/_${program}`,
    fish: `${share}/fish/vendor_completions.d/${program}.fish`,
  };
  return {
    unit: `${system}/systemd/system/${program}.service`,
    jobGroups: `${system}/systemd/system/${program}.service.d/job-groups.conf`,
    user: `${system}/sysusers.d/${program}.conf`,
    environment: `/etc/distributed-galaxy/${program}.env`,
    manual: `${share}/man/man1/${program}.1`,
    completion,
  };
}

/** Errors: `service/bad-path`. */
export function unitText({ kind, user, folder, command, programsFolder }: Service): string {
  const program = programOf(kind);
  const path = programsFolder === undefined ? [] : [`Environment=${word(`PATH=${programsFolder}:${SERVICE_PATH}`)}`];
  return `${UNIT_MARK} ${program}
[Unit]
Description=Galaxy ${kind}
After=network-online.target time-sync.target
Wants=network-online.target
RequiresMountsFor=${word(folder)}
# What no restart mends (a wrong option, a restored data folder) ends as "failed".
StartLimitIntervalSec=600
StartLimitBurst=10

[Service]
${[`User=${user}`, ...path].join('\n')}
EnvironmentFile=-${placesOf(kind, 'administrator').environment}
ExecStart=${[...command, 'start', '--data', folder].map(word).join(' ')}
ExecReload=/bin/sh -c "kill -HUP $MAINPID"
# After a crash it starts again; after a command that ends it with code 0 it stays off.
Restart=on-failure
RestartSec=5
LimitNOFILE=65536
NoNewPrivileges=yes
ProtectSystem=strict
ReadWritePaths=${word(folder)} /tmp
${OWN_LINES[kind]}

[Install]
WantedBy=multi-user.target
`;
}

const OWN_LINES: Record<FolderKind, string> = {
  node: `# SIGTERM means "for a while": people at work go on at other nodes, and the node ends by itself within two minutes.
KillSignal=SIGTERM
TimeoutStopSec=150
# Jobs run on while the node is restarted or upgraded.
KillMode=process
# A tool that runs out of memory must not take the node with it.
OOMPolicy=continue
# bubblewrap isolates jobs. RestrictNamespaces, SystemCallFilter and the settings that cover parts of /proc can prevent that.`,
  coordinator: `TimeoutStopSec=60
# It may listen on ports 80 and 443.
AmbientCapabilities=CAP_NET_BIND_SERVICE`,
};

/** For systemd-sysusers. The user has no home: all that she keeps is in the data folder. Errors: `service/bad-user`. */
export function userText({ kind, user }: Pick<Service, 'kind' | 'user'>): string {
  if (!/^[a-z_][\w-]{0,30}$/i.test(user) || user === 'root') throw serviceErrors('bad-user', { user });
  return `u ${user} - "Galaxy ${kind}" /nonexistent\n`;
}

export function environmentText(kind: FolderKind): string {
  const program = programOf(kind);
  return `# The environment of the service ${program}, as NAME=value. Only root reads this file, so secrets may stand here.
# The options are in ${program}.yml in the data folder; \`man ${program}\` names the variable that overrides each.
# Run \`systemctl restart ${program}\` after a change.
#HTTPS_PROXY=http://proxy.example.org:3128
#NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt
`;
}

function word(text: string): string {
  if (/["'\\%$\p{Cc}]/u.test(text)) throw serviceErrors('bad-path', { path: text });
  return /\s/.test(text) ? `"${text}"` : text;
}

/** What a unit and its drop-ins say, in that order, of user and data. Undefined when they name no data folder. */
export function readUnit(texts: readonly string[]): { user?: string; folder: string; config?: string } | undefined {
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
    // Only systemd knows what its specifiers and variables stand for.
    return path?.startsWith('/') && !/[%$]/.test(path) ? path : undefined;
  };
  const [user, folder, config] = [last('User'), pathAfter('--data'), pathAfter('--config')];
  return folder === undefined ? undefined : { folder, ...(user && { user }), ...(config && { config }) };
}
