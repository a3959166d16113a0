/**
 * Installs a named tool set in three stages: the newest revisions, the revisions with the tool versions that the set
 * names, and the programs. Each stage looks at the data folder for what is missing, so a second run resumes the first.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { createDataTables } from '../../toolbox/data-tables/data-tables.js';
import { type CondaEnvironmentResult, findEnvironmentFailure } from '../../toolbox/requirements/conda-create.js';
import type { ToolShedInstaller, ToolShedInstallRequest } from '../../toolbox/shed/installer.js';
import { formatRepositoryLabel, getShedRepositoryKey } from '../../toolbox/shed/names.js';
import type { ToolShedFetchOptions } from '../../toolbox/shed/repository-files.js';
import type { ToolSet, ToolSetMember } from '../../toolbox/shed/sets/tool-sets.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import { stripToolIdVersion } from '../../toolbox/tool-address.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import {
  createOutcomeToolFinder,
  getDataTableLocations,
  installShedRepositories,
  installToolCondaEnvironments,
  type NodeOptionsAndDataFolder,
  type ShedInstallReport,
  type ShedRepositoryInstallOutcome,
} from './shed-offline.js';
import { buildReadinessReport } from './tool-programs.js';
import { openToolbox } from './toolbox-offline.js';
import { findUnmetRequirements } from './unmet-requirements.js';

export interface ToolSetInstallDeps {
  clock: Clock;
  installer: ToolShedInstaller;
  node: NodeOptionsAndDataFolder;
}

export interface ToolSetInstallOptions extends Pick<ToolShedInstallRequest, 'shed' | 'section' | 'withDependencies'> {
  withPrograms: boolean;
}

export interface ToolSetToolOutcome {
  repository: string;
  tool: string;
  /** Null for the newest version of a tool that could not be installed. */
  version: string | null;
  /** `not-offered` is a named version that the Tool Shed does not have. The newest version is used in its place. */
  state: 'installed' | 'not-offered' | 'failed';
  cause?: string;
}

/** `tools` has the newly installed tools, and `lacking` what the set's tools lack. */
export interface ToolSetInstallResult extends ShedInstallReport {
  set: { name: string; tools: ToolSetToolOutcome[] };
  environments: CondaEnvironmentResult[];
}

/** A tool of a set, in a named version or else the newest. */
interface WantedTool {
  member: ToolSetMember;
  shed: string;
  version?: string;
  /** The attempt to install the revision with the tool. Undefined if none was needed. */
  outcome?: ShedRepositoryInstallOutcome | undefined;
}

/** Failures that concern every revision of a repository. */
const REPOSITORY_FAILURES = new Set(['shed/unreachable', 'shed/bad-answer', 'shed/no-repository']);

/** Installs what it can of a set, and returns the outcome for each tool. Rejects only if the signal aborts. */
export async function installToolSet(
  deps: ToolSetInstallDeps,
  set: ToolSet,
  options: ToolSetInstallOptions,
  fetching: ToolShedFetchOptions,
): Promise<ToolSetInstallResult> {
  const { clock, node } = deps;
  const newest = await installNewestRevisions(deps, set, options, fetching);
  const wanted = [...newest, ...(await installNamedVersions(deps, newest, options, fetching))];
  const findSetTools = (toolbox: Toolbox) => wanted.flatMap((one) => findWantedTool(toolbox, one) ?? []);

  const findNewestTools = await createOutcomeToolFinder(
    deps.installer,
    newest.flatMap(({ outcome }) => outcome ?? []),
  );
  // Creating a conda environment takes minutes, so skip the tools of older revisions that the set does not list.
  const chooseTools = (toolbox: Toolbox) => [...findSetTools(toolbox), ...findNewestTools(toolbox)];
  if (options.withPrograms) fetching.say('Installing the programs of the tools.');
  const environments = options.withPrograms
    ? await installToolCondaEnvironments(clock, node, chooseTools, fetching)
    : [];

  const offline = await openToolbox(node.options, node.folder, silentLogger);
  const { toolbox, resolver } = offline;
  const tools = new Map<string, ToolSetToolOutcome>();
  for (const one of wanted) {
    const tool = findWantedTool(toolbox, one);
    const lack = tool && options.withPrograms ? resolver.lacks(tool) : undefined;
    const cause = tool ? lack && describeLack(lack, tool, environments) : await describeAbsence(deps, toolbox, one);
    const failure = isNotOffered(one.outcome) ? 'not-offered' : 'failed';
    const version = tool?.version ?? one.version ?? null;
    const about = { repository: getRepositoryLabel(one.member), tool: one.member.id, version };
    // The key removes the duplicate that arises when the set lists a tool's newest version explicitly.
    tools.set(JSON.stringify(about), { ...about, state: cause ? failure : 'installed', ...(cause && { cause }) });
  }
  const outcomes = [...new Set(wanted.flatMap(({ outcome }) => (outcome && !isNotOffered(outcome) ? outcome : [])))];
  const added = new Set(outcomes.flatMap((outcome) => outcome.added.flatMap((revision) => revision.tools)));
  const tables = createDataTables(getDataTableLocations(node));
  return {
    set: { name: set.name, tools: [...tools.values()] },
    outcomes,
    environments,
    tools: toolbox.tools().flatMap(({ id, section }) => (added.has(id) ? { id, section: section.name } : [])),
    lacking: findUnmetRequirements(findSetTools(toolbox), { programs: resolver, tables }),
    ...buildReadinessReport([...new Set(findSetTools(toolbox))], offline),
  };
}

