/** Builds the guard of controlled copies. It is a part of the core, because every reader of the log needs it. */
import { ControlledCopyGuard } from '../data/sharing/copy-guard.js';
import { SharedItemOwnerLookup } from '../data/sharing/owners.js';
import type { NodeCore } from './core.js';
import { createShareableItemDeps } from './data-services.js';

export function addCopyGuard(core: NodeCore): void {
  const { log, accounts, institutions } = core;
  const { clock, logger } = core.runtime;
  const { community } = createShareableItemDeps(core);
  const guard = new ControlledCopyGuard({
    ...{ log, viewWith: createOriginalLookup(core), institutions, clock, logger },
    hasRole: (user, role, institution) => community.rolesOf(user, institution).has(role),
    isAdmin: (account) => accounts.isAdmin(account),
    isHome: (account) => core.leases.current(account) !== undefined,
  });
  log.useCopyGuard?.(core.lifecycle.add('controlled copies', guard));
}

/** Two users can hold copies of each other's data, so this lookup does not refresh the copies of the owner that it finds. */
export function createOriginalLookup(core: NodeCore) {
  const refreshRights = (owner: string) => core.institutions.refresh(owner);
  const owners = new SharedItemOwnerLookup({ ...createShareableItemDeps(core), refreshRights });
  return (dataset: string) => owners.viewWith(dataset);
}
