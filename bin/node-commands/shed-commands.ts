/** `galaxy-node tool install` by name, `update`, `remove` and `repositories`. They work beside a running node and without one. */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Command } from 'commander';
import type { NodeFolder, Outcome } from '../../node/commands/tool-admin/shed-offline.js';
import type { NodeOptions } from '../../node/options.js';
import { shedErrors } from '../../node/toolbox/shed/errors.js';
import type { Installer, Wish } from '../../node/toolbox/shed/installer.js';
import {
  keyOf,
  labelOf,
  listedShed,
  MAIN_SHED,
  readName,
  readToolId,
  shedHost,
  shedOf,
} from '../../node/toolbox/shed/names.js';
import type { Listed } from '../../node/toolbox/shed/tool-list-file.js';
import type { Toolbox } from '../../node/toolbox/tool.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { callControl } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { describeError, printable } from '../../protocol/runtime/errors.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { inBytes, inDate } from '../../protocol/runtime/text/amounts.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { columns } from '../cli/columns.js';
import { type CommonFlags, dataFlags, type OptionsOf, printResult } from '../cli/options.js';
import { runCommand, runInterruptible } from '../cli/run.js';

export interface InstallFlags extends CommonFlags {
  shed?: string;
  section?: string;
  list?: boolean;
  programs?: boolean;
  dependencies: boolean;
}

/** The name of the list that comes with the product. */
const TUTORIALS = 'tutorials';
const PROGRESS_MS = 3000;
export const INTERRUPTED = 'Interrupted. What was installed whole stays; run the command again for the rest.';
const loadAdmin = () => import('../../node/commands/tool-admin/shed-offline.js');

/** A mistyped path such as `tools/seqk` has the form of a name too, so a folder `tools` here makes it a path. */
export function isFromShed(what: string, flags: InstallFlags): boolean {
  if (flags.list || flags.shed !== undefined) return true;
  if (existsSync(what)) return false;
  if (what === TUTORIALS) return true;
  if (readToolId(what) !== undefined || /^[^/]+\/[^/]+@/.test(what)) return true;
  return readName(what) !== undefined && !/\.(?:xml|ya?ml|lock)$/.test(what) && !existsSync(what.split('/')[0] ?? '');
}

export function installFromShed(what: string, flags: InstallFlags, optionsOf: OptionsOf<NodeOptions>): Promise<never> {
  return runInterruptible(
    async (signal) => {
      const { place, installer } = await open(optionsOf(flags));
      const sheds = [...(flags.shed === undefined ? [] : [flags.shed]), ...place.options['tools.sheds'], MAIN_SHED];
      const section = flags.section === undefined ? undefined : { label: flags.section.trim().slice(0, 255) };
      const defaults = { shed: shedOf(sheds[0] ?? MAIN_SHED), section, withDependencies: flags.dependencies };
      if (what === TUTORIALS && !(flags.list && existsSync(what))) {
        const entries = await listIn(join(packageRoot(), 'node/toolbox/tools/tutorials.yml'), defaults);
        return installAll(installer, entries, { place, flags: { programs: true, ...flags }, signal });
      }
      if (flags.list) return installAll(installer, await listIn(what, defaults), { place, flags, signal });
      const byId = readToolId(what);
      // The id may come from a stranger's workflow, so it does not choose the Tool Shed by itself.
      const named = byId ? { ...byId, shed: listedShed(byId.shed, sheds) } : readName(what);
      if (named === undefined) throw shedErrors('bad-name', { text: what });
      const { wanted, added } = await installer.install({ ...defaults, ...named }, fetching(signal));
      const state = added.length > 0 ? 'installed' : 'already-installed';
      return tell([{ repository: labelOf(wanted), state, added }], place, flags, signal);
    },
    { ...flags, interrupted: INTERRUPTED },
  );
}

