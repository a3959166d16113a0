/** How commands name bundles. The prefix tells the kind, so that a tool cannot pass for data. Pure. */
import { labelOf } from '../../toolbox/shed/names.js';

export const bundleNames = {
  tool: ({ id, version }: { id: string; version: string }) => `tool:${id}@${version}`,
  repository: (revision: Parameters<typeof labelOf>[0]) => `repository:${labelOf(revision)}`,
  data: (table: string, key: string) => `data:${table}/${key}`,
};

/** The part of an id that commands print and accept. All blob ids begin with the same seven characters. */
export const shortId = (id: string) => id.slice(7, 19);

/** A selector is an id, a name, or the name of code without its version or revision. */
export function isSelected(selector: string, { id, name }: { id?: string; name: string }): boolean {
  if (id !== undefined && (selector === id || selector === shortId(id))) return true;
  return name === selector || (!name.startsWith('data:') && name.startsWith(`${selector}@`));
}
