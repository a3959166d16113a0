/** Implements `service install --user` and `uninstall --user`: a node or coordinator as a service of an ordinary user. */

import { existsSync } from 'node:fs';
import { homedir, userInfo } from 'node:os';
import { join, resolve } from 'node:path';
import { formatIsolationWarning, type IsolationProblemReport } from '../../node/jobs/isolation/requirement.js';
import { type OptionSpecs, toEnvironmentVariableName, writeToConfig } from '../../protocol/runtime/config/config.js';
import {
  assertNoUnexpectedFiles,
  DataFolder,
  type DataFolderKind,
  dataFolderErrors,
} from '../../protocol/runtime/data-folder.js';
import { initFolder, KEY_FILES } from '../../protocol/trust/init-folder.js';
import { buildNewConfig, type ProgramConfigSpec, printResult } from '../cli/options.js';
import { systemServiceInstallErrors } from './errors.js';
import { findUserService, getUserConfigFolder } from './find-service.js';
import {
  collectGivenOptions,
  type HttpsInstallCliFlags,
  loadOptionsFromFile,
  refuseOverrides,
  type StandbyCoordinatorSetupData,
} from './https-plan.js';
import type { OptionValueMap } from './https-settings.js';
import { getProgramName, SERVER_RUN_LINES, SERVER_STOP_LINES } from './service-files.js';
import { stopProgram } from './service-process.js';
import {
  assertCanManageUserService,
  describeLingering,
  describeUserServicePlan,
  ensureLingering,
  getCallersUserServiceRequest,
  installUserService,
  isUserServiceActive,
  planUserUnit,
  type UserServicePlan,
  uninstallUserService,
  whileUserServiceStopped,
} from './user-service.js';

type Source = ProgramConfigSpec<OptionSpecs>;

export interface UserServerFlags extends Pick<HttpsInstallCliFlags, 'name' | 'network' | 'set'> {
  data?: string;
  linger?: boolean;
  print?: boolean;
  json?: boolean;
}

/** The part of a node's status that the installation reports. */
type Status = { isolationProblem?: IsolationProblemReport | null };

/**
 * Creates the data folder if necessary, and starts or restarts the service. If it does not start, an existing folder
 * gets its previous options back.
 */
export async function installUserServer(
  kind: DataFolderKind,
  source: Source,
  flags: UserServerFlags,
  standby: StandbyCoordinatorSetupData | undefined,
): Promise<void> {
  if (process.getuid?.() === 0) throw systemServiceInstallErrors('root-user-service');
  const plan = planUserServer(kind, source, chooseFolder(kind, source, flags.data));
  const { name, folder, unit, environment } = plan;
  const configFile = findUserService(kind, '/')?.config ?? join(folder, source.configName);
  const isNew = !DataFolder.exists(folder);
  const { before, changes, options } = planOptions(kind, source, { folder, configFile }, flags, standby);
  const result = { installed: !flags.print, name, folder, files: [unit.path, environment.path], unit: unit.text };
  if (flags.print) return printResult(flags, result, () => describeUserServicePlan(plan));
  assertCanManageUserService(plan);
  const running = DataFolder.running(folder);
  if (running !== undefined && !isUserServiceActive(plan))
    throw dataFolderErrors('in-use', { folder, pid: running.pid, kind });

  const writeOptions = (values: OptionValueMap) => {
    for (const option of Object.keys(changes)) writeToConfig(source.specs, configFile, option, values[option]);
  };
  if (isNew) {
    const config = buildNewConfig(source, {}, changes);
    await initFolder(kind, folder, config, new Date(), undefined, standby);
  }
  let status: Status = {};
  const restart = async () => {
    try {
      writeOptions(changes);
      status = (await installUserService(plan)) as Status;
    } catch (error) {
      if (!isNew) writeOptions(before);
      throw error;
    }
  };
  await whileUserServiceStopped(plan, restart, () => stopProgram({ kind, folder }));

  const { username } = userInfo();
  const isLingering = ensureLingering(username, flags.linger !== false);
  const url = options.publicUrl ?? `http://${options.listen}`;
  const problem = status.isolationProblem;
  const warnings = problem ? [`${formatIsolationWarning(problem)} ${problem.remedy}`] : [];
  printResult(flags, { ...result, url, isLingering, warnings }, () => [
    `The service ${name} runs on ${folder}, at ${url}`,
    describeLingering(username, isLingering),
    ...warnings.map((warning) => `Warning: ${warning}`),
    `Log: journalctl --user-unit ${name}`,
    `Next: ${name} ${isNew && standby === undefined ? FIRST_COMMANDS[kind] : 'status'}`,
  ]);
}

