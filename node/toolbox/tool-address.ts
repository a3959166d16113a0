/**
 * Published workflows and scripts name a tool by where its author put it: `toolshed.g2.bx.psu.edu/repos/OWNER/REPOSITORY/ID/VERSION`.
 * A tool that was installed from there has that id (shed-tools.ts). A wrapper from a folder is found by the last two parts.
 */
export interface ToolAddress {
  id: string;
  version: string;
}

/** Undefined: an id of another form, which names a tool as its wrapper does. */
export function toolAddress(id: string): ToolAddress | undefined {
  const parts = /^[^/]+\/repos\/[^/]+\/[^/]+\/([^/]+)\/([^/]+)$/.exec(id);
  return parts ? { id: parts[1] as string, version: parts[2] as string } : undefined;
}

/** As its wrapper calls it. */
export function shortToolId(id: string): string {
  return toolAddress(id)?.id ?? id;
}

/** An address without its version; another id as it is. */
export function lineageOf(id: string): string {
  return toolAddress(id) ? id.slice(0, id.lastIndexOf('/')) : id;
}
