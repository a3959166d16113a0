/** Errors from installing a service, and from running commands as root on a service's data folder. */
import { defineErrors } from '../../protocol/runtime/errors.js';

export const systemServiceInstallErrors = defineErrors('service', {
  'not-root': {
    kind: 'forbidden',
    say: 'Only root can add or remove a system service.',
    mend: 'Run the command with sudo, or preview its changes with --print. For a service of your own user, add --user without a name.',
  },
  'bad-path': {
    kind: 'bad-request',
    say: 'The path {path} cannot be used in a systemd unit: it contains a quote, a backslash, %, $ or a control character.',
    mend: 'Choose a path without these characters.',
  },
  'bad-user': {
    kind: 'bad-request',
    say: '"{user}" cannot be the user of a service.',
    mend: 'Give --user a name of at most 31 letters, digits, hyphens and underscores that is not root.',
  },
  'foreign-unit': {
    kind: 'conflict',
    say: '{file} was not written by `{program} service install`; nothing was changed.',
    mend: 'Move that file elsewhere if you want this command to manage the service.',
  },
  'not-installed': {
    kind: 'not-found',
    say: 'There is no unit {file}.',
    mend: 'A service that came with the Debian package is removed with that package, and your own with --user.',
  },
  'no-service-user': {
    kind: 'not-found',
    say: 'This machine has no galaxy-node service with a user of its own.',
    mend: 'Run `galaxy-node service install` first.',
  },
  'root-volunteer': {
    kind: 'forbidden',
    say: "A volunteer's service must not run as root; nothing was changed.",
    mend: 'Run the command as an ordinary user, without sudo.',
  },
  'no-user-manager': {
    kind: 'unavailable',
    say: "This user's systemd cannot be reached ({reason}); nothing was changed.",
    mend: 'Log in as this user directly, not with su or sudo. Without systemd, run `{startCommand}`. docs/start/without-root.md has both cases.',
  },
  'root-user-service': {
    kind: 'forbidden',
    say: "--user without a name means the caller's own service, which must not run as root; nothing was changed.",
    mend: 'Run the command as an ordinary user, without sudo, or omit --user for a system service.',
  },
  'system-flag': {
    kind: 'bad-request',
    say: '{flag} works only for a system service; nothing was changed.',
    mend: 'Omit it. docs/start/without-root.md shows how to set up HTTPS for your own service.',
  },
  'needs-user': {
    kind: 'bad-request',
    say: '--no-linger works only for your own service; nothing was changed.',
    mend: 'Omit it, or add --user without a name.',
  },
  'other-folder': {
    kind: 'conflict',
    say: 'Your service {program} already uses the folder {folder}; nothing was changed.',
    mend: 'To use another folder, run `{program} service uninstall --user` first. The data stays.',
  },
  'no-user-server': {
    kind: 'not-found',
    say: 'This user has no service {program}.',
    mend: 'Run the command as the user who installed it, or without --user for a system service.',
  },
  'no-sandbox-user': {
    kind: 'bad-request',
    say: '"{user}" is root or no user of this machine, so it cannot get an AppArmor profile.',
    mend: 'Give --user the name of the user who runs the node.',
  },
  'no-user-service': {
    kind: 'not-found',
    say: 'This user has no service for a volunteer in {folder}.',
    mend: 'If the service was installed with --data, name the same folder.',
  },
  running: {
    kind: 'conflict',
    say: 'The service {unit} is running, so its user cannot be modified; nothing was changed.',
    mend: 'Wait until no job is running, run `systemctl stop {unit}`, and repeat the command.',
  },
  unusable: {
    kind: 'bad-request',
    say: 'The user {user} cannot run {path}: {reason}.',
    mend: 'Install Node.js and this package where every user can read them, for example below /usr/local.',
  },
  'out-of-reach': {
    kind: 'forbidden',
    say: '{folder} belongs to {user}, so the process runs as that user, who cannot read {path}.',
    mend: 'Give that user read access to the path and its parent folders, or move it.',
  },
  'cannot-switch': {
    kind: 'forbidden',
    say: '{folder} belongs to {user}, and this process cannot become that user: {reason}.',
    mend: 'Run the command as that user.',
  },
  'bad-domain': {
    kind: 'bad-request',
    say: '{domain} is not a host name that can get a certificate; nothing was changed.',
    mend: 'Give a full DNS name such as galaxy.example.org, without https:// or a path.',
  },
  'needs-domain': {
    kind: 'bad-request',
    say: '{flag} works only together with --domain; nothing was changed.',
    mend: "Add --domain with this machine's DNS name. Your own service (--user) takes options without it.",
  },
  'shared-domain': {
    kind: 'bad-request',
    say: "{domain} is the network's name, so peers could not find this machine by it; nothing was changed.",
    mend: 'Give --domain a name that points at this machine alone.',
  },
  'bad-certificate': {
    kind: 'bad-request',
    say: 'The certificate cannot be used: {reason}; nothing was changed.',
    mend: 'Give --tls-cert and --tls-key matching PEM files, or let Caddy get a certificate with --no-tls-cert.',
  },
  'option-conflict': {
    kind: 'conflict',
    say: 'The option {option} cannot be set to {value}: {reason}.',
    mend: 'Remove the conflicting setting, and run the command again.',
  },
  'no-caddy': {
    kind: 'unavailable',
    say: '--domain needs the web server Caddy, but {reason}; nothing was changed.',
    mend: 'Install it (on Debian or Ubuntu: sudo apt install caddy), and run the command again. docs/operate/proxy.md covers other proxies.',
  },
  'caddy-conflict': {
    kind: 'conflict',
    say: 'The site cannot be added to {file}: {reason}; nothing was changed.',
    mend: 'Correct that file, in which every site needs braces, or choose another name. --print shows the site.',
  },
  'not-started': {
    kind: 'unavailable',
    say: 'The service {unit} failed to load the new configuration: {reason}.',
    mend: 'Correct what `journalctl -u {unit}` reports, and run the command again.',
  },
  failed: {
    kind: 'unavailable',
    say: '{what} failed: {reason}.',
    mend: 'Fix the cause and run the command again; it resumes where it stopped.',
  },
});
