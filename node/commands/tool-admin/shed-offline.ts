/** What the commands do with repositories of Tool Sheds. They work on the data folder, whether or not its node runs. */

import { join } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { counted } from '../../../protocol/runtime/text/amounts.js';
import { createDatatypes } from '../../formats/datatypes/datatype-registry.js';
import type { NodeOptions } from '../../options.js';
import { createDataTables } from '../../toolbox/data-tables/data-tables.js';
import { CondaCreator, type EnvironmentOutcome, needsEnvironment } from '../../toolbox/requirements/conda-create.js';
import { jobPath } from '../../toolbox/requirements/job-path.js';
import { condaFolder } from '../../toolbox/requirements/programs.js';
import { shedErrors } from '../../toolbox/shed/errors.js';
import type { InstalledRepository } from '../../toolbox/shed/installed.js';
import { Installer, type NewRepository, type Wish } from '../../toolbox/shed/installer.js';
import { keyOf, labelOf, readName, shedHost, shedOf } from '../../toolbox/shed/names.js';
import type { Fetching } from '../../toolbox/shed/repository-files.js';
import type { Listed } from '../../toolbox/shed/tool-list-file.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import { TOOL_FOLDERS } from '../../toolbox/tool-folders.js';
import { type Lacking, lackingOf } from './lacking.js';
import { openToolbox } from './toolbox-offline.js';

export interface NodeFolder {
  options: NodeOptions;
  folder: string;
}

export interface Outcome {
  /** With the revision that it came to mean, where that is known. */
  repository: string;
  state: 'installed' | 'already-installed' | 'failed';
  added: NewRepository[];
  error?: { code: string; message: string };
}

export interface InstallReport {
  outcomes: Outcome[];
  tools: { id: string; section: string }[];
  lacking: Lacking[];
}

/** Each further entry would wait for its tries as well, which for a long list is hours. */
const SILENCES_MAX = 3;

export function tablesOf({ options, folder }: NodeFolder) {
  return { folder: join(folder, TOOL_FOLDERS.tables), adopted: options['tools.dataTables'] };
}

export function installerOf(clock: Clock, place: NodeFolder): Installer {
  return new Installer(
    { clock, path: jobPath(), datatypes: createDatatypes() },
    { tools: join(place.folder, TOOL_FOLDERS.installed), tables: tablesOf(place), sheds: place.options['tools.sheds'] },
  );
}

/** One after the other; a failure is an outcome, and the next one is tried. Rejects only with the signal's reason. */
export async function installEach(
  installer: Pick<Installer, 'install'>,
  entries: readonly Listed[],
  fetching: Fetching,
): Promise<Outcome[]> {
  const outcomes: Outcome[] = [];
  const silences = new Map<string, { count: number; error: unknown }>();
  const one = async (wish: Wish): Promise<Outcome> => {
    const silent = silences.get(wish.shed) ?? { count: 0, error: undefined };
    if (silent.count >= SILENCES_MAX) return failed(labelOf(wish), silent.error);
    silences.delete(wish.shed);
    try {
      const { wanted, added } = await installer.install(wish, fetching);
      return { repository: labelOf(wanted), state: added.length > 0 ? 'installed' : 'already-installed', added };
    } catch (error) {
      fetching.signal.throwIfAborted();
      if (isDomainError(error, 'shed/unreachable')) silences.set(wish.shed, { count: silent.count + 1, error });
      return failed(labelOf(wish), error);
    }
  };
  for (const [index, entry] of entries.entries()) {
    fetching.signal.throwIfAborted();
    const outcome = 'wish' in entry ? await one(entry.wish) : failed(entry.label, entry.error);
    outcomes.push(outcome);
    const state = outcome.state.replace('-', ' ');
    if (entries.length > 1) fetching.say(`[${index + 1}/${entries.length}] ${outcome.repository}: ${state}`);
  }
  return outcomes;
}

function failed(repository: string, error: unknown): Outcome {
  const code = isDomainError(error) ? error.code : 'internal';
  return { repository, state: 'failed', added: [], error: { code, message: describeError(error) } };
}

