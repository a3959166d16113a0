/**
 * The Tool Shed commands: `galaxy-node tool install` by name, `update`, `remove` and `repositories`. The node may be
 * running or stopped.
 */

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

/** Argument that selects the bundled list of tutorial tools. */
const TUTORIALS = 'tutorials';
const PROGRESS_MS = 3000;
export const INTERRUPTED = 'Interrupted. Completed installations are kept; run the command again to install the rest.';
const loadAdmin = () => import('../../node/commands/tool-admin/shed-offline.js');

/**
 * Whether the argument refers to a Tool Shed rather than a local path. A mistyped path such as `tools/seqk` looks like
 * OWNER/NAME, so it counts as a path if `tools` exists.
 */
export function isFromShed(target: string, flags: InstallFlags): boolean {
  if (flags.list || flags.shed !== undefined) return true;
  if (existsSync(target)) return false;
  if (target === TUTORIALS) return true;
  if (readToolId(target) !== undefined || /^[^/]+\/[^/]+@/.test(target)) return true;
  return (
    readName(target) !== undefined && !/\.(?:xml|ya?ml|lock)$/.test(target) && !existsSync(target.split('/')[0] ?? '')
  );
}

export function installFromShed(
  target: string,
  flags: InstallFlags,
  optionsOf: OptionsOf<NodeOptions>,
): Promise<never> {
  return runInterruptible(
    async (signal) => {
      const { place, installer } = await open(optionsOf(flags));
      const sheds = [...(flags.shed === undefined ? [] : [flags.shed]), ...place.options['tools.sheds'], MAIN_SHED];
      const section = flags.section === undefined ? undefined : { label: flags.section.trim().slice(0, 255) };
      const defaults = { shed: shedOf(sheds[0] ?? MAIN_SHED), section, withDependencies: flags.dependencies };
      if (target === TUTORIALS && !(flags.list && existsSync(target))) {
        const entries = await readListFile(join(packageRoot(), 'node/toolbox/tools/tutorials.yml'), defaults);
        return installAll(installer, entries, { place, flags: { programs: true, ...flags }, signal });
      }
      if (flags.list) return installAll(installer, await readListFile(target, defaults), { place, flags, signal });
      const byId = readToolId(target);
      // The tool id may come from an untrusted workflow, so its Tool Shed must be one of the configured ones.
      const named = byId ? { ...byId, shed: listedShed(byId.shed, sheds) } : readName(target);
      if (named === undefined) throw shedErrors('bad-name', { text: target });
      const { wanted, added } = await installer.install({ ...defaults, ...named }, fetching(signal));
      const state = added.length > 0 ? 'installed' : 'already-installed';
      return finishAndReport([{ repository: labelOf(wanted), state, added }], place, flags, signal);
    },
    { ...flags, interrupted: INTERRUPTED },
  );
}

