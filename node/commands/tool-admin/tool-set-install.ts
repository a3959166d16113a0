/**
 * Installs a named tool set in three stages: the newest revisions, the revisions with the tool versions that the set
 * names, and the programs. Each stage looks at the data folder for what is missing, so a second run resumes the first.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { type CondaEnvironmentResult, findEnvironmentFailure } from '../../toolbox/requirements/conda-create.js';
import type { ToolShedInstaller, ToolShedInstallRequest } from '../../toolbox/shed/installer.js';
import { formatRepositoryLabel, getShedRepositoryKey } from '../../toolbox/shed/names.js';
import type { ToolShedFetchOptions } from '../../toolbox/shed/repository-files.js';
import type { ToolSet, ToolSetMember } from '../../toolbox/shed/sets/tool-sets.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import { shortToolId, stripToolIdVersion } from '../../toolbox/tool-address.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import {
  buildShedInstallReport,
  formatCondaOutcomes,
  installShedRepositories,
  installToolCondaEnvironments,
  type NodeOptionsAndDataFolder,
  type ShedInstallReport,
  type ShedRepositoryInstallOutcome,
} from './shed-offline.js';
import { openToolbox } from './toolbox-offline.js';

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

export interface ToolSetInstallResult extends ShedInstallReport {
  set: { name: string; tools: ToolSetToolOutcome[] };
  environments: CondaEnvironmentResult[];
}

/** A tool of a set, in a named version or else the newest. */
interface WantedTool {
  member: ToolSetMember;
  version?: string;
  /** The attempt to install the revision with the tool. Undefined if none was needed. */
  outcome?: ShedRepositoryInstallOutcome | undefined;
}

/** Installs what it can of a set, and returns the outcome for each tool. Rejects only if the signal aborts. */
export async function installToolSet(
  { clock, installer, node }: ToolSetInstallDeps,
  set: ToolSet,
  { withPrograms, shed, section, withDependencies }: ToolSetInstallOptions,
  fetching: ToolShedFetchOptions,
): Promise<ToolSetInstallResult> {
  const buildRequest = ({ owner, name, section: label }: ToolSetMember): ToolShedInstallRequest => {
    return { shed, owner, name, section: section ?? { label }, withDependencies };
  };
  const findTool = (toolbox: Toolbox, { member, version }: WantedTool): Tool | undefined => {
    const id = `${getShedRepositoryKey({ ...member, shed })}/${member.id}`;
    const versions = toolbox.tools().filter((tool) => stripToolIdVersion(tool.id) === id);
    return versions.find((tool) => version === undefined || tool.version === version);
  };
  const open = async () => (await openToolbox(node.options, node.folder, silentLogger)).toolbox;

  const repositories = new Map(set.members.map((member) => [getLabel(member), { wish: buildRequest(member) }]));
  fetching.say(`Installing the set ${set.name}: the newest revisions of ${repositories.size} repositories.`);
  const newestOutcomes = await installShedRepositories(installer, [...repositories.values()], fetching);
  const labels = [...repositories.keys()];
  const newest = set.members.map((member) => ({ member, outcome: newestOutcomes[labels.indexOf(getLabel(member))] }));

  const named = newest
    .filter(({ outcome }) => outcome?.state !== 'failed')
    .flatMap(({ member }) => member.versions.map((version): WantedTool & { version: string } => ({ member, version })));
  let toolbox = await open();
  const absent = named.filter((wanted) => findTool(toolbox, wanted) === undefined);
  if (absent.length > 0) fetching.say(`Looking for ${pluralise(absent.length, 'older version')} that the set names.`);
  const requests = absent.map(({ member, version }) => ({
    wish: { ...buildRequest(member), tool: { id: member.id, version } },
  }));
  const olderOutcomes = await installShedRepositories(installer, requests, fetching, (outcome) =>
    isNotOffered(outcome) ? 'the Tool Shed does not have the version' : undefined,
  );
  for (const [index, wanted] of absent.entries()) wanted.outcome = olderOutcomes[index];
  if (absent.length > 0) toolbox = await open();

  const newestRevisions = new Set(newestOutcomes.map(({ repository }) => repository));
  // Of an older revision, only the named tools get their programs, because each environment takes minutes to create.
  const chooseTools = (opened: Toolbox) => [
    ...[...newest, ...named].flatMap((wanted) => findTool(opened, wanted) ?? []),
    ...opened.tools().filter(({ repository }) => repository && newestRevisions.has(formatRepositoryLabel(repository))),
  ];
  if (withPrograms) fetching.say('Installing the programs of the tools.');
  const environments = withPrograms ? await installToolCondaEnvironments(clock, node, chooseTools, fetching) : [];

  const tools = new Map<string, ToolSetToolOutcome>();
  for (const wanted of [...newest, ...named] as WantedTool[]) {
    const { member, outcome } = wanted;
    const tool = findTool(toolbox, wanted);
    const version = tool?.version ?? wanted.version ?? null;
    const cause =
      outcome?.error?.message ??
      (tool ? describeProgramFailure(tool, environments) : await describeAbsence(installer, toolbox, shed, wanted));
    const failure = outcome && isNotOffered(outcome) ? 'not-offered' : 'failed';
    const about = { repository: getLabel(member), tool: member.id, version };
    const key = JSON.stringify(about);
    if (!tools.has(key)) tools.set(key, { ...about, state: cause ? failure : 'installed', ...(cause && { cause }) });
  }
  const outcomes = [...newestOutcomes, ...olderOutcomes.filter((outcome) => !isNotOffered(outcome))];
  const report = await buildShedInstallReport(outcomes, node);
  return { ...report, set: { name: set.name, tools: [...tools.values()] }, environments };
}

