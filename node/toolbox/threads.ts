/** Tells which tools can use several threads. Galaxy's wrappers read the number from the variable GALAXY_SLOTS. */
import { asLoadedTool } from './loaded.js';
import type { Tool } from './tool.js';
import { doScriptsReadSlots } from './tool-digest.js';

const verdicts = new WeakMap<Tool, boolean>();

/** Its report quotes the number of threads, and a bundled tool keeps its bytes from release to release. */
const SINGLE_THREADED_TOOL = 'samtools_stats';

export function canUseThreads(tool: Tool): boolean {
  if (tool.bundled && tool.id === SINGLE_THREADED_TOOL) return false;
  const verdict =
    verdicts.get(tool) ?? (asLoadedTool(tool).templateText?.includes('GALAXY_SLOTS') || doScriptsReadSlots(tool));
  verdicts.set(tool, verdict);
  return verdict;
}
