/**
 * Maintainer scripts of the Debian package. They never remove data or system users, even on purge, because a node may
 * hold the only copy of a user's work. They enable no service, because a machine rarely runs both programs. All scripts
 * honour DPKG_ROOT.
 */
import { SYSTEM_BUBBLEWRAP } from '../../node/toolbox/requirements/job-path.js';
import type { DataFolderKind } from '../../protocol/runtime/data-folder.js';
import { SANDBOX_PROFILE_SHELL_FUNCTIONS } from '../install/apparmor.js';
import {
  getProgramName,
  getServiceDefaults,
  getServiceFilePaths,
  JOB_CGROUPS_SYSTEMD_VERSION_MIN,
} from '../install/service-files.js';

export const PACKAGED_PROGRAM_KINDS: readonly DataFolderKind[] = ['node', 'coordinator'];
export const DEB_INSTALL_FOLDER = '/usr/lib/distributed-galaxy';
/**
 * Path of the systemd drop-in for job cgroups. The package links it into the node's unit if systemd is recent enough.
 */
export const JOB_CGROUPS_DROP_IN_PATH = `${DEB_INSTALL_FOLDER}/job-groups.conf`;

const UNITS = PACKAGED_PROGRAM_KINDS.map((kind) => `${getProgramName(kind)}.service`).join(' ');
const LINK = getServiceFilePaths('node', 'package').jobGroups;
const HEAD = `#!/bin/sh
set -e
has_systemd() { [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; }
`;

/**
 * Shell function that stops the node without draining it, and succeeds if the node was running and has exited. It uses
 * a command because SIGTERM drains a 0.1.0 node, or one whose data folder or options request that. Version 0.1.0 has
 * only `stop`, not `away`.
 */
export const STOP_NODE_SHELL_FUNCTION = `end_node() {
  systemctl is-active --quiet galaxy-node.service || return 1
  [ ! -x "$2" ] || "$2" galaxy-node.service stop || [ $? = 104 ] || return 1
  if timeout 150 "$1" away 2>/dev/null || timeout 30 "$1" stop; then
    for _ in $(seq 150); do
      systemctl is-active --quiet galaxy-node.service || return 0
      sleep 1
    done
  fi
  echo 'The node is still running. Stop it with "galaxy-node stop", because a signal may drain it.' >&2
  return 1
}
`;
const CALL_STOP_NODE = 'end_node /usr/bin/galaxy-node /usr/sbin/policy-rc.d';

const NODE_USER = getServiceDefaults('node').user;
const USER_FUNCTIONS = `${SANDBOX_PROFILE_SHELL_FUNCTIONS}find_user() {
  if [ -n "$DPKG_ROOT" ]; then grep "^$1:" "$DPKG_ROOT/etc/passwd"; else getent passwd "$1"; fi
}
node_uid() { find_user ${NODE_USER} | cut -d: -f3; }
`;
/** Renews the node's copy of bubblewrap when the system's is updated. */
export const DEB_TRIGGERS = `interest-noawait ${SYSTEM_BUBBLEWRAP}\n`;

const makeServices = PACKAGED_PROGRAM_KINDS.map((kind) => {
  const { user, folder } = getServiceDefaults(kind);
  return `make_service ${getServiceFilePaths(kind, 'package').user} ${user} ${folder}`;
});

const postinst = `${HEAD}${STOP_NODE_SHELL_FUNCTION}${USER_FUNCTIONS}
make_service() {
  systemd-sysusers \${DPKG_ROOT:+"--root=$DPKG_ROOT"} "$DPKG_ROOT$1"
  # An existing folder keeps its owner.
  [ ! -e "$DPKG_ROOT$3" ] || return 0
  entry=$(find_user "$2")
  install -d -m 700 -o "$(echo "$entry" | cut -d: -f3)" -g "$(echo "$entry" | cut -d: -f4)" "$DPKG_ROOT$3"
}
renew_sandbox() {
  uid=$(node_uid)
  [ -n "$uid" ] && can_allow_sandbox "$uid" "$DPKG_ROOT" || return 0
  allow_sandbox "$uid" "$DPKG_ROOT" || echo 'The AppArmor profile was not installed. See whether jobs are isolated: galaxy-node doctor' >&2
}

[ "$1" != triggered ] || renew_sandbox
[ "$1" = configure ] || exit 0
${makeServices.join('\n')}
renew_sandbox
version=$(systemctl --version 2>/dev/null | sed -n '1s/^systemd \\([0-9]*\\).*/\\1/p')
if [ "\${version:-0}" -ge ${JOB_CGROUPS_SYSTEMD_VERSION_MIN} ]; then
  mkdir -p "$(dirname "$DPKG_ROOT${LINK}")"
  ln -sf ${JOB_CGROUPS_DROP_IN_PATH} "$DPKG_ROOT${LINK}"
fi
if has_systemd; then
  # Only report service failures: they must not leave the package half installed.
  systemctl daemon-reload || echo 'systemd failed to reload its unit files. Run: systemctl daemon-reload' >&2
  # After an upgrade, restart only the services that were running.
  if [ -n "$2" ]; then
    deb-systemd-invoke try-restart galaxy-coordinator.service || echo 'The coordinator did not restart. See: journalctl -u galaxy-coordinator' >&2
    if ${CALL_STOP_NODE}; then systemctl start galaxy-node.service || echo 'The node did not start. See: journalctl -u galaxy-node' >&2; fi
  fi
fi
if [ -z "$2" ]; then
  echo 'To run a node:        galaxy-node init --name "YOUR INSTITUTION" && systemctl enable --now galaxy-node'
  echo 'To run a coordinator: galaxy-coordinator init --network YOUR-NETWORK && systemctl enable --now galaxy-coordinator'
  echo 'To run either with HTTPS instead, install caddy and use its command: service install --domain YOUR.HOST.NAME'
fi
`;

const prerm = `${HEAD}${STOP_NODE_SHELL_FUNCTION}${USER_FUNCTIONS}
[ "$1" = remove ] || exit 0
if has_systemd; then
  ${CALL_STOP_NODE} || true
  deb-systemd-invoke stop ${UNITS} || echo 'A service did not stop, and may still be running.' >&2
fi
uid=$(node_uid)
[ -z "$uid" ] || remove_sandbox "$uid" "$DPKG_ROOT"
rm -f "$DPKG_ROOT${LINK}"
rmdir "$(dirname "$DPKG_ROOT${LINK}")" 2>/dev/null || true
`;

const postrm = `${HEAD}
if [ "$1" = purge ]; then
  for unit in ${UNITS}; do
    # A unit of that name in /etc belongs to the administrator.
    [ -e "$DPKG_ROOT/etc/systemd/system/$unit" ] || rm -f "$DPKG_ROOT/etc/systemd/system/multi-user.target.wants/$unit"
  done
  for folder in ${PACKAGED_PROGRAM_KINDS.map((kind) => getServiceDefaults(kind).folder).join(' ')}; do
    [ ! -d "$DPKG_ROOT$folder" ] || rmdir "$DPKG_ROOT$folder" 2>/dev/null || echo "The data in $folder was kept."
  done
fi
if has_systemd; then systemctl daemon-reload || true; fi
`;

export const DEB_MAINTAINER_SCRIPTS = { postinst, prerm, postrm };