/** Creates the environments of the chosen tools that need one. */
export async function installPrograms(
  clock: Clock,
  place: NodeFolder,
  choose: (toolbox: Toolbox) => Tool[],
  fetching: Fetching,
): Promise<EnvironmentOutcome[]> {
  const { options, folder } = place;
  const { toolbox, resolver } = await openToolbox(options, folder, silentLogger);
  const tools = choose(toolbox).filter((tool) => needsEnvironment(tool, resolver));
  const settings = { folder: condaFolder(options, folder), channels: options['tools.condaChannels'] };
  return new CondaCreator(
    { clock, random: systemRandom },
    { ...settings, path: jobPath(), environment: process.env },
  ).provide(tools, fetching);
}

export function environmentsText(environments: readonly EnvironmentOutcome[]): string[] {
  return environments.flatMap(({ state, packages, error }) => {
    if (state === 'present') return [];
    return state === 'created'
      ? `Created the environment for ${packages.join(', ')}.`
      : `No environment for ${packages.join(', ')}: ${error}`;
  });
}

/** Where the new tools stand, and what they still lack. */
export async function reportOf(outcomes: Outcome[], place: NodeFolder): Promise<InstallReport> {
  const ids = new Set(outcomes.flatMap(({ added }) => added.flatMap(({ tools }) => tools)));
  if (ids.size === 0) return { outcomes, tools: [], lacking: [] };
  const { toolbox, resolver } = await openToolbox(place.options, place.folder, silentLogger);
  const tools = toolbox.tools().filter(({ id }) => ids.has(id));
  const lacking = lackingOf(tools, { programs: resolver, tables: createDataTables(tablesOf(place)) });
  return { outcomes, lacking, tools: tools.map(({ id, section }) => ({ id, section: section.name })) };
}

export function reportText({ outcomes, tools, lacking }: InstallReport): string[] {
  const sections = new Map(tools.map(({ id, section }) => [id, section]));
  const count = (state: Outcome['state']) => outcomes.filter((one) => one.state === state).length;
  const [only] = outcomes;
  return [
    ...outcomes
      .flatMap(({ added }) => added)
      .flatMap((one) => [
        `Installed ${labelOf(one)} from ${shedHost(one.shed)}, with ${counted(one.tools.length, 'tool')}.`,
        ...one.tools.filter((id) => sections.has(id)).map((id) => `  ${id} is in the section "${sections.get(id)}".`),
        ...one.tables.map((table) => `  The data table ${table} is new.`),
        ...one.notes.map((note) => `  ${note}`),
      ]),
    ...lacking.map(({ message, tools: ids }) => `Still missing for ${ids.join(', ')}: ${message}`),
    ...outcomes.flatMap(({ repository, error }) => (error ? [`Failed: ${repository}: ${error.message}`] : [])),
    ...(outcomes.length > 1
      ? [`${count('installed')} installed, ${count('already-installed')} already installed, ${count('failed')} failed.`]
      : []),
    ...(outcomes.length === 1 && only?.state === 'already-installed'
      ? [`${only.repository} is already installed.`]
      : []),
  ];
}

/** The installed revisions that `OWNER/NAME[@REVISION]` means. Errors: `shed/bad-name`, `shed/not-installed`. */
export function installedAs(
  all: readonly InstalledRepository[],
  text: string,
  shed: string | undefined,
): InstalledRepository[] {
  const named = readName(text);
  if (named === undefined) throw shedErrors('bad-name', { text });
  const found = all
    .filter(({ owner, name }) => owner === named.owner && name === named.name)
    .filter(({ revision }) => named.revision === undefined || revision === named.revision)
    .filter((one) => shed === undefined || shedHost(one.shed) === shedHost(shedOf(shed)));
  if (found.length === 0) throw shedErrors('not-installed', { repository: text });
  return found;
}

/** A wish for the newest revision of each of these repositories. */
export function updatesOf(installed: readonly InstalledRepository[], withDependencies: boolean): Wish[] {
  const newest = new Map(installed.map((one) => [keyOf(one), one]));
  return Array.from(newest.values(), ({ shed, owner, name, section }) => {
    return { shed, owner, name, section, withDependencies };
  });
}
