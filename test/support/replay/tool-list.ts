/** Removes from the list of tools what depends on the programs that the machine has. */
import { isJsonObject, type JsonObject, type JsonValue } from './paths.js';

export const TOOL_LIST_REQUEST = /^GET \/api\/tools(\?in_panel=false)?$/;
const MISSING_PROGRAM_NOTICE = / ?\(cannot run on this node: .*\)$/;

/**
 * Returns the tools as one list, in which those of the panel name their `section`. A tool whose programs are missing
 * gets a notice and moves to another section, so the section is kept only for tools without requirements.
 */
export function normaliseToolList(list: JsonValue): JsonValue {
  if (!Array.isArray(list) || !list.every(isJsonObject)) return list;
  const tools = list.flatMap(({ elems, ...entry }): JsonObject[] =>
    Array.isArray(elems) ? elems.filter(isJsonObject).map((tool) => ({ ...tool, section: entry })) : [entry],
  );
  return tools.map(removeMachineState);
}

function removeMachineState(tool: JsonObject): JsonObject {
  if (!Array.isArray(tool.requirements) || tool.requirements.length === 0) return tool;
  const { section: _section, panel_section_id: _id, panel_section_name: _name, ...stable } = tool;
  if (typeof stable.description !== 'string') return stable;
  return { ...stable, description: stable.description.replace(MISSING_PROGRAM_NOTICE, '') };
}
