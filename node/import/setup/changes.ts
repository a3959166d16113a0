/**
 * The changes that a setup import makes to the node, and its record of them. A place (a file, a folder or an option) is
 * only written if it is still as the import found or left it, so the administrator's own changes are never undone.
 */
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { z } from 'zod';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import { createFoldersDurably } from '../../../protocol/runtime/folders.js';
import { quoteIfNeeded } from '../../../protocol/runtime/text/shell.js';
import { isMapping } from '../../jobs/routing/source.js';
import type { GalaxySetupDeps } from './setup-context.js';

/** The state of a place that holds nothing, or of an option that is not set. */
export const ABSENT = '';

export interface SetupChange {
  /** Names the place: a path relative to the data folder, or `option NAME`. */
  key: string;
  /** Digests of what the place holds, and of what it should hold. */
  current: string;
  wanted: string;
  bytes: number;
  /** Whether the place holds a line, file or value that it would lose. */
  isLossy?: boolean;
  /** What the administrator can do to get the imported value, if the place is kept. */
  remedy?: string;
  /** Set if the place is an option. */
  option?: { name: string; value: unknown };
  /** Returns true if the change needs a restart. */
  apply(): Promise<boolean | undefined>;
}

/** The states in which the import may have left each place. There are several after an interrupted run. */
export type SetupRecord = Record<string, string[]>;

export function decideSetupChange({ key, current, wanted }: SetupChange, record: SetupRecord): 'done' | 'due' | 'kept' {
  if (current === wanted) return 'done';
  return (record[key] ?? [ABSENT]).includes(current) ? 'due' : 'kept';
}

export async function readSetupRecord(file: string): Promise<SetupRecord> {
  const bytes = await readIfPresent(file);
  return bytes === undefined ? {} : z.record(z.string(), z.array(z.string())).parse(JSON.parse(bytes.toString()));
}

export async function writeFileDurably(file: string, text: string, mode?: number): Promise<undefined> {
  await createFoldersDurably(dirname(file), 0o700);
  writeDurably(dirname(file), basename(file), text, mode);
}

export function readIfPresent(file: string): Promise<Buffer | undefined> {
  return readFile(file).catch(ignoreAbsent);
}

export function ignoreAbsent(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT' && error.code !== 'ENOTDIR') throw error;
}

export function digestOf(content: string | Uint8Array): string {
  return createHash('sha256').update(content).digest('hex').slice(0, 32);
}

/** Plans to write a file. `path` is relative to the data folder. */
export async function planFile(dataFolder: string, path: string, text: string, mode = 0o644): Promise<SetupChange> {
  const file = join(dataFolder, path);
  const present = await readIfPresent(file);
  const lines = new Set(['', ...text.split('\n')]);
  return {
    key: path,
    current: present === undefined ? ABSENT : digestOf(present),
    wanted: digestOf(text),
    bytes: Buffer.byteLength(text),
    isLossy: (present?.toString().split('\n') ?? []).some((line) => !lines.has(line)),
    apply: () => writeFileDurably(file, text, mode),
  };
}

/** Returns the value that an option has after the next restart. */
export function readOption(config: GalaxySetupDeps['config'], name: string): unknown {
  const known = config.inForce().options[name];
  return (known?.next ?? known)?.value;
}

export function readPathsOption(
  config: GalaxySetupDeps['config'],
  name: 'tools.dataTables' | 'tools.datatypesConf' | 'jobs.tpv',
): string[] {
  return z.array(z.string()).parse(readOption(config, name));
}

/** Plans to set an option whose default is empty. */
export function planOption(config: GalaxySetupDeps['config'], name: string, wanted: unknown): SetupChange {
  const value = readOption(config, name);
  const isSet = config.inForce().options[name]?.origin !== 'default' || String(value ?? '') !== '';
  // Validation may reorder the keys of a mapping.
  const digest = (given: unknown) =>
    digestOf(
      JSON.stringify(
        isMapping(given)
          ? Object.keys(given)
              .sort()
              .map((key) => [key, given[key]])
          : given,
      ),
    );
  return {
    key: `option ${name}`,
    current: isSet ? digest(value) : ABSENT,
    wanted: digest(wanted),
    bytes: 0,
    isLossy: isSet && [value].flat().some((one) => ![wanted].flat().includes(one)),
    option: { name, value: wanted },
    remedy: formatConfigCommand(name, wanted),
    apply: async () => !(await config.set(name, wanted, 'import')).taken,
  };
}

export function formatConfigCommand(option: string, value: unknown): string {
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  return `galaxy-node config set ${option} ${quoteIfNeeded(text)}`;
}
