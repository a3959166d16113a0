/**
 * The Tool Shed commands: `galaxy-node tool install` by name, `update`, `remove` and `repositories`. The node may be
 * running or stopped.
 */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Command } from 'commander';
import type {
  NodeOptionsAndDataFolder,
  ShedRepositoryInstallOutcome,
} from '../../node/commands/tool-admin/shed-offline.js';
import type { NodeOptions } from '../../node/options.js';
import { toolShedErrors } from '../../node/toolbox/shed/errors.js';
import type { ToolShedInstaller, ToolShedInstallRequest } from '../../node/toolbox/shed/installer.js';
import {
  formatRepositoryLabel,
  getShedRepositoryKey,
  MAIN_TOOL_SHED_URL,
  parseShedOrigin,
  parseShedRepositoryName,
  requireAllowedShed,
  shedHost,
  toolIdToRevisionSelector,
} from '../../node/toolbox/shed/names.js';
import {
  findToolSet,
  TOOL_SET_NAMES,
  type ToolSet,
  TUTORIALS_LIST_NAME,
} from '../../node/toolbox/shed/sets/tool-sets.js';
import type { EphemerisToolListEntry } from '../../node/toolbox/shed/tool-list-file.js';
import type { Toolbox } from '../../node/toolbox/tool.js';
import { stripToolIdVersion } from '../../node/toolbox/tool-address.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { describeError, sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { formatBytes, formatUtcDateTime } from '../../protocol/runtime/text/amounts.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { formatColumns } from '../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { printNotice } from '../cli/printed-commands.js';
import { runCommandAndExit, runInterruptible } from '../cli/run.js';
import { ensurePrerequisites, INSTALL_CONDA_FLAG, type PrerequisiteFlags } from './tool-prerequisites.js';
import { allowToolReports, formatReportConsent, type ReportFlags } from './tool-reports.js';

export interface ToolInstallFlags extends ReportFlags, PrerequisiteFlags {
  shed?: string;
  section?: string;
  list?: boolean;
  programs?: boolean;
  dependencies: boolean;
}

interface Installation {
  place: NodeOptionsAndDataFolder;
  flags: ToolInstallFlags;
  signal: AbortSignal;
  /** For an update without a flag for programs: the versionless ids of the tools that get theirs. */
  supplied?: ReadonlySet<string> | undefined;
  isUpdate?: true;
}

const PROGRESS_MS = 3000;
export const TOOL_INSTALL_INTERRUPTED_MESSAGE =
  'Interrupted. Completed installations are kept; run the command again to install the rest.';
const loadAdmin = () => import('../../node/commands/tool-admin/shed-offline.js');

/**
 * Whether the argument refers to a Tool Shed rather than a local path. A mistyped path such as `tools/seqk` looks like
 * OWNER/NAME, so it counts as a path if `tools` exists.
 */
export function isToolShedReference(target: string, flags: ToolInstallFlags): boolean {
  if (flags.list || flags.shed !== undefined) return true;
  if (existsSync(target)) return false;
  if (TOOL_SET_NAMES.includes(target)) return true;
  if (toolIdToRevisionSelector(target) !== undefined || /^[^/]+\/[^/]+@/.test(target)) return true;
  return (
    parseShedRepositoryName(target) !== undefined &&
    !/\.(?:xml|ya?ml|lock)$/.test(target) &&
    !existsSync(target.split('/')[0] ?? '')
  );
}

export function installFromShed(
  target: string,
  flags: ToolInstallFlags,
  optionsOf: OptionsResolver<NodeOptions>,
): Promise<never> {
  return runInterruptible(
    async (signal) => {
      const { place, installer } = await openShedInstaller(optionsOf(flags));
      const sheds = [
        ...(flags.shed === undefined ? [] : [flags.shed]),
        ...place.options['tools.sheds'],
        MAIN_TOOL_SHED_URL,
      ];
      const section = flags.section === undefined ? undefined : { label: flags.section.trim().slice(0, 255) };
      const defaults = {
        shed: parseShedOrigin(sheds[0] ?? MAIN_TOOL_SHED_URL),
        section,
        withDependencies: flags.dependencies,
      };
      if (target === TUTORIALS_LIST_NAME && !(flags.list && existsSync(target))) {
        const entries = await readListFile(join(packageRoot(), 'node/toolbox/tools/tutorials.yml'), defaults);
        return installAll(installer, entries, { place, flags: { programs: true, ...flags }, signal });
      }
      if (flags.list) return installAll(installer, await readListFile(target, defaults), { place, flags, signal });
      const set = findToolSet(target);
      if (set) return installSet(installer, set, defaults, { place, flags, signal });
      const byId = toolIdToRevisionSelector(target);
      // The tool id may come from an untrusted workflow, so its Tool Shed must be one of the configured ones.
      const named = byId ? { ...byId, shed: requireAllowedShed(byId.shed, sheds) } : parseShedRepositoryName(target);
      if (named === undefined) {
        throw toolShedErrors('bad-name', { text: target, sets: ` The tool sets are ${TOOL_SET_NAMES.join(', ')}.` });
      }
      const request = { ...defaults, ...named };
      await prepareMachine(installer, [request], { place, flags, signal });
      const result = await installer.install(request, createShedDownloadProgressPrinter(signal));
      return finishAndReport(installer, [(await loadAdmin()).toInstallOutcome(result)], { place, flags, signal });
    },
    { ...flags, interrupted: TOOL_INSTALL_INTERRUPTED_MESSAGE },
  );
}