const FIRST_COMMANDS: Record<DataFolderKind, string> = {
  node: 'user create --admin --email YOU@EXAMPLE.ORG',
  coordinator: 'invite --name "INSTITUTION"',
};

export async function uninstallUserServer(kind: DataFolderKind, source: Source, flags: UserServerFlags): Promise<void> {
  const folder = findUserService(kind, '/')?.folder;
  if (folder === undefined) throw systemServiceInstallErrors('no-user-server', { program: getProgramName(kind) });
  const plan = planUserServer(kind, source, folder);
  const files = [plan.environment.path, plan.unit.path];
  if (!flags.print) {
    assertCanManageUserService(plan);
    if (isUserServiceActive(plan)) await stopProgram({ kind, folder });
    uninstallUserService(plan);
  }
  printResult(flags, { removed: !flags.print, files, folder, restored: [] }, () => [
    ...files.map((path) => `${flags.print ? 'Would remove' : 'Removed'} ${path}`),
    `The data stays in ${folder}. Commands now need --data to find it.`,
  ]);
}

/**
 * Returns the installed service's folder, the one that other commands would use, or a new one in the user's home.
 * @throws `service/other-folder`
 */
function chooseFolder(kind: DataFolderKind, source: Source, flag: string | undefined): string {
  const named = flag ?? process.env[toEnvironmentVariableName(source.prefix, 'dataFolder')];
  const installed = findUserService(kind, '/')?.folder;
  if (installed !== undefined && named !== undefined && resolve(named) !== installed)
    throw systemServiceInstallErrors('other-folder', { program: getProgramName(kind), folder: installed });
  const local = String(source.specs.dataFolder?.default);
  const inHome = join(process.env.XDG_DATA_HOME || join(homedir(), '.local/share'), getProgramName(kind));
  return resolve(installed ?? named ?? (existsSync(local) ? local : inHome));
}

/** The file for the user's own variables and secrets, which no command changes. */
function getOwnEnvironmentFile(kind: DataFolderKind): string {
  return join(getUserConfigFolder(), 'distributed-galaxy', `${getProgramName(kind)}.env`);
}

function planUserServer(kind: DataFolderKind, source: Source, folder: string): UserServicePlan {
  const name = getProgramName(kind);
  return planUserUnit(
    { ...getCallersUserServiceRequest(), folder },
    {
      name,
      role: kind,
      program: name,
      installCommand: `${name} service install --user`,
      startCommand: `${name} start --init`,
      words: ['start'],
      variablePrefix: source.prefix,
      copiedVariablesFile: `${name}.shell.env`,
      lines: [
        `EnvironmentFile=-${getOwnEnvironmentFile(kind).replaceAll('%', '%%')}`,
        SERVER_RUN_LINES,
        SERVER_STOP_LINES[kind],
      ].join('\n'),
    },
  );
}

/**
 * Validates the folder and the options, and changes nothing.
 * @throws `service/option-conflict`, `folder/…`, `config/…`
 */
function planOptions(
  kind: DataFolderKind,
  source: Source,
  { folder, configFile }: { folder: string; configFile: string },
  flags: UserServerFlags,
  standby: StandbyCoordinatorSetupData | undefined,
): Record<'before' | 'changes' | 'options', OptionValueMap> {
  const existing = DataFolder.exists(folder) ? DataFolder.open(folder, kind).info : undefined;
  if (existing === undefined) assertNoUnexpectedFiles(folder, [KEY_FILES[kind], source.configName], kind);
  else if (standby && existing.enrolment !== standby.roster)
    throw dataFolderErrors('already-initialised', { folder, kind });
  const before = loadOptionsFromFile(source, configFile);
  const changes = { ...(existing ? {} : standby?.options), ...collectGivenOptions(source, flags, existing && before) };
  refuseOverrides(getOwnEnvironmentFile(kind), source.prefix, changes, process.env);
  return { before, changes, options: loadOptionsFromFile(source, configFile, changes) };
}
