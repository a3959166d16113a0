/** What is settled before any command that takes `--data`: which folder it works on when it names none, and as which user. */
import { existsSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import { environmentName, type OptionSpecs } from '../../protocol/runtime/config.js';
import type { FolderKind } from '../../protocol/runtime/data-folder.js';
import { type CommonFlags, type OptionSource, readOptions } from '../options.js';
import { runCommand } from '../run.js';
import { findService, ROOT_VARIABLE } from './find-service.js';
import { becomeOwner, ownerOf } from './folder-owner.js';
import { findAccount } from './system.js';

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
  if (words[0] === 'service' || !command.options.some(({ long }) => long === '--data')) return;
  const root = resolve(process.env[ROOT_VARIABLE] ?? '/');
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

  const folder = folderOf(source, command.opts<CommonFlags>()) ?? resolve(named ?? usual);
  // The service's folder is missing when it was moved away to make room for a backup.
  const isToBeMade = folder === serviceFolder && service?.user !== undefined && !existsSync(folder);
  const owner = isToBeMade ? findAccount(service.user ?? '', root) : ownerOf(folder, root);
  if (owner === undefined || owner.uid === 0) return;
  const work = { folder, owner, isStart: words.join(' ') === 'start', mayNamePlaces: mayNamePlaces(command) };
  const code = await becomeOwner(work).catch((error: unknown) => runCommand(() => Promise.reject(error), flags));
  if (code !== undefined) await runCommand(async () => code);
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