export function addShedCommands(tool: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  addCommonFlags(tool.command('update'))
    .description(
      'Install the newest revision of Tool Shed repositories. Those with older tool versions stay installed.',
    )
    .argument('[repository...]', 'OWNER/NAME; by default all that are installed')
    .option('--shed <url>', 'only repositories of this Tool Shed')
    .option('--check', 'only list the repositories that have a newer revision')
    .option('--no-dependencies', 'do not install repository dependencies')
    .option('--programs', 'install the programs of all updated tools, and not only of those that had theirs installed')
    .option('--no-programs', 'install no programs')
    .option(...INSTALL_CONDA_FLAG)
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool update devteam/fastqc\n')
    .action((names: string[], flags: ToolInstallFlags & { check?: boolean }) =>
      runInterruptible(
        async (signal) => {
          const { place, installer } = await openShedInstaller(optionsOf(flags));
          const { findInstalledRevisions, buildShedUpdateRequests, addCorrections, listToolsWithOwnPrograms } =
            await loadAdmin();
          const host = flags.shed === undefined ? undefined : shedHost(parseShedOrigin(flags.shed));
          const all = (await installer.folder.all()).filter(({ shed }) => (host ?? shedHost(shed)) === shedHost(shed));
          const chosen =
            names.length === 0 ? all : names.flatMap((name) => findInstalledRevisions(all, name, undefined));
          const requests = buildShedUpdateRequests(chosen, flags.dependencies);
          if (flags.check) return checkUpdates(installer, requests, flags, signal);
          const withCorrections = await addCorrections(installer, requests, createShedDownloadProgressPrinter(signal));
          const entries = withCorrections.map((request) => ({ wish: request }));
          const supplied = flags.programs === undefined ? await listToolsWithOwnPrograms(place) : undefined;
          return installAll(installer, entries, { place, flags, signal, supplied, isUpdate: true });
        },
        { ...flags, interrupted: TOOL_INSTALL_INTERRUPTED_MESSAGE },
      ),
    );

  addCommonFlags(tool.command('remove'))
    .description('Remove a Tool Shed repository. Its data tables and dependencies stay installed.')
    .argument('<repository>', 'OWNER/NAME, or OWNER/NAME@REVISION')
    .option('--shed <url>', 'the Tool Shed that the repository came from')
    .option('--all', 'remove all revisions of the repository')
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool remove devteam/fastqc --all\n')
    .action((name: string, flags: CommonCliFlags & { shed?: string; all?: boolean }) =>
      runCommandAndExit(async () => {
        const { place, installer } = await openShedInstaller(optionsOf(flags));
        const all = await installer.folder.all();
        const removed = (await loadAdmin()).findInstalledRevisions(all, name, flags.shed);
        if (removed.length > 1 && !flags.all) {
          const revisions = removed.map(({ revision, shed }) => `${revision} from ${shedHost(shed)}`).join(', ');
          throw toolShedErrors('which-revision', { repository: name, revisions });
        }
        for (const one of removed) await installer.folder.remove(one);
        const reloaded = await reloadToolsIfRunning(place.folder);
        const left = all.filter((one) => !removed.includes(one));
        const gone = new Set(removed.map(getShedRepositoryKey));
        for (const one of left) gone.delete(getShedRepositoryKey(one));
        const neededBy = left
          .filter(({ needs }) => needs.some((one) => gone.has(getShedRepositoryKey(one))))
          .map(formatRepositoryLabel);
        printResult(flags, { removed, neededBy, reloaded }, () => [
          ...removed.map((one) => `Removed ${formatRepositoryLabel(one)}.`),
          ...neededBy.map(
            (one) => `${one} depends on the removed repository, and will reinstall it when installed or updated.`,
          ),
        ]);
        return 0;
      }, flags),
    );

  addCommonFlags(tool.command('repositories'))
    .description('List all installed Tool Shed repositories and revisions.')
    .option('--yaml', 'print a tool list for `tool install --list` and Ephemeris')
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool repositories --yaml > tool_list.yaml.lock\n')
    .action((flags: CommonCliFlags & { yaml?: boolean }) =>
      runCommandAndExit(async () => {
        const { installer } = await openShedInstaller(optionsOf(flags));
        const repositories = await installer.folder.all((file, error) =>
          printProgress(`${file}: ${describeError(error)}`),
        );
        const { serializeEphemerisToolList } = await import('../../node/toolbox/shed/tool-list-file.js');
        printResult(flags, { repositories }, () => {
          if (flags.yaml) return [serializeEphemerisToolList(repositories).trimEnd()];
          if (repositories.length === 0) return ['No Tool Shed repositories are installed.'];
          const rows = repositories.map((one) => [
            formatRepositoryLabel(one),
            shedHost(one.shed),
            formatUtcDateTime(one.installedAt),
          ]);
          return formatColumns([['REPOSITORY', 'TOOL SHED', 'INSTALLED'], ...rows]);
        });
        return 0;
      }, flags),
    );
}