export function addShedCommands(tool: Command, optionsOf: OptionsOf<NodeOptions>): void {
  dataFlags(tool.command('update'))
    .description('Install the newest revision of repositories from Tool Sheds. Older revisions stay.')
    .argument('[repository...]', 'OWNER/NAME; by default all that are installed')
    .option('--shed <url>', 'only repositories of this Tool Shed')
    .option('--check', 'only say which have a newer revision')
    .option('--no-dependencies', 'leave out the repositories that they need')
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool update devteam/fastqc\n')
    .action((names: string[], flags: InstallFlags & { check?: boolean }) =>
      runInterruptible(
        async (signal) => {
          const { place, installer } = await open(optionsOf(flags));
          const { installedAs, updatesOf } = await loadAdmin();
          const host = flags.shed === undefined ? undefined : shedHost(shedOf(flags.shed));
          const all = (await installer.folder.all()).filter(({ shed }) => (host ?? shedHost(shed)) === shedHost(shed));
          const chosen = names.length === 0 ? all : names.flatMap((name) => installedAs(all, name, undefined));
          const wishes = updatesOf(chosen, flags.dependencies);
          if (flags.check) return checkUpdates(installer, wishes, flags, signal);
          const entries = wishes.map((wish) => ({ wish }));
          return installAll(installer, entries, { place, flags, signal });
        },
        { ...flags, interrupted: INTERRUPTED },
      ),
    );

  dataFlags(tool.command('remove'))
    .description('Remove a repository that came from a Tool Shed. Its data tables and what it needed stay.')
    .argument('<repository>', 'OWNER/NAME, or OWNER/NAME@REVISION')
    .option('--shed <url>', 'the Tool Shed that it came from')
    .option('--all', 'every revision of it')
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool remove devteam/fastqc --all\n')
    .action((name: string, flags: CommonFlags & { shed?: string; all?: boolean }) =>
      runCommand(async () => {
        const { place, installer } = await open(optionsOf(flags));
        const all = await installer.folder.all();
        const removed = (await loadAdmin()).installedAs(all, name, flags.shed);
        if (removed.length > 1 && !flags.all) {
          const revisions = removed.map(({ revision, shed }) => `${revision} from ${shedHost(shed)}`).join(', ');
          throw shedErrors('which-revision', { repository: name, revisions });
        }
        for (const one of removed) await installer.folder.remove(one);
        const reloaded = await reload(place.folder);
        const left = all.filter((one) => !removed.includes(one));
        const gone = new Set(removed.map(keyOf));
        for (const one of left) gone.delete(keyOf(one));
        const neededBy = left.filter(({ needs }) => needs.some((one) => gone.has(keyOf(one)))).map(labelOf);
        printResult(flags, { removed, neededBy, reloaded }, () => [
          ...removed.map((one) => `Removed ${labelOf(one)}.`),
          ...neededBy.map((one) => `${one} names it as a dependency, and installing or updating that brings it back.`),
        ]);
        return 0;
      }, flags),
    );

  dataFlags(tool.command('repositories'))
    .description('Every revision that was installed from a Tool Shed.')
    .option('--yaml', 'print them as a list for `tool install --list` and for Ephemeris')
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool repositories --yaml > tool_list.yaml.lock\n')
    .action((flags: CommonFlags & { yaml?: boolean }) =>
      runCommand(async () => {
        const { installer } = await open(optionsOf(flags));
        const repositories = await installer.folder.all((file, error) => say(`${file}: ${describeError(error)}`));
        const { toolListText } = await import('../../node/toolbox/shed/tool-list-file.js');
        printResult(flags, { repositories }, () => {
          if (flags.yaml) return [toolListText(repositories).trimEnd()];
          if (repositories.length === 0) return ['No repository of a Tool Shed is installed.'];
          const rows = repositories.map((one) => [labelOf(one), shedHost(one.shed), inDate(one.installedAt)]);
          return columns([['REPOSITORY', 'TOOL SHED', 'INSTALLED'], ...rows]);
        });
        return 0;
      }, flags),
    );
}

export async function open(place: NodeFolder): Promise<{ place: NodeFolder; installer: Installer }> {
  DataFolder.open(place.folder, 'node');
  return { place, installer: (await loadAdmin()).installerOf(systemClock, place) };
}