export function addShedCommands(tool: Command, optionsOf: OptionsOf<NodeOptions>): void {
  dataFlags(tool.command('update'))
    .description('Install the newest revision of Tool Shed repositories. Older revisions stay installed.')
    .argument('[repository...]', 'OWNER/NAME; by default all that are installed')
    .option('--shed <url>', 'only repositories of this Tool Shed')
    .option('--check', 'only list the repositories that have a newer revision')
    .option('--no-dependencies', 'do not install repository dependencies')
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool update devteam/fastqc\n')
    .action((names: string[], flags: InstallFlags & { check?: boolean }) =>
      runInterruptible(
        async (signal) => {
          const { place, installer } = await open(optionsOf(flags));
          const { installedAs, updatesOf } = await loadAdmin();
          const host = flags.shed === undefined ? undefined : shedHost(shedOf(flags.shed));
          const all = (await installer.folder.all()).filter(({ shed }) => (host ?? shedHost(shed)) === shedHost(shed));
          const chosen = names.length === 0 ? all : names.flatMap((name) => installedAs(all, name, undefined));
          const requests = updatesOf(chosen, flags.dependencies);
          if (flags.check) return checkUpdates(installer, requests, flags, signal);
          const entries = requests.map((request) => ({ wish: request }));
          return installAll(installer, entries, { place, flags, signal });
        },
        { ...flags, interrupted: INTERRUPTED },
      ),
    );

  dataFlags(tool.command('remove'))
    .description('Remove a Tool Shed repository. Its data tables and dependencies stay installed.')
    .argument('<repository>', 'OWNER/NAME, or OWNER/NAME@REVISION')
    .option('--shed <url>', 'the Tool Shed that the repository came from')
    .option('--all', 'remove all revisions of the repository')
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
          ...neededBy.map(
            (one) => `${one} depends on the removed repository, and will reinstall it when installed or updated.`,
          ),
        ]);
        return 0;
      }, flags),
    );

  dataFlags(tool.command('repositories'))
    .description('List all installed Tool Shed repositories and revisions.')
    .option('--yaml', 'print a tool list for `tool install --list` and Ephemeris')
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool repositories --yaml > tool_list.yaml.lock\n')
    .action((flags: CommonFlags & { yaml?: boolean }) =>
      runCommand(async () => {
        const { installer } = await open(optionsOf(flags));
        const repositories = await installer.folder.all((file, error) =>
          printProgress(`${file}: ${describeError(error)}`),
        );
        const { toolListText } = await import('../../node/toolbox/shed/tool-list-file.js');
        printResult(flags, { repositories }, () => {
          if (flags.yaml) return [toolListText(repositories).trimEnd()];
          if (repositories.length === 0) return ['No Tool Shed repositories are installed.'];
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

/**
 * Reads a YAML tool list.
 * @throws `shed/bad-list`
 */
async function readListFile(
  file: string,
  defaults: Pick<Wish, 'shed' | 'section' | 'withDependencies'>,
): Promise<Listed[]> {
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
  for (const note of notes) printProgress(note);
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
  return finishAndReport(outcomes, place, flags, signal);
}

async function finishAndReport(
  outcomes: Outcome[],
  place: NodeFolder,
  flags: InstallFlags,
  signal: AbortSignal,
): Promise<number> {
  const { environmentsText, installPrograms, reportOf, reportText } = await loadAdmin();
  const labels = new Set(outcomes.flatMap(({ repository, added }) => [repository, ...added.map(labelOf)]));
  const chosen = (toolbox: Toolbox) =>
    toolbox.tools().filter(({ repository }) => repository && labels.has(labelOf(repository)));
  const environments = flags.programs ? await installPrograms(systemClock, place, chosen, fetching(signal)) : [];
  // Reload even if nothing new was installed: an earlier command may have exited before notifying the node.
  const reloaded = await reload(place.folder);
  const report = await reportOf(outcomes, place);
  const when = reloaded
    ? 'The running node has loaded the new tools.'
    : 'The node will load the new tools at its next start.';
  printResult(flags, { ...report, environments, reloaded }, () => [
    ...(outcomes.length === 0 ? ['There is nothing to install.'] : reportText(report).map(withoutControlCharacters)),
    ...environmentsText(environments).map(withoutControlCharacters),
    ...(report.tools.length > 0 ? [when] : []),
  ]);
  return [...outcomes, ...environments].some(({ state }) => state === 'failed') ? 1 : 0;
}

async function checkUpdates(
  installer: Installer,
  requests: readonly Wish[],
  flags: CommonFlags,
  signal: AbortSignal,
): Promise<number> {
  const newer: string[] = [];
  const failed: string[] = [];
  for (const request of requests) {
    try {
      const revision = await installer.client.choose(request, signal);
      const held = await installer.folder.revisionsOf(request);
      if (!held.some((one) => one.revision === revision)) newer.push(labelOf({ ...request, revision }));
    } catch (error) {
      signal.throwIfAborted();
      failed.push(`${labelOf(request)}: ${describeError(error)}`);
    }
  }
  printResult(flags, { newer, failed }, () => [
    ...newer.map((one) => `${one} is newer than the installed revision.`),
    ...failed.map((one) => `Failed: ${one}`),
    ...(newer.length + failed.length === 0 ? ['There are no newer revisions.'] : []),
  ]);
  return failed.length > 0 ? 1 : 0;
}

/** Makes a running node reload its tools. Returns false if the node is stopped. */
export async function reload(folder: string): Promise<boolean> {
  if (DataFolder.running(folder) === undefined) return false;
  await callControl(folder, 'reload-tools', {});
  return true;
}

/** Progress goes to standard error, so that the result can be piped. */
function printProgress(line: string): void {
  process.stderr.write(`${printable(line)}\n`);
}

export function fetching(signal: AbortSignal) {
  let printedAt = systemClock.monotonic();
  const printNow = (line: string) => {
    printedAt = systemClock.monotonic();
    printProgress(line);
  };
  const onBytes = (arrived: number, size: number | undefined) => {
    if (systemClock.monotonic() - printedAt < PROGRESS_MS) return;
    printNow(`  ${inBytes(arrived)}${size === undefined ? '' : ` of ${inBytes(size)}`}`);
  };
  return { signal, say: printNow, onBytes };
}
