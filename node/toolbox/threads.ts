/** Tells which tools can use several threads. Galaxy's wrappers read the number from the variable GALAXY_SLOTS. */
import { asLoadedTool } from './loaded.js';
import type { Tool } from './tool.js';
import { doScriptsReadSlots } from './tool-digest.js';

const verdicts = new WeakMap<Tool, boolean>();

export function canUseThreads(tool: Tool): boolean {
  const verdict =
    verdicts.get(tool) ?? (asLoadedTool(tool).templateText?.includes('GALAXY_SLOTS') || doScriptsReadSlots(tool));
  verdicts.set(tool, verdict);
  return verdict;
}
