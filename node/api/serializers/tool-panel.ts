/** The tool panel, in the two forms that Galaxy's clients ask for. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { NOT_INSTALLED_TOOL_PANEL_SECTION } from '../../toolbox/requirements/requirement-notice.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import { shortToolId, stripToolIdVersion } from '../../toolbox/tool-address.js';
import type { ToolboxSection } from '../../toolbox/wrapper/tool-folder.js';

/** Id of the panel section with test tools. It is hidden in the web client but listed for scripts, which run these tools. */
const TEST_SECTION = 'test';

/** Serialises the panel sections with their tools, for `GET /api/tools`. */
export function serializeToolPanelSections(toolbox: Toolbox, isAdmin = false, withTestTools = false): JsonObject[] {
  const describe = (tool: Tool) => toolbox.describe(tool, { ioDetails: false, linkDetails: true });
  return serializePanel(visibleSections(toolbox, isAdmin, withTestTools), 'elems', describe);
}

/** `GET /api/tool_panels/default`: sections by id, with the ids of their tools. */
export function serializeToolPanelView(toolbox: Toolbox, isAdmin = false, withTestTools = false): JsonObject {
  const panel = serializePanel(visibleSections(toolbox, isAdmin, withTestTools), 'tools', (tool) => tool.id);
  return Object.fromEntries(panel.map((item) => [item.id, item]));
}

/** A section for each EDAM term that a tool has, named by the term's id. */
export function serializeEdamPanelView(
  toolbox: Toolbox,
  terms: 'edamOperations' | 'edamTopics',
  isAdmin: boolean,
): JsonObject {
  const byTerm = new Map<string, string[]>();
  for (const tool of visibleSections(toolbox, isAdmin, true).flatMap(({ tools }) => tools))
    for (const term of tool[terms]) byTerm.getOrInsert(term, []).push(tool.id);
  return Object.fromEntries(
    Array.from(byTerm, ([id, tools]) => [id, { model_class: 'ToolSection', id, name: id, tools }]),
  );
}

/** Serialises the sections, with their tools under `key`. A label stands before the first visible item that has it. */
function serializePanel(
  sections: readonly ShownSection[],
  key: string,
  serializeTool: (tool: Tool) => JsonObject | string,
): JsonObject[] {
  const startLabel = (id: string, text: string | undefined, previous: string | undefined): JsonObject[] =>
    text === undefined || text === previous
      ? []
      : [{ model_class: 'ToolSectionLabel', id: `${id}_label`, text, version: '', description: null, links: null }];
  return sections.flatMap(({ id, name, tools, label, labels = [] }, index) => {
    const byTool = new Map(labels.flatMap(({ text, tools: ids }) => ids.map((one) => [one, text])));
    const labelOf = (tool: Tool | undefined) => tool && byTool.get(stripToolIdVersion(tool.id));
    const items = tools.flatMap((tool, at) => [
      ...startLabel(`${id}_${at}`, labelOf(tool), labelOf(tools[at - 1])),
      serializeTool(tool),
    ]);
    return [...startLabel(id, label, sections[index - 1]?.label), { ...sectionHead(id, name), [key]: items }];
  });
}

function sectionHead(id: string, name: string): JsonObject {
  return { model_class: 'ToolSection', id, name, version: '', description: null, links: null };
}

interface ShownSection extends Omit<ToolboxSection, 'tools'> {
  tools: Tool[];
}

/** Returns the panel's sections. Tools with missing dependencies are moved to a separate section at the end. */
function visibleSections(toolbox: Toolbox, isAdmin: boolean, withTestTools: boolean): ShownSection[] {
  const lacking: Tool[] = [];
  const sections = toolbox
    .sections()
    .filter(({ id, hidden }) => !hidden || (withTestTools && id === TEST_SECTION))
    .map(({ tools, ...section }): ShownSection => {
      const shown = tools.flatMap((toolId) => toolbox.tool(toolId) ?? []).filter((tool) => isToolListed(tool, isAdmin));
      const runs = shown.filter((tool) => toolbox.lacks?.(tool) === undefined);
      lacking.push(...shown.filter((tool) => !runs.includes(tool)));
      return { ...section, tools: runs };
    });
  return [...sections, { ...NOT_INSTALLED_TOOL_PANEL_SECTION, tools: lacking }].filter(({ tools }) => tools.length > 0);
}

/**
 * Returns a function that marks the description of a bundled tool if a Tool Shed tool has the same id. Users could not
 * tell the two apart otherwise, although their options differ.
 */
export function createBundledTwinMarker(toolbox: Toolbox): (tool: Tool, model: JsonObject) => JsonObject {
  const shedIds = new Set(toolbox.tools().flatMap(({ id, repository }) => (repository ? shortToolId(id) : [])));
  return ({ id, bundled }, model) =>
    bundled && shedIds.has(id) ? { ...model, description: `${model.description} (bundled alternative)`.trim() } : model;
}

/** Whether a tool appears in listings. Hidden tools never do, and data managers only for administrators. */
export function isToolListed({ hidden, dataManager }: Tool, isAdmin: boolean): boolean {
  return !hidden && (isAdmin || dataManager === undefined);
}

/** Returns the ids of tools in hidden sections, which are listed for scripts but not in the web client. */
export function getHiddenSectionToolIds(toolbox: Toolbox): Set<string> {
  return new Set(toolbox.sections().flatMap(({ hidden, tools }) => (hidden ? tools : [])));
}
