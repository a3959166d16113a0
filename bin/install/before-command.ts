/**
 * The hooks that run before a command. They choose the default data folder, the system user to run as, and the form of
 * the commands that the program prints.
 */
import { chownSync, existsSync, readdirSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import { type OptionSpecs, toEnvironmentVariableName } from '../../protocol/runtime/config/config.js';
import type { DataFolderKind } from '../../protocol/runtime/data-folder.js';
import {
  type CommonCliFlags,
  formatConfigFlag,
  formatDataFlag,
  getProgramLaunchCommand,
  type ProgramConfigSpec,
  readOptions,
} from '../cli/options.js';
import { type CommandContext, setCommandContext } from '../cli/printed-commands.js';
import { runCommandAndExit } from '../cli/run.js';
import { findInstalledService, findUserService, SYSTEM_ROOT_OVERRIDE_ENV_VAR } from './find-service.js';
import { findNonRootOwner, switchToFolderOwner } from './folder-owner.js';
import { findSystemUser, type SystemUser } from './system.js';

export interface DataFolderSelectionInput {
  /** The subcommand, without the program name. */
  command: string;
  /**
   * Whether the caller chose a data folder or configuration by flag or environment, or the default folder exists in the
   * working directory.
   */
  hasOwn: boolean;
  /** Whether the service's data folder is uninitialised and the caller is allowed to initialise it. */
  awaitsInit: boolean;
}

/**
 * Whether a command should use the system service's data folder. Installing a service never changes the folder of a
 * command that already had one.
 */
export function shouldUseSystemServiceDataFolder({ command, hasOwn, awaitsInit }: DataFolderSelectionInput): boolean {
  // `start` never defaults to the service's folder: only systemd starts the service, and `npm start` in a clone runs a
  // separate node.
  if (hasOwn || command === 'start') return false;
  return command !== 'init' || awaitsInit;
}

/** Commands whose output is a record or a file, which must stay as it is. */
const VERBATIM_COMMANDS = ['audit', 'completion', 'config show', 'manual', 'service apparmor'];

/** Makes the commands that the program prints work in its caller's shell, and on the same data. */
export function completePrintedCommands(
  program: Command,
  kind: DataFolderKind,
  source: ProgramConfigSpec<OptionSpecs>,
): Command {
  return program.hook('preAction', (_program, command) => {
    const words = getCommandPath(command);
    const flags = command.optsWithGlobals<CommonCliFlags & { print?: boolean }>();
    if (flags.print || VERBATIM_COMMANDS.includes(words.join(' '))) return;
    const isVolunteer = words[0] === 'volunteer';
    // A server's hints are followed in another terminal, where the default folder may be another one.
    const isChosen = words[0] === 'start' || (flags.data ?? flags.config) !== undefined || flags.set?.some(setsFolder);
    const folder = isChosen ? resolveFolder(source, flags) : undefined;
    const folderFlags = [
      ...(folder === undefined ? [] : [formatDataFlag(folder)]),
      ...(flags.config === undefined ? [] : [formatConfigFlag(resolve(flags.config))]),
    ];
    const service = folder === undefined ? undefined : findServiceOfFolder(kind, folder);
    setCommandContext({ program, launch: getProgramLaunchCommand(program.name()), folderFlags, isVolunteer, service });
  });
}

function findServiceOfFolder(kind: DataFolderKind, folder: string): CommandContext['service'] {
  const root = getSystemRoot();
  const runsFolder = (unit: { folder: string } | undefined) => unit && resolve(join(root, unit.folder)) === folder;
  if (runsFolder(findUserService(kind, root))) return 'user';
  return runsFolder(findInstalledService(kind, root)) ? 'system' : undefined;
}

function getSystemRoot(): string {
  return resolve(process.env[SYSTEM_ROOT_OVERRIDE_ENV_VAR] ?? '/');
}

function setsFolder(setting: string): boolean {
  return setting.startsWith('dataFolder=');
}

export async function selectDataFolderAndSystemUser(
  command: Command,
  kind: DataFolderKind,
  source: ProgramConfigSpec<OptionSpecs>,
): Promise<void> {
  const words = getCommandPath(command);
  const root = getSystemRoot();
  const hasTarget = words[0] === 'backup' && words[1] !== 'encrypt';
  const target = hasTarget && process.getuid?.() === 0 ? resolve(command.args[0] ?? '') : undefined;
  if (words[0] === 'service' || words[0] === 'volunteer') return;
  if (!command.options.some(({ long }) => long === '--data')) {
    // Run as the owner of the backup target, because only the owner may modify it.
    if (target !== undefined) await runAsOwner(findNonRootOwner(target, root), target, command);
    return;
  }
  const service = findUserService(kind, root) ?? findInstalledService(kind, root);
  const serviceFolder = service && join(root, service.folder);
  const flags = command.opts<CommonCliFlags>();
  const named = flags.data ?? process.env[toEnvironmentVariableName(source.prefix, 'dataFolder')];
  const defaultFolder = String(source.specs.dataFolder?.default);
  if (serviceFolder !== undefined) {
    const isSet = flags.set?.some(setsFolder) ?? false;
    const hasOwn = named !== undefined || flags.config !== undefined || isSet || existsSync(defaultFolder);
    if (shouldUseSystemServiceDataFolder({ command: words.join(' '), hasOwn, awaitsInit: awaitsInit(serviceFolder) })) {
      command.setOptionValue('data', serviceFolder);
      if (service?.config !== undefined) command.setOptionValue('config', join(root, service.config));
    }
  }
  if (process.getuid?.() !== 0) return;
  // Stay root for a root-owned backup target, so that the service cannot access it. The one file that a backup writes
  // to the data folder is given to the folder's owner.
  if (target !== undefined && existsSync(target) && findNonRootOwner(target, root) === undefined) return;

  const folder = resolveFolder(source, command.opts<CommonCliFlags>()) ?? resolve(named ?? defaultFolder);
  const user = folder === serviceFolder ? findSystemUser(service?.user ?? 'root', root) : undefined;
  if (user !== undefined && ['init', 'restore'].includes(words.join(' '))) chownIfEmpty(folder, user);
  // The service's folder may be missing because it was moved aside before a restore.
  await runAsOwner(existsSync(folder) ? findNonRootOwner(folder, root) : user, folder, command);
}

/**
 * Switches to the folder's owner. If the command is re-run in a child process, exits with its code instead of
 * returning.
 */
async function runAsOwner(owner: SystemUser | undefined, folder: string, command: Command): Promise<void> {
  if (owner === undefined || owner.uid === 0) return;
  const flags = command.opts<CommonCliFlags>();
  const isStart = ['start', 'genome install'].includes(getCommandPath(command).join(' '));
  const work = { folder, owner, isStart, mayNamePlaces: mayContainPaths(command) };
  const code = await switchToFolderOwner(work).catch((error: unknown) =>
    runCommandAndExit(() => Promise.reject(error), flags),
  );
  if (code !== undefined) await runCommandAndExit(async () => code);
}

/** Gives an empty root-owned folder to the service user. A newly mounted disk belongs to root. */
function chownIfEmpty(folder: string, { uid, gid }: SystemUser): void {
  try {
    const isEmpty = readdirSync(folder).every((name) => name === 'lost+found');
    if (isEmpty && statSync(folder).uid === 0) chownSync(folder, uid, gid);
  } catch {
    // The command itself reports any problem with the folder.
  }
}

function getCommandPath(command: Command): string[] {
  return command.parent === null ? [] : [...getCommandPath(command.parent), command.name()];
}

function awaitsInit(folder: string): boolean {
  const uid = process.getuid?.();
  const isCallers = uid === 0 || (existsSync(folder) && statSync(folder).uid === uid);
  return isCallers && !existsSync(join(folder, 'folder.json'));
}

/** Resolves the data folder. Returns undefined if the options are invalid, which the command itself reports. */
function resolveFolder(source: ProgramConfigSpec<OptionSpecs>, flags: CommonCliFlags): string | undefined {
  if (flags.data !== undefined) return resolve(flags.data);
  try {
    return readOptions(source, flags).folder;
  } catch {
    return undefined;
  }
}

/**
 * Whether the command line may contain a path. Any argument or flag value other than --data counts, so that no list of
 * path flags has to be maintained.
 */
function mayContainPaths(command: Command): boolean {
  const given = Object.entries(command.opts()).filter(
    ([name]) => name !== 'data' && command.getOptionValueSource(name) === 'cli',
  );
  return command.args.length > 0 || given.some(([, value]) => typeof value === 'string' || Array.isArray(value));
}
