/**
 * Implements `service install` and `uninstall` as a plan (shown by `--print`) and its execution. All validation happens
 * before the first write, and both commands can be re-run.
 */
import { chmodSync, existsSync, mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { DataFolder, type FolderKind, folderErrors, refuseForeign } from '../../protocol/runtime/data-folder.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { KEY_FILES } from '../../protocol/trust/init-folder.js';
import { SHELLS, type Shell } from '../cli/help/completion.js';
import { serviceErrors } from './errors.js';
import { findService, textOf } from './find-service.js';
import {
  environmentText,
  JOB_GROUPS,
  JOB_GROUPS_FROM_SYSTEMD,
  type Origin,
  placesOf,
  programOf,
  SERVICE_PATH,
  type Service,
  type ServiceFile,
  UNIT_MARK,
  unitText,
  userText,
  usualService,
} from './service-files.js';
import { attempt, findAccount, isSystemdAt, run, systemdVersion } from './system.js';

export interface Wishes {
  kind: FolderKind;
  root: string;
  data?: string | undefined;
  user?: string | undefined;
  domain?: string | undefined;
}

export interface Plan extends Service {
  root: string;
  files: ServiceFile[];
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
export function planService(request: Wishes, help: { manual: string; completion(shell: Shell): string }): Plan {
  const { kind, root } = request;
  const before = findService(kind, root);
  const defaults = usualService(kind);
  const folder = resolve(request.data ?? before?.folder ?? defaults.folder);
  const programs = dirname(process.execPath);
  const service: Service = {
    kind,
    folder,
    user: request.user ?? ownerOf(join(root, folder), root) ?? before?.user ?? defaults.user,
    // Use npm's symbolic link rather than its target, because the link's path is stable across versions.
    command: [process.execPath, resolve(process.argv[1] ?? '')],
    programsFolder: SERVICE_PATH.split(':').includes(programs) ? undefined : programs,
  };
  // Reuse the Debian package's unit. A copy in /etc would override the units of later package versions.
  const isUnitUnchanged = folder === before?.folder && service.user === before.user;
  if (request.domain !== undefined && isPackaged(kind, root) && isUnitUnchanged) return { ...service, root, files: [] };
  const paths = placesOf(kind, 'administrator');
  const file = (path: string, text: string, mode = 0o644): ServiceFile => ({ path, text, mode });
  const hasJobGroups = kind === 'node' && (systemdVersion() ?? 0) >= JOB_GROUPS_FROM_SYSTEMD;
  const user = userText(service);
  const isUserNew = findAccount(service.user, root) === undefined;
  const files = [
    file(paths.unit, unitText(service)),
    ...(hasJobGroups ? [file(paths.jobGroups, JOB_GROUPS)] : []),
    ...(isUserNew ? [file(paths.user, user)] : []),
    ...(existsSync(join(root, paths.environment)) ? [] : [file(paths.environment, environmentText(kind), 0o600)]),
    file(paths.manual, help.manual),
    ...SHELLS.map((shell) => file(paths.completion[shell], help.completion(shell))),
  ];
  return { ...service, root, files };
}

/** Whether the service's unit is the one of the Debian package. */
export function isPackaged(kind: FolderKind, root: string): boolean {
  const has = (origin: Origin) => existsSync(join(root, placesOf(kind, origin).unit));
  return has('package') && !has('administrator');
}

function ownerOf(folder: string, root: string): string | undefined {
  const uid = existsSync(folder) ? statSync(folder).uid : 0;
  return uid === 0 ? undefined : findAccount(uid, root)?.name;
}

/**
 * Creates the system user, the data folder and the files of the plan.
 * @throws `service/…`, or `folder/…` if the folder has other content or is in use
 */
export function installService(plan: Plan): void {
  const { kind, root, user, command, files } = plan;
  const paths = placesOf(kind, 'administrator');
  const folder = join(root, plan.folder);
  refuseOthers(kind, root);
  const known = findAccount(user, root);
  if (known?.uid === 0) throw serviceErrors('bad-user', { user });
  // The folder is chowned recursively, so reject one with unrelated content: the path may be mistyped.
  if (DataFolder.exists(folder)) DataFolder.open(folder, kind);
  else refuseForeign(folder, [KEY_FILES[kind], `${programOf(kind)}.yml`], kind);
  const running = DataFolder.running(folder);
  if (running !== undefined && statSync(folder).uid !== known?.uid) {
    throw folderErrors('in-use', { folder, pid: running.pid, kind });
  }
  const { problem } = attempt([...command, '--version'], {
    uid: known?.uid ?? NOBODY,
    gid: known?.gid ?? NOBODY,
    cwd: '/',
  });
  if (problem !== undefined) throw serviceErrors('unusable', { user, path: command.join(' '), reason: problem });

  writing(() => {
    // New folders must be accessible to systemd, man and all users' shells, whatever root's umask is.
    process.umask(0o022);
    for (const file of files) if (file.path === paths.user) writeFile(root, file);
    if (known === undefined)
      run(['systemd-sysusers', ...(root === '/' ? [] : [`--root=${root}`]), join(root, paths.user)]);
    const account = findAccount(user, root);
    if (account === undefined)
      throw serviceErrors('failed', { what: `Creating the user ${user}`, reason: 'the user still does not exist' });
    mkdirSync(dirname(folder), { recursive: true });
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    // The folder itself may be a link to another disk; links in it are not followed.
    run(['chown', '-R', '-P', '-h', `+${account.uid}:+${account.gid}`, '--', `${folder}/.`], { timeout: CHOWN_MS });
    for (const file of files) writeFile(root, file);
  });
  if (isSystemdAt(root)) run(['systemctl', 'daemon-reload']);
}

/**
 * Lists the existing files that `uninstall` removes. The data, the system user and the environment file are not
 * removed.
 */
export function installedFiles(kind: FolderKind, root: string): string[] {
  const { unit, jobGroups, user, manual, completion } = placesOf(kind, 'administrator');
  if (!existsSync(join(root, unit))) throw serviceErrors('not-installed', { file: join(root, unit) });
  // Remove the unit last, so that an interrupted uninstall can be re-run.
  return [jobGroups, user, manual, ...Object.values(completion), unit].filter((path) => existsSync(join(root, path)));
}

export function uninstallService(kind: FolderKind, root: string, paths: readonly string[]): void {
  refuseOthers(kind, root);
  const unit = `${programOf(kind)}.service`;
  if (isSystemdAt(root)) run(['systemctl', 'disable', '--now', unit], { timeout: STOP_MS });
  writing(() => {
    rmSync(join(root, 'etc/systemd/system/multi-user.target.wants', unit), { force: true });
    for (const path of paths) rmSync(join(root, path));
  });
  if (isSystemdAt(root)) run(['systemctl', 'daemon-reload']);
}

/**
 * Requires root, and a unit that is missing or was written by `service install`.
 * @throws `service/not-root`, `service/foreign-unit`
 */
export function refuseOthers(kind: FolderKind, root: string): void {
  if (process.getuid?.() !== 0) throw serviceErrors('not-root');
  const file = join(root, placesOf(kind, 'administrator').unit);
  if (textOf(file)?.startsWith(UNIT_MARK) === false)
    throw serviceErrors('foreign-unit', { file, program: programOf(kind) });
}

export function writeFile(root: string, { path, text, mode }: ServiceFile): void {
  const file = join(root, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text, { mode });
  chmodSync(file, mode);
}

/** Turns an error of the file system into `service/failed`. */
export function writing<T>(work: () => T): T {
  try {
    return work();
  } catch (cause) {
    if (isDomainError(cause)) throw cause;
    throw serviceErrors(
      'failed',
      { what: 'Changing the files of the service', reason: describeError(cause) },
      { cause },
    );
  }
}
