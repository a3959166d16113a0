/**
 * Parses full Tool Shed ids, as used by published workflows and scripts:
 * `toolshed.g2.bx.psu.edu/repos/OWNER/REPOSITORY/ID/VERSION`. A tool installed from a Tool Shed has this id
 * (shed-tools.ts); a local wrapper is matched by the last two parts.
 */
export interface ParsedShedToolId {
  id: string;
  version: string;
}

/** Extracts the short id and the version from a full Tool Shed id. Returns undefined for any other id. */
export function parseShedToolId(id: string): ParsedShedToolId | undefined {
  const parts = /^[^/]+\/repos\/[^/]+\/[^/]+\/([^/]+)\/([^/]+)$/.exec(id);
  return parts ? { id: parts[1] as string, version: parts[2] as string } : undefined;
}

/** Returns the tool id as written in the wrapper, without the Tool Shed prefix and version. */
export function shortToolId(id: string): string {
  return parseShedToolId(id)?.id ?? id;
}

/** Removes the version from a full Tool Shed id. Other ids are returned unchanged. */
export function stripToolIdVersion(id: string): string {
  return parseShedToolId(id) ? id.slice(0, id.lastIndexOf('/')) : id;
}
