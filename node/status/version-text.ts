/** Describes a version difference between a node and its coordinator. */
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { compareVersions } from '../../protocol/wire/versions.js';

/** Returns a warning if the versions differ. `coordinator` is undefined until the node has registered. */
export function formatCoordinatorVersionWarning(own: string, coordinator: string | undefined): string[] {
  const order = coordinator === undefined ? 0 : compareVersions(own, coordinator);
  if (order === 0) return [];
  const theirs = sanitiseForDisplay(coordinator ?? '');
  return order < 0
    ? [`This node is behind: it runs ${own}, and the coordinator runs ${theirs}. Upgrade this node.`]
    : [`The coordinator is behind: it runs ${theirs}, and this node runs ${own}. Its operator has to upgrade it.`];
}
