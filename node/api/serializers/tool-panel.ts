/** The tool panel, in the two forms that Galaxy's clients ask for. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { LACKING_SECTION } from '../../toolbox/requirements/requirement-shown.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';

/** The section is hidden from people. Programs still find it in the panel, as in version 0.1.0. */
const TEST_SECTION = 'test';

/** `GET /api/tools` : sections with their tools in them. */
export function sectionsWithTools(toolbox: Toolbox, isAdmin = false, withTestTools = false): JsonObject[] {
  return visibleSections(toolbox, isAdmin, withTestTools).map(({ id, name, tools }) => ({
    ...sectionHead(id, name),
    elems: tools.map((tool) => toolbox.describe(tool, { ioDetails: false, linkDetails: true })),
  }));
}

/** `GET /api/tool_panels/default`: sections by id, with the ids of their tools. */
export function panelView(toolbox: Toolbox, isAdmin = false, withTestTools = false): JsonObject {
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

/** What can run stands in its section, and what lacks a program here after all of them. */
function visibleSections(toolbox: Toolbox, isAdmin: boolean, withTestTools: boolean): ShownSection[] {
  const lacking: Tool[] = [];
  const sections = toolbox
    .sections()
    .filter(({ id, hidden }) => !hidden || (withTestTools && id === TEST_SECTION))
    .map(({ id, name, tools }): ShownSection => {
      const shown = tools.flatMap((toolId) => toolbox.tool(toolId) ?? []).filter((tool) => isListed(tool, isAdmin));
      const runs = shown.filter((tool) => toolbox.lacks?.(tool) === undefined);
      lacking.push(...shown.filter((tool) => !runs.includes(tool)));
      return { id, name, tools: runs };
    });
  return [...sections, { ...LACKING_SECTION, tools: lacking }].filter(({ tools }) => tools.length > 0);
}

/** Data managers are shown only to those who may run them. */
export function isListed({ hidden, dataManager }: Tool, isAdmin: boolean): boolean {
  return !hidden && (isAdmin || dataManager === undefined);
}

/** Tools of hidden sections: scripts are told of them, and people are not. */
export function testToolIds(toolbox: Toolbox): Set<string> {
  return new Set(toolbox.sections().flatMap(({ hidden, tools }) => (hidden ? tools : [])));
}
