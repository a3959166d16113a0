/**
 * Allows one user's sandbox where AppArmor restricts user namespaces, as on Ubuntu 24.04. The profile attaches to a copy
 * of bubblewrap that only this user's group can run, because a profile for the system's would lift the rule for every program.
 * It is shell code, so that the Debian package, `service install` and a user's administrator all run the same.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { BUBBLEWRAP_COPIES_FOLDER, SYSTEM_BUBBLEWRAP } from '../../node/toolbox/requirements/job-path.js';
import { systemServiceInstallErrors } from './errors.js';
import { findInstalledService } from './find-service.js';
import { findSystemUser, type SystemUser, trySystemCommand } from './system.js';

const PROFILE_NAME = 'galaxy-sandbox';
/** Comes with AppArmor 4. An older parser rejects `userns`, and would fail at every boot. */
const ABI_FILE = '/etc/apparmor.d/abi/4.0';

/** Shell functions whose arguments are a user id and a system root, which is empty for the running system. */
export const SANDBOX_PROFILE_SHELL_FUNCTIONS = `can_allow_sandbox() {
  # A set-uid bubblewrap needs no profile, and its copy would not work.
  [ -e "$2${ABI_FILE}" ] && [ -x "$2${SYSTEM_BUBBLEWRAP}" ] && [ ! -u "$2${SYSTEM_BUBBLEWRAP}" ]
}
tell_apparmor() {
  [ -n "$2" ] || [ ! -d /sys/kernel/security/apparmor ] || apparmor_parser --skip-cache "$3" "/etc/apparmor.d/${PROFILE_NAME}-$1"
}
allow_sandbox() (
  umask 022
  cat > "$2/etc/apparmor.d/${PROFILE_NAME}-$1" <<PROFILE || exit
# Part of Distributed Galaxy. Lets the user with the id $1 isolate jobs.
abi <abi/4.0>,

profile ${PROFILE_NAME}-$1 ${BUBBLEWRAP_COPIES_FOLDER}/$1/bwrap flags=(unconfined) {
  userns,
}
PROFILE
  tell_apparmor "$1" "$2" --replace || { remove_sandbox "$1" "$2" 2>/dev/null; exit 1; }
  # Replace the copy in one step, because a job may be starting.
  copy=$2${BUBBLEWRAP_COPIES_FOLDER}/$1/bwrap
  # Root keeps the copy, because commands under sudo run it too.
  group=$({ cat "$2/etc/passwd"; [ -n "$2" ] || getent passwd "$1"; } | awk -F: -v id="$1" '$3 == id { print $4; exit }')
  install -D -m 550 -o 0 -g "$group" "$2${SYSTEM_BUBBLEWRAP}" "$copy.new" && mv -f "$copy.new" "$copy"
)
remove_sandbox() {
  [ ! -e "$2/etc/apparmor.d/${PROFILE_NAME}-$1" ] || tell_apparmor "$1" "$2" --remove || true
  rm -f "$2/etc/apparmor.d/${PROFILE_NAME}-$1" "$2${BUBBLEWRAP_COPIES_FOLDER}/$1/bwrap"
  rmdir "$2${BUBBLEWRAP_COPIES_FOLDER}/$1" "$2${BUBBLEWRAP_COPIES_FOLDER}" 2>/dev/null || true
}
`;

/**
 * Returns the user whose sandbox is meant: the named one, the caller, or for root the service's.
 * @throws `service/no-sandbox-user`
 */
export function requireSandboxUser(name: string | undefined, root: string): SystemUser {
  const wanted = name ?? (process.getuid?.() || findInstalledService('node', root)?.user) ?? 'root';
  const user = findSystemUser(/^\d+$/.test(String(wanted)) ? Number(wanted) : wanted, root);
  if (user === undefined || user.uid === 0) throw systemServiceInstallErrors('no-sandbox-user', { user: wanted });
  return user;
}

/** Renders the script that an administrator reads and runs as root. */
export function renderSandboxProfileScript({ name, uid }: SystemUser): string {
  return `#!/bin/sh
# Lets ${name} isolate Galaxy jobs where AppArmor restricts user namespaces. Run it as root, and again after an update of
# bubblewrap. It adds a profile, and a copy of bubblewrap for this user's group alone. The argument "remove" undoes both.
set -e
${SANDBOX_PROFILE_SHELL_FUNCTIONS}
if [ "$1" = remove ]; then
  remove_sandbox ${uid} ''
elif can_allow_sandbox ${uid} ''; then
  allow_sandbox ${uid} ''
  echo 'The profile is installed. Start Galaxy again.'
else
  echo 'Nothing was changed: the profile needs AppArmor 4, and a ${SYSTEM_BUBBLEWRAP} that is not set-uid.' >&2
  exit 1
fi
`;
}

/** Whether this system can have the profile. */
export function canInstallSandboxProfile(root: string): boolean {
  return callShellFunction('can_allow_sandbox', 0, root) === undefined;
}

/** Installs or renews a user's profile and copy. Returns the reason if that failed. */
export function tryInstallSandboxProfile({ uid }: SystemUser, root: string): string | undefined {
  return callShellFunction('allow_sandbox', uid, root);
}

/** Lists the user's profile and copy of bubblewrap, as far as they exist. */
export function listSandboxProfileFiles({ uid }: SystemUser, root: string): string[] {
  const paths = [`/etc/apparmor.d/${PROFILE_NAME}-${uid}`, `${BUBBLEWRAP_COPIES_FOLDER}/${uid}/bwrap`];
  return paths.filter((path) => existsSync(join(root, path)));
}

/** @throws `service/failed` */
export function removeSandboxProfile({ uid }: SystemUser, root: string): void {
  const reason = callShellFunction('remove_sandbox', uid, root);
  if (reason !== undefined)
    throw systemServiceInstallErrors('failed', { what: 'Removing the AppArmor profile', reason });
}

function callShellFunction(name: string, uid: number, root: string): string | undefined {
  const script = `set -e\n${SANDBOX_PROFILE_SHELL_FUNCTIONS}${name} "$@"`;
  return trySystemCommand(['/bin/sh', '-c', script, 'sh', String(uid), root === '/' ? '' : root]).problem;
}