export async function openShedInstaller(
  place: NodeOptionsAndDataFolder,
): Promise<{ place: NodeOptionsAndDataFolder; installer: ToolShedInstaller }> {
  DataFolder.open(place.folder, 'node');
  return { place, installer: (await loadAdmin()).createOfflineShedInstaller(systemClock, place) };
}

/**
 * Reads a YAML tool list.
 * @throws `shed/bad-list`
 */
async function readListFile(
  file: string,
  defaults: Pick<ToolShedInstallRequest, 'shed' | 'section' | 'withDependencies'>,
): Promise<EphemerisToolListEntry[]> {
  const { parseEphemerisToolList } = await import('../../node/toolbox/shed/tool-list-file.js');
  const { decodeWrapperXmlBytes } = await import('../../node/toolbox/wrapper/xml-bytes.js');
  let bytes: Buffer;
  try {
    bytes = readFileSync(file);
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    const reason = code === 'ENOENT' ? 'there is no such file' : `it cannot be read (${code})`;
    throw toolShedErrors('bad-list', { file, reason }, { cause });
  }
  const { entries, notes } = parseEphemerisToolList(decodeWrapperXmlBytes(bytes, file), file, defaults);
  for (const note of notes) printProgress(note);
  return entries;
}

/** Checks the prerequisites for these requests. Each new repository is expected to need one environment. */
async function prepareMachine(
  installer: ToolShedInstaller,
  requests: readonly ToolShedInstallRequest[],
  { place, flags, signal, supplied }: Installation,
  { needsPackages = false } = {},
): Promise<void> {
  const installed = await installer.folder.all();
  const isInstalled = (request: ToolShedInstallRequest) =>
    installed.some(
      (one) =>
        getShedRepositoryKey(one) === getShedRepositoryKey(request) &&
        (request.revision ?? one.revision) === one.revision,
    );
  const fresh = requests.filter((request) => !isInstalled(request));
  const withPrograms = flags.programs ?? (supplied?.size ?? 0) > 0;
  const needs = {
    needsMercurial: fresh.some(({ shed }) => shed === MAIN_TOOL_SHED_URL),
    environments: withPrograms ? Math.max(1, new Set(fresh.map(getShedRepositoryKey)).size) : 0,
    needsPackages,
  };
  await ensurePrerequisites(place, needs, flags, signal);
}

async function installAll(
  installer: ToolShedInstaller,
  entries: readonly EphemerisToolListEntry[],
  installation: Installation,
): Promise<number> {
  const { place, signal } = installation;
  await prepareMachine(
    installer,
    entries.flatMap((entry) => ('wish' in entry ? entry.wish : [])),
    installation,
  );
  const { installShedRepositories } = await loadAdmin();
  const outcomes = await installShedRepositories(installer, entries, createShedDownloadProgressPrinter(signal)).catch(
    async (error: unknown) => {
      await reloadToolsIfRunning(place.folder);
      throw error;
    },
  );
  return finishAndReport(installer, outcomes, installation);
}

