/** What is settled before any command that takes `--data`: which folder it works on when it names none, and as which user. */
import { chownSync, existsSync, readdirSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import { environmentName, type OptionSpecs } from '../../protocol/runtime/config/config.js';
import type { FolderKind } from '../../protocol/runtime/data-folder.js';
import { type CommonFlags, type OptionSource, readOptions } from '../cli/options.js';
import { runCommand } from '../cli/run.js';
import { findService, ROOT_VARIABLE } from './find-service.js';
import { becomeOwner, ownerOf } from './folder-owner.js';
import { type Account, findAccount } from './system.js';

export interface Circumstances {
  /** The command's words after the program's name. */
  command: string;
  /** A flag or the environment names a folder or a configuration, or the usual folder is in the current one. */
  hasOwn: boolean;
  /** The service's folder has no node or coordinator yet, and is the caller's to fill. */
  awaitsInit: boolean;
}

/** Whatever found a folder without a service finds the same with one. */
export function meansService({ command, hasOwn, awaitsInit }: Circumstances): boolean {
  // Only systemd starts the service: `npm start` in a clone makes and runs a node of its own.
  if (hasOwn || command === 'start') return false;
  return command !== 'init' || awaitsInit;
}

export async function beforeCommand(
  command: Command,
  kind: FolderKind,
  source: OptionSource<OptionSpecs>,
): Promise<void> {
  const words = wordsOf(command);
  const root = resolve(process.env[ROOT_VARIABLE] ?? '/');
  const target = words[0] === 'backup' && process.getuid?.() === 0 ? resolve(command.args[0] ?? '') : undefined;
  if (words[0] === 'service') return;
  if (!command.options.some(({ long }) => long === '--data')) {
    // Only its owner may change a target.
    if (target !== undefined) await workAs(ownerOf(target, root), target, command);
    return;
  }
  const service = findService(kind, root);
  const serviceFolder = service && join(root, service.folder);
  const flags = command.opts<CommonFlags>();
  const named = flags.data ?? process.env[environmentName(source.prefix, 'dataFolder')];
  const usual = String(source.specs.dataFolder?.default);
  if (serviceFolder !== undefined) {
    const isSet = flags.set?.some((text) => text.startsWith('dataFolder=')) ?? false;
    const hasOwn = named !== undefined || flags.config !== undefined || isSet || existsSync(usual);
    if (meansService({ command: words.join(' '), hasOwn, awaitsInit: awaitsInit(serviceFolder) })) {
      command.setOptionValue('data', serviceFolder);
      if (service?.config !== undefined) command.setOptionValue('config', join(root, service.config));
    }
  }
  if (process.getuid?.() !== 0) return;
  // A target of root's stays out of the service's reach. A backup writes one file into the data folder, and gives it to the owner.
  if (target !== undefined && existsSync(target) && ownerOf(target, root) === undefined) return;

  const folder = folderOf(source, command.opts<CommonFlags>()) ?? resolve(named ?? usual);
  const user = folder === serviceFolder ? findAccount(service?.user ?? 'root', root) : undefined;
  if (user !== undefined && ['init', 'restore'].includes(words.join(' '))) giveIfEmpty(folder, user);
  // The service's folder is missing when it was moved away to make room for a backup.
  await workAs(existsSync(folder) ? ownerOf(folder, root) : user, folder, command);
}

/** It does not return when the command has run in another process. */
async function workAs(owner: Account | undefined, folder: string, command: Command): Promise<void> {
  if (owner === undefined || owner.uid === 0) return;
  const flags = command.opts<CommonFlags>();
  const isStart = wordsOf(command).join(' ') === 'start';
  const work = { folder, owner, isStart, mayNamePlaces: mayNamePlaces(command) };
  const code = await becomeOwner(work).catch((error: unknown) => runCommand(() => Promise.reject(error), flags));
  if (code !== undefined) await runCommand(async () => code);
}

/** A new disk that is mounted on the service's folder belongs to root. */
function giveIfEmpty(folder: string, { uid, gid }: Account): void {
  try {
    const isEmpty = readdirSync(folder).every((name) => name === 'lost+found');
    if (isEmpty && statSync(folder).uid === 0) chownSync(folder, uid, gid);
  } catch {
    // The command itself says what is wrong with its folder.
  }
}

function wordsOf(command: Command): string[] {
  return command.parent === null ? [] : [...wordsOf(command.parent), command.name()];
}

function awaitsInit(folder: string): boolean {
  const uid = process.getuid?.();
  const isCallers = uid === 0 || (existsSync(folder) && statSync(folder).uid === uid);
  return isCallers && !existsSync(join(folder, 'folder.json'));
}

/** Undefined when the options are wrong: the command says so itself. */
function folderOf(source: OptionSource<OptionSpecs>, flags: CommonFlags): string | undefined {
  if (flags.data !== undefined) return resolve(flags.data);
  try {
    return readOptions(source, flags).folder;
  } catch {
    return undefined;
  }
}

/** Every argument counts, and every text after a flag but the data folder: no list of them has to be kept. */
function mayNamePlaces(command: Command): boolean {
  const given = Object.entries(command.opts()).filter(
    ([name]) => name !== 'data' && command.getOptionValueSource(name) === 'cli',
  );
  return command.args.length > 0 || given.some(([, value]) => typeof value === 'string' || Array.isArray(value));
}
