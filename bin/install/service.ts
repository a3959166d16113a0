/**
 * Implements `service install` and `uninstall` as a plan (shown by `--print`) and its execution. All validation happens
 * before the first write, and both commands can be re-run.
 */
import { chmodSync, existsSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { LOCATION_FILE, listAddedFolders } from '../../protocol/blobs/location-file.js';
import {
  assertNoUnexpectedFiles,
  DataFolder,
  type DataFolderKind,
  dataFolderErrors,
} from '../../protocol/runtime/data-folder.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { KEY_FILES } from '../../protocol/trust/init-folder.js';
import { COMPLETION_SHELLS, type CompletionShell } from '../cli/help/completion.js';
import { printNotice } from '../cli/printed-commands.js';
import {
  canInstallSandboxProfile,
  listSandboxProfileFiles,
  removeSandboxProfile,
  tryInstallSandboxProfile,
} from './apparmor.js';
import { systemServiceInstallErrors } from './errors.js';
import { findInstalledService, tryReadTextFile } from './find-service.js';
import {
  GENERATED_SYSTEMD_UNIT_MARKER,
  getProgramName,
  getServiceDefaults,
  getServiceFilePaths,
  JOB_CGROUPS_DROP_IN,
  JOB_CGROUPS_SYSTEMD_VERSION_MIN,
  renderSystemdEnvironmentFile,
  renderSystemdUnit,
  renderSysusersEntry,
  SYSTEMD_DEFAULT_PATH,
  type SystemdFileInstalledBy,
  type SystemdService,
  type SystemdServiceFile,
} from './service-files.js';
import {
  findSystemUser,
  getSystemdVersion,
  isSystemdRunning,
  runSystemCommand,
  type SystemUser,
  trySystemCommand,
} from './system.js';

export interface ServiceInstallRequest {
  kind: DataFolderKind;
  root: string;
  data?: string | undefined;
  user?: string | undefined;
  domain?: string | undefined;
}

export interface ServiceInstallPlan extends SystemdService {
  root: string;
  files: SystemdServiceFile[];
}

/** Uid of `nobody`, used to test file access for a service user that does not exist yet. */
const NOBODY = 65_534;
/** Timeout for stopping the service, longer than the unit's TimeoutStopSec. */
const STOP_MS = 180_000;
const CHOWN_MS = 3_600_000;

/**
 * Plans the installation. Settings that the request omits keep the values of the installed service.
 * @throws `service/bad-path`, `service/bad-user`
 */
export function planServiceInstall(
  request: ServiceInstallRequest,
  help: { manual: string; completion(shell: CompletionShell): string },
): ServiceInstallPlan {
  const { kind, root } = request;
  const before = findInstalledService(kind, root);
  const defaults = getServiceDefaults(kind);
  const folder = resolve(request.data ?? before?.folder ?? defaults.folder);
  const programs = dirname(process.execPath);
  const service: SystemdService = {
    kind,
    folder,
    user: request.user ?? ownerOf(join(root, folder), root) ?? before?.user ?? defaults.user,
    // Use npm's symbolic link rather than its target, because the link's path is stable across versions.
    command: [process.execPath, resolve(process.argv[1] ?? '')],
    programsFolder: SYSTEMD_DEFAULT_PATH.split(':').includes(programs) ? undefined : programs,
    storageFolders: listStorageFolders(join(root, folder)),
  };
  // Reuse the Debian package's unit. A copy in /etc would override the units of later package versions.
  const isUnitUnchanged = folder === before?.folder && service.user === before.user;
  if (request.domain !== undefined && isServiceFromDebPackage(kind, root) && isUnitUnchanged)
    return { ...service, root, files: [] };
  const paths = getServiceFilePaths(kind, 'administrator');
  const file = (path: string, text: string, mode = 0o644): SystemdServiceFile => ({ path, text, mode });
  const hasJobGroups = kind === 'node' && (getSystemdVersion() ?? 0) >= JOB_CGROUPS_SYSTEMD_VERSION_MIN;
  const user = renderSysusersEntry(service);
  const isUserNew = findSystemUser(service.user, root) === undefined;
  const files = [
    file(paths.unit, renderSystemdUnit(service)),
    ...(hasJobGroups ? [file(paths.jobGroups, JOB_CGROUPS_DROP_IN)] : []),
    ...(isUserNew ? [file(paths.user, user)] : []),
    ...(existsSync(join(root, paths.environment))
      ? []
      : [file(paths.environment, renderSystemdEnvironmentFile(kind), 0o600)]),
    file(paths.manual, help.manual),
    ...COMPLETION_SHELLS.map((shell) => file(paths.completion[shell], help.completion(shell))),
  ];
  return { ...service, root, files };
}

/** Whether the service's unit is the one of the Debian package. */
export function isServiceFromDebPackage(kind: DataFolderKind, root: string): boolean {
  const has = (origin: SystemdFileInstalledBy) => existsSync(join(root, getServiceFilePaths(kind, origin).unit));
  return has('package') && !has('administrator');
}

/** A plan can be printed by a user who may not read the data folder. */
function listStorageFolders(folder: string): string[] {
  return existsSync(join(folder, LOCATION_FILE)) ? listAddedFolders(folder).map(({ path }) => path) : [];
}

function ownerOf(folder: string, root: string): string | undefined {
  const uid = existsSync(folder) ? statSync(folder).uid : 0;
  return uid === 0 ? undefined : findSystemUser(uid, root)?.name;
}

/**
 * Creates the system user, the data folder and the files of the plan.
 * @throws `service/…`, or `folder/…` if the folder has other content or is in use
 */
export function installService(plan: ServiceInstallPlan): void {
  const { kind, root, user, command, files } = plan;
  const paths = getServiceFilePaths(kind, 'administrator');
  const folder = join(root, plan.folder);
  assertCanManageService(kind, root);
  const known = findSystemUser(user, root);
  if (known?.uid === 0) throw systemServiceInstallErrors('bad-user', { user });
  // The folder is chowned recursively, so reject one with unrelated content: the path may be mistyped.
  if (DataFolder.exists(folder)) DataFolder.open(folder, kind);
  else assertNoUnexpectedFiles(folder, [KEY_FILES[kind], `${getProgramName(kind)}.yml`], kind);
  const running = DataFolder.running(folder);
  if (running !== undefined && statSync(folder).uid !== known?.uid) {
    throw dataFolderErrors('in-use', { folder, pid: running.pid, kind });
  }
  const { problem } = trySystemCommand([...command, '--version'], {
    uid: known?.uid ?? NOBODY,
    gid: known?.gid ?? NOBODY,
    cwd: '/',
  });
  if (problem !== undefined)
    throw systemServiceInstallErrors('unusable', { user, path: command.join(' '), reason: problem });

  const formerUser = findSandboxProfileUser(kind, root);
  wrapServiceFileErrors(() => {
    // New folders must be accessible to systemd, man and all users' shells, whatever root's umask is.
    process.umask(0o022);
    for (const file of files) if (file.path === paths.user) writeServiceFile(root, file);
    if (known === undefined)
      runSystemCommand(['systemd-sysusers', ...(root === '/' ? [] : [`--root=${root}`]), join(root, paths.user)]);
    const account = findSystemUser(user, root);
    if (account === undefined)
      throw systemServiceInstallErrors('failed', {
        what: `Creating the user ${user}`,
        reason: 'the user still does not exist',
      });
    mkdirSync(dirname(folder), { recursive: true });
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    chownDataFolder(folder, account);
    for (const file of files) writeServiceFile(root, file);
    if (formerUser !== undefined && formerUser.uid !== account.uid) removeSandboxProfile(formerUser, root);
    if (needsSandboxProfile(plan)) installSandboxProfileOrWarn(account, root);
  });
  if (isSystemdRunning(root)) runSystemCommand(['systemctl', 'daemon-reload']);
}

export function needsSandboxProfile({ kind, root }: Pick<ServiceInstallPlan, 'kind' | 'root'>): boolean {
  return kind === 'node' && canInstallSandboxProfile(root);
}

/** A container may not load profiles. The node works without one, and reports it if its jobs are not isolated. */
function installSandboxProfileOrWarn(user: SystemUser, root: string): void {
  const problem = tryInstallSandboxProfile(user, root);
  if (problem === undefined) return;
  printNotice(
    `Warning: the AppArmor profile was not installed: ${problem}. \`galaxy-node doctor\` shows whether jobs are isolated.`,
  );
}

/** Returns the installed node's user, unless the Debian package needs that user's profile too. */
function findSandboxProfileUser(kind: DataFolderKind, root: string): SystemUser | undefined {
  const name = kind === 'node' ? findInstalledService(kind, root)?.user : undefined;
  const hasPackage = existsSync(join(root, getServiceFilePaths(kind, 'package').unit));
  if (name === undefined || (hasPackage && name === getServiceDefaults(kind).user)) return undefined;
  return findSystemUser(name, root);
}

/**
 * Gives a data folder to a user, except for blobs with several hard links: an import in place shares those with the old
 * server. The folder itself may be a link to another disk; links in it are not followed.
 */
export function chownDataFolder(folder: string, { uid, gid }: { uid: number; gid: number }): void {
  const chown = ['chown', '-h', `+${uid}:+${gid}`];
  const names = readdirSync(folder);
  const others = names.filter((name) => name !== 'blobs').map((name) => join(folder, name));
  runSystemCommand([...chown, '--', `${folder}/.`]);
  if (others.length > 0) runSystemCommand([...chown, '-R', '-P', '--', ...others], { timeout: CHOWN_MS });
  if (!names.includes('blobs')) return;
  const skipLinked = ['-type', 'f', '-links', '+1', '-o'];
  // `-execdir` cannot be diverted by a folder that is replaced with a link, and refuses a PATH with relative entries.
  runSystemCommand(['find', '-P', join(folder, 'blobs'), ...skipLinked, '-execdir', ...chown, '--', '{}', '+'], {
    timeout: CHOWN_MS,
    env: { PATH: SYSTEMD_DEFAULT_PATH },
  });
}

/**
 * Lists the existing files that `uninstall` removes. The data, the system user and the environment file are not
 * removed.
 */
export function listInstalledServiceFiles(kind: DataFolderKind, root: string): string[] {
  const { unit, jobGroups, containers, user, manual, completion } = getServiceFilePaths(kind, 'administrator');
  if (!existsSync(join(root, unit))) throw systemServiceInstallErrors('not-installed', { file: join(root, unit) });
  const sandboxUser = findSandboxProfileUser(kind, root);
  const profile = sandboxUser === undefined ? [] : listSandboxProfileFiles(sandboxUser, root);
  // Remove the unit last, so that an interrupted uninstall can be re-run.
  return [...profile, jobGroups, containers, user, manual, ...Object.values(completion), unit].filter((path) =>
    existsSync(join(root, path)),
  );
}

export function uninstallService(kind: DataFolderKind, root: string, paths: readonly string[]): void {
  assertCanManageService(kind, root);
  const unit = `${getProgramName(kind)}.service`;
  if (isSystemdRunning(root)) runSystemCommand(['systemctl', 'disable', '--now', unit], { timeout: STOP_MS });
  const sandboxUser = findSandboxProfileUser(kind, root);
  if (sandboxUser !== undefined) removeSandboxProfile(sandboxUser, root);
  wrapServiceFileErrors(() => {
    rmSync(join(root, 'etc/systemd/system/multi-user.target.wants', unit), { force: true });
    for (const path of paths) rmSync(join(root, path), { force: true });
  });
  if (isSystemdRunning(root)) runSystemCommand(['systemctl', 'daemon-reload']);
}

/**
 * Requires root, and a unit that is missing or was written by `service install`.
 * @throws `service/not-root`, `service/foreign-unit`
 */
export function assertCanManageService(kind: DataFolderKind, root: string): void {
  if (process.getuid?.() !== 0) throw systemServiceInstallErrors('not-root');
  const file = join(root, getServiceFilePaths(kind, 'administrator').unit);
  if (tryReadTextFile(file)?.startsWith(GENERATED_SYSTEMD_UNIT_MARKER) === false)
    throw systemServiceInstallErrors('foreign-unit', { file, program: getProgramName(kind) });
}

export function writeServiceFile(root: string, { path, text, mode }: SystemdServiceFile): void {
  const file = join(root, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text, { mode });
  chmodSync(file, mode);
}

/** Turns an error of the file system into `service/failed`. */
export function wrapServiceFileErrors<T>(work: () => T): T {
  try {
    return work();
  } catch (cause) {
    if (isDomainError(cause)) throw cause;
    throw systemServiceInstallErrors(
      'failed',
      { what: 'Changing the files of the service', reason: describeError(cause) },
      { cause },
    );
  }
}