async function installSet(
  installer: ToolShedInstaller,
  set: ToolSet,
  defaults: Pick<ToolShedInstallRequest, 'shed' | 'section' | 'withDependencies'>,
  { place, flags, signal }: Installation,
): Promise<number> {
  const requests = set.members.map(({ owner, name }) => ({ ...defaults, owner, name }));
  const installation = { place, flags: { programs: true, ...flags }, signal };
  await prepareMachine(installer, requests, installation, { needsPackages: true });
  const { installToolSet } = await import('../../node/commands/tool-admin/tool-set-install.js');
  const { formatToolSetReport, hasToolSetFailure } = await import('../../node/commands/tool-admin/tool-set-report.js');
  const result = await installToolSet(
    { clock: systemClock, installer, node: place },
    set,
    { ...defaults, withPrograms: flags.programs ?? true },
    createShedDownloadProgressPrinter(signal),
  ).catch(async (error: unknown) => {
    await reloadToolsIfRunning(place.folder);
    throw error;
  });
  const reloaded = await reloadToolsIfRunning(place.folder);
  const prefixes = requests.map((request) => `${getShedRepositoryKey(request)}/`);
  const findTools = (toolbox: Toolbox) =>
    toolbox.tools().filter(({ id }) => prefixes.some((one) => id.startsWith(one)));
  const reports = await allowToolReports(installation, findTools, { asks: true });
  printResult(flags, { ...result, reports, reloaded }, () => [
    ...formatToolSetReport(result).map(withoutControlCharacters),
    ...formatReportConsent(reports),
    ...(result.tools.length > 0 ? [describeReload(reloaded)] : []),
  ]);
  return hasToolSetFailure(result) ? 1 : 0;
}

export function describeReload(reloaded: boolean): string {
  return reloaded
    ? 'The running node has loaded the new tools.'
    : 'The node will load the new tools at its next start.';
}

async function finishAndReport(
  installer: ToolShedInstaller,
  outcomes: ShedRepositoryInstallOutcome[],
  { place, flags, signal, supplied, isUpdate }: Installation,
): Promise<number> {
  const { createOutcomeToolFinder, installToolCondaEnvironments, buildShedInstallReport, formatShedInstallReport } =
    await loadAdmin();
  const { formatCondaOutcomes } = await import('../../node/commands/tool-admin/tool-programs.js');
  const findTools = await createOutcomeToolFinder(installer, outcomes);
  const chosen = (toolbox: Toolbox) =>
    findTools(toolbox).filter(({ id }) => supplied?.has(stripToolIdVersion(id)) ?? true);
  const environments =
    flags.programs || supplied?.size
      ? await installToolCondaEnvironments(systemClock, place, chosen, createShedDownloadProgressPrinter(signal))
      : [];
  // Reload even if nothing new was installed: an earlier command may have exited before notifying the node.
  const reloaded = await reloadToolsIfRunning(place.folder);
  const report = await buildShedInstallReport(outcomes, place, findTools);
  const reports = isUpdate ? undefined : await allowToolReports({ place, flags, signal }, findTools, { asks: false });
  printResult(flags, { ...report, environments, reports, reloaded }, () => [
    ...(outcomes.length === 0
      ? ['There is nothing to install.']
      : formatShedInstallReport(report).map(withoutControlCharacters)),
    ...formatCondaOutcomes(environments).map(withoutControlCharacters),
    ...(reports ? formatReportConsent(reports) : []),
    ...(report.tools.length > 0 ? [describeReload(reloaded)] : []),
  ]);
  return [...outcomes, ...environments].some(({ state }) => state === 'failed') ? 1 : 0;
}

async function checkUpdates(
  installer: ToolShedInstaller,
  requests: readonly ToolShedInstallRequest[],
  flags: CommonCliFlags,
  signal: AbortSignal,
): Promise<number> {
  const newer: string[] = [];
  const failed: string[] = [];
  for (const request of requests) {
    try {
      newer.push(...(await installer.listUpdates(request, createShedDownloadProgressPrinter(signal))));
    } catch (error) {
      signal.throwIfAborted();
      failed.push(`${formatRepositoryLabel(request)}: ${describeError(error)}`);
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
export async function reloadToolsIfRunning(folder: string): Promise<boolean> {
  if (DataFolder.running(folder) === undefined) return false;
  await sendControlCommand(folder, 'reload-tools', {});
  return true;
}

/** Progress goes to standard error, so that the result can be piped. */
function printProgress(line: string): void {
  printNotice(sanitiseForDisplay(line));
}

export function createShedDownloadProgressPrinter(signal: AbortSignal) {
  let printedAt = systemClock.monotonic();
  const printNow = (line: string) => {
    printedAt = systemClock.monotonic();
    printProgress(line);
  };
  const onBytes = (arrived: number, size: number | undefined) => {
    if (systemClock.monotonic() - printedAt < PROGRESS_MS) return;
    printNow(`  ${formatBytes(arrived)}${size === undefined ? '' : ` of ${formatBytes(size)}`}`);
  };
  return { signal, say: printNow, onBytes };
}
