/**
 * This folder has the named sets of Tool Shed tools that `galaxy-node tool install` accepts. A set lists its tools by
 * panel section, as `OWNER/NAME/TOOL`, followed by the versions that are needed besides the newest. No I/O.
 */
import { COMMON_TOOLS } from './common-tools.js';
import { INTRODUCTION_TOOLS } from './introduction-tools.js';

export interface ToolSetMember {
  owner: string;
  name: string;
  /** The tool's id in its wrapper. */
  id: string;
  versions: string[];
  /** The label of the tool panel section. */
  section: string;
}

export interface ToolSet {
  name: string;
  /** The rest of the set, as a phrase for a message about one of its tools. */
  others: string;
  members: readonly ToolSetMember[];
}

export const INTRODUCTION_TOOL_SET: ToolSet = {
  name: 'introduction',
  others: 'the other tools of the introductory tutorials',
  members: parseMembers(INTRODUCTION_TOOLS),
};
export const TOOL_SETS: readonly ToolSet[] = [
  INTRODUCTION_TOOL_SET,
  { name: 'common', others: 'the other most used tools', members: parseMembers(COMMON_TOOLS) },
];

/** The name of the bundled tool list for two tutorials, which `tool install` accepts like the name of a set. */
export const TUTORIALS_LIST_NAME = 'tutorials';
export const TOOL_SET_NAMES = [...TOOL_SETS.map(({ name }) => name), TUTORIALS_LIST_NAME];

export function findToolSet(name: string): ToolSet | undefined {
  return TOOL_SETS.find((set) => set.name === name);
}

function parseMembers(bySection: Record<string, string[]>): ToolSetMember[] {
  return Object.entries(bySection).flatMap(([section, lines]) =>
    lines.map((line) => {
      const [path = '', ...versions] = line.split(' ');
      const [owner = '', name = '', id = ''] = path.split('/');
      return { owner, name, id, versions, section };
    }),
  );
}
