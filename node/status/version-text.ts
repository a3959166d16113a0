/** What a node says of its version beside that of its coordinator. Pure. */
import { printable } from '../../protocol/runtime/errors.js';
import { compareVersions } from '../../protocol/wire/versions.js';

/** `coordinator` undefined: it has not welcomed this start yet. */
export function behindText(own: string, coordinator: string | undefined): string[] {
  const order = coordinator === undefined ? 0 : compareVersions(own, coordinator);
  if (order === 0) return [];
  const theirs = printable(coordinator ?? '');
  return order < 0
    ? [`This node is behind: it runs ${own}, and the coordinator runs ${theirs}. Upgrade this node.`]
    : [`The coordinator is behind: it runs ${theirs}, and this node runs ${own}. Its operator has to upgrade it.`];
}
