/**
 * Tells users where missing tools come from, what they can use meanwhile, and what the administrator must type. The ids
 * come from URLs and workflows, so the text repeats only parts that are safe in a shell and in HTML. No I/O.
 */
import type { Toolbox } from '../tool.js';
import {
  buildToolInstallCommands,
  formatRepositoryLabel,
  MAIN_TOOL_SHED_URL,
  parseShedOrigin,
  shedHost,
  type ToolShedRepository,
  toolIdToRevisionSelector,
} from './names.js';
import { INTRODUCTION_TOOL_SET, TOOL_SETS } from './sets/tool-sets.js';

export interface MissingToolContext {
  toolbox: Pick<Toolbox, 'tool'>;
  /** The option `tools.sheds`. */
  sheds: readonly string[];
  nodeName?: string | undefined;
}

interface MissingShedTool extends ToolShedRepository {
  /** The tool's id in its wrapper. */
  shortId: string;
  /** The command that installs exactly the requested version. Undefined if no version was requested. */
  exactCommand: string | undefined;
}

export const INSTALL_TUTORIAL_TOOLS_COMMAND = `galaxy-node tool install ${INTRODUCTION_TOOL_SET.name}`;
const TOOLS_NAMED_MAX = 30;
const MAIN_HOST = shedHost(MAIN_TOOL_SHED_URL);
/** Bundled tools that do the work of a Tool Shed tool under another id. */
const BUNDLED_EQUIVALENTS = new Map([
  ['tp_cat', 'cat1'],
  ['tp_cut_tool', 'Cut1'],
  ['tp_grep_tool', 'Grep1'],
  ['tp_head_tool', 'Show beginning1'],
  ['tp_sort_header_tool', 'sort1'],
  ['tp_tail_tool', 'Show tail1'],
]);

/** Tools of Galaxy itself that tutorials use and the node lacks, with what users can do instead. */
const ABSENT_GALAXY_TOOLS = new Map([
  ['barchart_gnuplot', " A dataset's Visualize tab has a bar chart."],
  ['intermine', ' Download the data from the InterMine site, and upload it.'],
  ['liftOver1', ''],
]);

/** Returns full sentences of advice about tools that the node does not have. */
export function adviseOnMissingTools(ids: readonly string[], context: MissingToolContext): string {
  const distinct = [...new Set(ids)];
  const tools = distinct.slice(0, TOOLS_NAMED_MAX).flatMap((id) => locateShedTool(id) ?? []);
  const them = distinct.length === 1 ? 'it' : 'them';
  const node = context.nodeName === undefined ? 'this node' : `this node (${context.nodeName})`;
  const commands = new Set(tools.flatMap((tool) => chooseInstallCommand(tool, context.sheds) ?? []));
  const set = TOOL_SETS.find(({ members }) =>
    tools.every((tool) => members.some(({ owner, name }) => owner === tool.owner && name === tool.name)),
  );
  return [
    ...new Set(tools.map((tool) => describeOrigin(tool, context))),
    ...distinct
      .filter((id) => ABSENT_GALAXY_TOOLS.has(id))
      .map((id) => `${id} ships inside Galaxy, so it must be installed from a folder.${ABSENT_GALAXY_TOOLS.get(id)}`),
    `Ask the administrator of ${node} to install ${them}.`,
    ...(commands.size > 0 ? [`The administrator runs \`${[...commands].join('; ')}\`.`] : []),
    ...(distinct.length > TOOLS_NAMED_MAX ? [`This covers the first ${TOOLS_NAMED_MAX} tools.`] : []),
    ...(commands.size > 0 && tools.length === distinct.length && set
      ? [`Alternatively, \`galaxy-node tool install ${set.name}\` installs ${them} with ${set.others}.`]
      : []),
  ].join(' ');
}

/** Finds the repository of a full id, with or without a version, or of a short id that a tool set has. */
function locateShedTool(id: string): MissingShedTool | undefined {
  const member = TOOL_SETS.flatMap(({ members }) => members).find((one) => one.id === id);
  if (member) return { ...member, shed: MAIN_TOOL_SHED_URL, shortId: id, exactCommand: undefined };
  const selector = toolIdToRevisionSelector(id) ?? toolIdToRevisionSelector(`${id}/any`);
  if (selector?.tool === undefined) return undefined;
  const shortId = /^\w[\w.+ -]{0,99}$/.test(selector.tool.id) ? selector.tool.id : 'The tool';
  return { ...selector, shortId, exactCommand: buildToolInstallCommands([id])[0] };
}

function describeOrigin(tool: MissingShedTool, { toolbox, sheds }: MissingToolContext): string {
  const host = shedHost(tool.shed);
  const origin =
    host === MAIN_HOST
      ? `${tool.shortId} is in the Tool Shed repository ${formatRepositoryLabel(tool)}.`
      : `${tool.shortId} is in the repository ${formatRepositoryLabel(tool)} of the Tool Shed ${host}${
          findListedShed(host, sheds) ? '' : ', which this node does not trust (option tools.sheds)'
        }.`;
  const equivalent = toolbox.tool(BUNDLED_EQUIVALENTS.get(tool.shortId) ?? tool.shortId);
  return equivalent?.bundled && !equivalent.hidden
    ? `${origin} The bundled tool "${equivalent.name}" under ${equivalent.section.name} is an equivalent, but its options may differ.`
    : origin;
}

/** Returns no command for a Tool Shed that is not trusted, because a link could otherwise recommend any program. */
function chooseInstallCommand(tool: MissingShedTool, sheds: readonly string[]): string | undefined {
  const host = shedHost(tool.shed);
  const listed = findListedShed(host, sheds);
  if (listed === undefined && host !== MAIN_HOST) return undefined;
  const newest = `galaxy-node tool install ${formatRepositoryLabel(tool)}`;
  // A node that lists only other Tool Sheds gets the main one's repositories from the first of them, as the sets do.
  if (listed === undefined && sheds.length > 0) return `${newest} --programs`;
  const isDefault = listed === undefined || listed === sheds.map(parseShedOrigin)[0];
  return `${tool.exactCommand ?? (isDefault ? newest : `${newest} --shed ${listed}`)} --programs`;
}

function findListedShed(host: string, sheds: readonly string[]): string | undefined {
  return sheds.map(parseShedOrigin).find((shed) => shedHost(shed) === host);
}

/** Describes which tools of the introductory tutorials cannot be used. Undefined if all can. */
export function describeMissingTutorialTools(toolbox: Pick<Toolbox, 'tool' | 'lacks'>): string | undefined {
  const { members } = INTRODUCTION_TOOL_SET;
  const found = members.map(({ owner, name, id }) => toolbox.tool(`${MAIN_HOST}/repos/${owner}/${name}/${id}`));
  const missing = members.filter((_, index) => {
    const tool = found[index];
    return tool === undefined || toolbox.lacks?.(tool) !== undefined;
  });
  if (missing.length === 0) return undefined;
  const isNone = found.every((tool) => tool === undefined);
  const subject = isNone ? 'The tools' : `${missing.length} of the ${members.length} tools`;
  const names = missing.length <= 5 ? `: ${missing.map(({ id }) => id).join(', ')}` : '';
  const fault = found.includes(undefined)
    ? `${missing.length === 1 ? 'is' : 'are'} not installed on this node`
    : 'cannot run on this node, because programs are missing';
  return `${subject} for Galaxy's introductory tutorials ${fault}${names}.`;
}