/** Errors: `shed/bad-list`. */
async function listIn(file: string, defaults: Pick<Wish, 'shed' | 'section' | 'withDependencies'>): Promise<Listed[]> {
  const { readToolList } = await import('../../node/toolbox/shed/tool-list-file.js');
  const { decodeSource } = await import('../../node/toolbox/wrapper/xml-bytes.js');
  let bytes: Buffer;
  try {
    bytes = readFileSync(file);
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    const reason = code === 'ENOENT' ? 'there is no such file' : `it cannot be read (${code})`;
    throw shedErrors('bad-list', { file, reason }, { cause });
  }
  const { entries, notes } = readToolList(decodeSource(bytes, file), file, defaults);
  for (const note of notes) say(note);
  return entries;
}

async function installAll(
  installer: Installer,
  entries: readonly Listed[],
  { place, flags, signal }: { place: NodeFolder; flags: InstallFlags; signal: AbortSignal },
): Promise<number> {
  const { installEach } = await loadAdmin();
  const outcomes = await installEach(installer, entries, fetching(signal)).catch(async (error: unknown) => {
    await reload(place.folder);
    throw error;
  });
  return tell(outcomes, place, flags, signal);
}

async function tell(outcomes: Outcome[], place: NodeFolder, flags: InstallFlags, signal: AbortSignal): Promise<number> {
  const { environmentsText, installPrograms, reportOf, reportText } = await loadAdmin();
  const labels = new Set(outcomes.flatMap(({ repository, added }) => [repository, ...added.map(labelOf)]));
  const chosen = (toolbox: Toolbox) =>
    toolbox.tools().filter(({ repository }) => repository && labels.has(labelOf(repository)));
  const environments = flags.programs ? await installPrograms(systemClock, place, chosen, fetching(signal)) : [];
  // Also when nothing is new: an earlier command may have ended before it told the node.
  const reloaded = await reload(place.folder);
  const report = await reportOf(outcomes, place);
  const when = reloaded ? 'The running node has the new tools.' : 'The node has the new tools at its next start.';
  printResult(flags, { ...report, environments, reloaded }, () => [
    ...(outcomes.length === 0 ? ['There is nothing to install.'] : reportText(report).map(withoutControlCharacters)),
    ...environmentsText(environments).map(withoutControlCharacters),
    ...(report.tools.length > 0 ? [when] : []),
  ]);
  return [...outcomes, ...environments].some(({ state }) => state === 'failed') ? 1 : 0;
}

async function checkUpdates(
  installer: Installer,
  wishes: readonly Wish[],
  flags: CommonFlags,
  signal: AbortSignal,
): Promise<number> {
  const newer: string[] = [];
  const failed: string[] = [];
  for (const wish of wishes) {
    try {
      const revision = await installer.client.choose(wish, signal);
      const held = await installer.folder.revisionsOf(wish);
      if (!held.some((one) => one.revision === revision)) newer.push(labelOf({ ...wish, revision }));
    } catch (error) {
      signal.throwIfAborted();
      failed.push(`${labelOf(wish)}: ${describeError(error)}`);
    }
  }
  printResult(flags, { newer, failed }, () => [
    ...newer.map((one) => `${one} is newer than what is installed.`),
    ...failed.map((one) => `Failed: ${one}`),
    ...(newer.length + failed.length === 0 ? ['There are no newer revisions.'] : []),
  ]);
  return failed.length > 0 ? 1 : 0;
}

/** Whether a node runs, and has read its tools again. */
export async function reload(folder: string): Promise<boolean> {
  if (DataFolder.running(folder) === undefined) return false;
  await callControl(folder, 'reload-tools', {});
  return true;
}

/** Progress goes to standard error, so that the result can be piped. */
function say(line: string): void {
  process.stderr.write(`${printable(line)}\n`);
}

export function fetching(signal: AbortSignal) {
  let saidAt = systemClock.monotonic();
  const sayNow = (line: string) => {
    saidAt = systemClock.monotonic();
    say(line);
  };
  const onBytes = (arrived: number, size: number | undefined) => {
    if (systemClock.monotonic() - saidAt < PROGRESS_MS) return;
    sayNow(`  ${inBytes(arrived)}${size === undefined ? '' : ` of ${inBytes(size)}`}`);
  };
  return { signal, say: sayNow, onBytes };
}
