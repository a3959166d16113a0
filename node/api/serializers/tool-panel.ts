/** The tool panel, in the two forms that Galaxy's clients ask for. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { NOT_INSTALLED_TOOL_PANEL_SECTION } from '../../toolbox/requirements/requirement-notice.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';

/** Id of the panel section with test tools. It is hidden in the web client but listed for scripts, as in 0.1.0. */
const TEST_SECTION = 'test';

/** Serialises the panel sections with their tools, for `GET /api/tools`. */
export function serializeToolPanelSections(toolbox: Toolbox, isAdmin = false, withTestTools = false): JsonObject[] {
  return visibleSections(toolbox, isAdmin, withTestTools).map(({ id, name, tools }) => ({
    ...sectionHead(id, name),
    elems: tools.map((tool) => toolbox.describe(tool, { ioDetails: false, linkDetails: true })),
  }));
}

/** `GET /api/tool_panels/default`: sections by id, with the ids of their tools. */
export function serializeToolPanelView(toolbox: Toolbox, isAdmin = false, withTestTools = false): JsonObject {
  return Object.fromEntries(
    visibleSections(toolbox, isAdmin, withTestTools).map(({ id, name, tools }) => [
      id,
      { ...sectionHead(id, name), tools: tools.map((tool) => tool.id) },
    ]),
  );
}

function sectionHead(id: string, name: string): JsonObject {
  return { model_class: 'ToolSection', id, name, version: '', description: null, links: null };
}

interface ShownSection {
  id: string;
  name: string;
  tools: Tool[];
}

/** Returns the panel's sections. Tools with missing dependencies are moved to a separate section at the end. */
function visibleSections(toolbox: Toolbox, isAdmin: boolean, withTestTools: boolean): ShownSection[] {
  const lacking: Tool[] = [];
  const sections = toolbox
    .sections()
    .filter(({ id, hidden }) => !hidden || (withTestTools && id === TEST_SECTION))
    .map(({ id, name, tools }): ShownSection => {
      const shown = tools.flatMap((toolId) => toolbox.tool(toolId) ?? []).filter((tool) => isToolListed(tool, isAdmin));
      const runs = shown.filter((tool) => toolbox.lacks?.(tool) === undefined);
      lacking.push(...shown.filter((tool) => !runs.includes(tool)));
      return { id, name, tools: runs };
    });
  return [...sections, { ...NOT_INSTALLED_TOOL_PANEL_SECTION, tools: lacking }].filter(({ tools }) => tools.length > 0);
}

/** Whether a tool appears in listings. Hidden tools never do, and data managers only for administrators. */
export function isToolListed({ hidden, dataManager }: Tool, isAdmin: boolean): boolean {
  return !hidden && (isAdmin || dataManager === undefined);
}

/** Returns the ids of tools in hidden sections, which are listed for scripts but not in the web client. */
export function getHiddenSectionToolIds(toolbox: Toolbox): Set<string> {
  return new Set(toolbox.sections().flatMap(({ hidden, tools }) => (hidden ? tools : [])));
}
