/** Looks up an account's home node, with or without the coordinator. */
import type { HeldAccountLeases } from '../../accounts/held-leases.js';

export interface HomeLookupDeps {
  leases: Pick<HeldAccountLeases, 'movedTo'>;
  registration: { readonly registered: boolean };
  directory: { byId(account: string): Promise<{ home?: string | undefined } | undefined> };
  /** Queries the members for the node that serves the account. */
  searchHome(account: string): Promise<string | undefined>;
}

/** Returns the home from the directory. While the coordinator is down, uses the last known move or a search. */
export async function lookUpHome(deps: HomeLookupDeps, account: string): Promise<string | undefined> {
  const lastKnownHome = deps.leases.movedTo(account)?.home;
  if (!deps.registration.registered) return lastKnownHome ?? deps.searchHome(account);
  return (await deps.directory.byId(account))?.home ?? lastKnownHome;
}