async function installNewestRevisions(
  { installer }: ToolSetInstallDeps,
  { name, members }: ToolSet,
  options: ToolSetInstallOptions,
  fetching: ToolShedFetchOptions,
): Promise<WantedTool[]> {
  const entries = new Map(members.map((one) => [getRepositoryLabel(one), { wish: buildRequest(one, options) }]));
  fetching.say(`Installing the set ${name}: the newest revisions of ${entries.size} repositories.`);
  const outcomes = await installShedRepositories(installer, [...entries.values()], fetching);
  const byLabel = new Map([...entries.keys()].map((label, index) => [label, outcomes[index]]));
  return members.map((member) => ({ member, shed: options.shed, outcome: byLabel.get(getRepositoryLabel(member)) }));
}

async function installNamedVersions(
  { installer, node }: ToolSetInstallDeps,
  newest: readonly WantedTool[],
  options: ToolSetInstallOptions,
  fetching: ToolShedFetchOptions,
): Promise<WantedTool[]> {
  const { toolbox } = await openToolbox(node.options, node.folder, silentLogger);
  const present: WantedTool[] = [];
  const absent: (WantedTool & { version: string })[] = [];
  for (const { member, shed, outcome } of newest) {
    for (const wanted of member.versions.map((version) => ({ member, shed, version }))) {
      if (findWantedTool(toolbox, wanted)) present.push(wanted);
      else if (!REPOSITORY_FAILURES.has(outcome?.error?.code ?? '')) absent.push(wanted);
    }
  }
  if (absent.length > 0) fetching.say(`Looking for ${pluralise(absent.length, 'other version')} that the set names.`);
  const entries = absent.map(({ member, version }) => ({
    wish: { ...buildRequest(member, options), tool: { id: member.id, version } },
  }));
  const outcomes = await installShedRepositories(installer, entries, fetching, (outcome, index) => {
    const state = isNotOffered(outcome) ? 'not in the Tool Shed' : outcome.state.replace('-', ' ');
    return `${absent[index]?.member.id} ${absent[index]?.version}: ${state}`;
  });
  return [...present, ...absent.map((wanted, index) => ({ ...wanted, outcome: outcomes[index] }))];
}

function buildRequest(
  { owner, name, section: label }: ToolSetMember,
  { shed, section, withDependencies }: ToolSetInstallOptions,
): ToolShedInstallRequest {
  return { shed, owner, name, section: section ?? { label }, withDependencies };
}

function findWantedTool(toolbox: Toolbox, { member, shed, version }: WantedTool): Tool | undefined {
  const id = `${getShedRepositoryKey({ ...member, shed })}/${member.id}`;
  const versions = toolbox.tools().filter((tool) => stripToolIdVersion(tool.id) === id);
  return versions.find((tool) => version === undefined || tool.version === version);
}

function getRepositoryLabel({ owner, name }: ToolSetMember): string {
  return formatRepositoryLabel({ owner, name });
}

function isNotOffered(outcome: ShedRepositoryInstallOutcome | undefined): boolean {
  return outcome?.error?.code === 'shed/no-version';
}

function describeLack(lack: string, tool: Tool, environments: readonly CondaEnvironmentResult[]): string {
  const failed = findEnvironmentFailure(tool, environments);
  return failed ? `Could not create the environment for ${failed.packages.join(', ')}: ${failed.error}` : `${lack}.`;
}

/** Explains why the toolbox does not have a tool. */
async function describeAbsence(
  { installer }: ToolSetInstallDeps,
  toolbox: Toolbox,
  { member, shed, outcome }: WantedTool,
): Promise<string> {
  if (outcome?.error) return outcome.error.message;
  const revisions = await installer.folder.revisionsOf({ ...member, shed });
  const files = revisions.find((one) => formatRepositoryLabel(one) === outcome?.repository)?.files;
  const skipped = toolbox
    .problems()
    .filter(({ file }) => files !== undefined && !isOutsideFolder(files, file))
    .map(({ message }) => message.replaceAll(`${files}/`, ''));
  return [`${outcome?.repository} has no such tool that this node can load.`, ...skipped].join(' ');
}
