/**
 * Formats and matches the bundle names that commands use. The prefix gives the kind, so a tool cannot be disguised as
 * data.
 */
import { formatRepositoryLabel } from '../../toolbox/shed/names.js';

export const bundleCliNameFormatters = {
  tool: ({ id, version }: { id: string; version: string }) => `tool:${id}@${version}`,
  repository: (revision: Parameters<typeof formatRepositoryLabel>[0]) =>
    `repository:${formatRepositoryLabel(revision)}`,
  data: (table: string, key: string) => `data:${table}/${key}`,
};

/**
 * Returns the abbreviated bundle id that commands print and accept. Skips the seven characters common to all blob ids.
 */
export const shortenToolOrDataBundleId = (id: string) => id.slice(7, 19);

/** Whether a bundle matches a selector: an id, a name, or a code bundle's name without its version or revision. */
export function matchesToolBundleSelector(selector: string, { id, name }: { id?: string; name: string }): boolean {
  if (id !== undefined && (selector === id || selector === shortenToolOrDataBundleId(id))) return true;
  return name === selector || (!name.startsWith('data:') && name.startsWith(`${selector}@`));
}