function getLabel({ owner, name }: ToolSetMember): string {
  return formatRepositoryLabel({ owner, name });
}

function isNotOffered({ error }: ShedRepositoryInstallOutcome): boolean {
  return error?.code === 'shed/no-version';
}

function describeProgramFailure(tool: Tool, environments: readonly CondaEnvironmentResult[]): string | undefined {
  const failed = findEnvironmentFailure(tool, environments);
  return failed && `Could not create the environment for ${failed.packages.join(', ')}: ${failed.error}`;
}

/** Explains why an installed revision did not provide the tool. */
async function describeAbsence(
  installer: ToolShedInstaller,
  toolbox: Toolbox,
  shed: string,
  { member, outcome }: WantedTool,
): Promise<string> {
  const revisions = await installer.folder.revisionsOf({ ...member, shed });
  const files = revisions.find((one) => formatRepositoryLabel(one) === outcome?.repository)?.files;
  const skipped = toolbox
    .problems()
    .filter(({ file }) => files !== undefined && !isOutsideFolder(files, file))
    .map(({ message }) => message.replaceAll(`${files}/`, ''));
  return [`${outcome?.repository} has no such tool that this node can load.`, ...skipped].join(' ');
}

/** Formats the result. Failures come last, so that they stay on the screen. */
export function formatToolSetReport({ set, outcomes, environments, lacking }: ToolSetInstallResult): string[] {
  const { name, tools } = set;
  const describe = ({ tool, version, repository }: ToolSetToolOutcome) =>
    `${tool}${version === null ? '' : ` ${version}`} (${repository})`;
  const withState = (wanted: ToolSetToolOutcome['state']) => tools.filter(({ state }) => state === wanted);
  const [notOffered, failed] = [withState('not-offered'), withState('failed')];
  const countTools = (some: ToolSetToolOutcome[]) => new Set(some.map((one) => `${one.repository}/${one.tool}`)).size;
  const [total, failures] = [countTools(tools), countTools(failed)];
  return [
    ...outcomes
      .flatMap(({ added }) => added)
      .flatMap((one) => [
        `Installed ${formatRepositoryLabel(one)}, with ${pluralise(one.tools.length, 'tool')}.`,
        ...one.notes.map((note) => `  ${note}`),
      ]),
    ...formatCondaOutcomes(environments),
    ...lacking.map(({ message, tools: ids }) => `Still missing for ${summariseToolIds(ids)}: ${message}`),
    ...notOffered.map((one) => `The Tool Shed does not have ${describe(one)}; the newest version is used instead.`),
    ...failed.map((one) => `Failed: ${describe(one)}: ${one.cause}`),
    failures === 0
      ? `All ${total} tools of the set ${name} are installed.`
      : `${total - failures} of the ${total} tools of the set ${name} are installed, and ${failures} failed. Run the command again to retry them.`,
  ];
}

function summariseToolIds(fullIds: readonly string[]): string {
  const ids = [...new Set(fullIds.map(shortToolId))];
  return ids.length > 3 ? `${ids.slice(0, 2).join(', ')} and ${ids.length - 2} more tools` : ids.join(', ');
}
