/**
 * Implements `service allow-containers`: gives the node's service what rootless Podman and Apptainer need. This is
 * optional because it lifts `NoNewPrivileges`.
 */
import { join } from 'node:path';
import { systemServiceInstallErrors } from './errors.js';
import { findInstalledService, tryReadTextFile } from './find-service.js';
import { wrapServiceFileErrors, writeServiceFile } from './service.js';
import {
  getProgramName,
  getServiceFilePaths,
  NO_HOME_FOLDER,
  renderContainersDropIn,
  type SystemdServiceFile,
} from './service-files.js';
import { findSystemUser, isSystemdRunning, isSystemdUnitActive, runSystemCommand } from './system.js';

export interface ContainerSetupPlan {
  user: string;
  home: string;
  commands: string[][];
  file: SystemdServiceFile;
}

/** Images stay outside the data folder, because their files belong to subordinate users. */
const HOME_FOLDER = '/var/lib/galaxy-node-containers';
/** The start of the range that systemd reserves for containers. */
const SUBORDINATE_ID_MIN = 524_288;
const SUBORDINATE_ID_COUNT = 65_536;

/**
 * Plans the set-up. A user's existing home folder and id ranges are kept.
 * @throws `service/no-service-user`, `service/bad-path`
 */
export function planContainerSetup(root: string): ContainerSetupPlan {
  const user = findSystemUser(findInstalledService('node', root)?.user ?? 'root', root);
  if (user === undefined || user.uid === 0) throw systemServiceInstallErrors('no-service-user');
  const { name, uid, gid } = user;
  const home = [NO_HOME_FOLDER, '/', ''].includes(user.home) ? HOME_FOLDER : user.home;
  const changes = home === user.home ? [] : ['--home', home];
  for (const table of ['subuid', 'subgid']) {
    const ranges = (tryReadTextFile(join(root, 'etc', table)) ?? '').split('\n').map((line) => line.split(':'));
    if (ranges.some(([owner]) => owner === name || owner === String(uid))) continue;
    const first = Math.max(SUBORDINATE_ID_MIN, ...ranges.map(([, start, count]) => Number(start) + Number(count) || 0));
    changes.push(`--add-${table}s`, `${first}-${first + SUBORDINATE_ID_COUNT - 1}`);
  }
  const commands = [
    ...(changes.length > 0 ? [['usermod', ...(root === '/' ? [] : ['--prefix', root]), ...changes, name]] : []),
    ...(home === HOME_FOLDER ? [['install', '-d', '-m700', `-o${uid}`, `-g${gid}`, join(root, home)]] : []),
  ];
  const path = getServiceFilePaths('node', 'administrator').containers;
  return { user: name, home, commands, file: { path, text: renderContainersDropIn({ uid, home }), mode: 0o644 } };
}

/**
 * Runs the plan's commands and writes its drop-in.
 * @throws `service/not-root`, `service/running`, `service/failed`
 */
export function applyContainerSetup({ user, commands, file }: ContainerSetupPlan, root: string): void {
  if (process.getuid?.() !== 0) throw systemServiceInstallErrors('not-root');
  const unit = getProgramName('node');
  const isLive = isSystemdRunning(root);
  // usermod does not change the home folder of a user who has processes.
  if (isLive && isSystemdUnitActive(unit)) throw systemServiceInstallErrors('running', { unit });
  for (const command of commands) runSystemCommand(command);
  // Without lingering, the end of any login session of this user would stop the containers.
  if (isLive) runSystemCommand(['loginctl', 'enable-linger', user]);
  process.umask(0o022);
  wrapServiceFileErrors(() => writeServiceFile(root, file));
  if (isLive) runSystemCommand(['systemctl', 'daemon-reload']);
}
