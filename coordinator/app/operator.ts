/** Operator commands that change the network. They are documented on `Coordinator` (coordinator.ts). */
import { DAY_MS } from '../../protocol/deletion/decision.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { getEmailDomain, matchesEmailDomain } from '../../protocol/runtime/text/email-domain.js';
import { type AccountDirectoryEntry, getPreferredHome } from '../directory/directory.js';
import { coordinatorErrors } from '../errors.js';
import { LOG_COPY_TIMEOUT_MS } from '../homes/log-copies.js';
import { type LatLon, parseLocation } from '../members/location.js';
import { greatCircleKm } from '../members/routing.js';
import type { CoordinatorCore } from './core.js';
import { changeMemberCredential } from './credential-change.js';

export function inviteNode(
  { options, invitations, lobby }: Pick<CoordinatorCore, 'options' | 'invitations' | 'lobby'>,
  { name, at, days }: { name: string; at?: string; days?: number },
): Promise<{ line: string; expiresAt: number }> {
  return invitations.create({
    name,
    location: at === undefined ? null : parseLocation(at),
    lifeMs: (days ?? options.invitationDays) * DAY_MS,
    lobby: lobby.addresses(),
    networkUrl: options.publicUrl ?? undefined,
  });
}

export interface NodeRelocation {
  peerId: string;
  name: string;
  location: LatLon;
  /** The location until now and its distance, by which the operator notices a typing error. Null if it was unknown. */
  previous: LatLon | null;
  movedKm: number | null;
}

export async function setNodeLocation(
  core: Pick<CoordinatorCore, 'key' | 'clock' | 'members' | 'registry' | 'secondMachine' | 'log'>,
  selector: string,
  at: string,
): Promise<NodeRelocation> {
  const location = parseLocation(at);
  const { record, location: previous = null } = core.registry.find(selector);
  const { peerId, name, state } = record;
  if (state === 'revoked') throw coordinatorErrors('no-such-peer', { peer: selector });
  await changeMemberCredential(core, peerId, 'location', location);
  return { peerId, name, location, previous, movedKm: previous && Math.round(greatCircleKm(previous, location)) };
}

export type RehomeSelector = { login: string } | { from: string } | { domain: string };
type RehomeCore = Pick<CoordinatorCore, 'registry' | 'directory' | 'homes'>;

/** An account that a placement rule or its unfinished work keeps from the node. */
export interface SkippedAccount {
  email: string;
  reason: string;
}

export interface RehomePreview {
  to: string;
  /** The accounts that would move, with the names of their homes. */
  accounts: { email: string; home: string; isHomeDown: boolean }[];
  skipped: SkippedAccount[];
  /** The number of selected accounts, including those that are already there or skipped. */
  selected: number;
}

export interface RehomeResult {
  moved: number;
  to: string;
  /** The number of accounts for which a later command, or the user, chose another node. */
  superseded?: number;
  /** Only for a domain, whose other accounts still move. */
  skipped?: SkippedAccount[];
  /** Only for a domain: the number of accounts that have it. */
  selected?: number;
}

/** Checks all selected accounts before any moves. Except for a domain, one rejection rejects all, and nothing changes. */
async function selectAccounts({ registry, directory, homes }: RehomeCore, selector: RehomeSelector, to: string) {
  async function* listSelected(): AsyncIterable<AccountDirectoryEntry> {
    if ('domain' in selector) {
      for await (const account of directory.accounts())
        if (matchesEmailDomain(getEmailDomain(account.email), [selector.domain])) yield account;
      return;
    }
    const logins =
      'from' in selector ? directory.homedAt(registry.find(selector.from).record.peerId) : [selector.login];
    for await (const login of logins) {
      const account = 'from' in selector ? await directory.byId(login) : await directory.find(login);
      if (account === undefined) throw coordinatorErrors('no-such-user', { login });
      yield account;
    }
  }
  const allowed: AccountDirectoryEntry[] = [];
  const skipped: SkippedAccount[] = [];
  for await (const account of listSelected()) {
    try {
      homes.requireAllowed(account, to);
      allowed.push(account);
    } catch (error) {
      if (!('domain' in selector) || !isDomainError(error, 'placement/forbidden')) throw error;
      skipped.push({ email: account.email, reason: error.message });
    }
  }
  return { allowed, skipped, selected: allowed.length + skipped.length };
}

export async function previewRehome(core: RehomeCore, selector: RehomeSelector, to: string): Promise<RehomePreview> {
  const { peerId, name } = requireServingNode(core.registry, to);
  const { allowed, skipped, selected } = await selectAccounts(core, selector, peerId);
  const accounts = allowed
    // An account that has only failed over to the node would stay there.
    .filter((account) => account.home !== peerId || getPreferredHome(account) !== peerId)
    .map(({ email, home }) => {
      const node = core.registry.get(home);
      return { email, home: node?.record.name ?? 'a former member', isHomeDown: !node?.routable };
    });
  return { to: name, accounts, skipped, selected };
}

export async function rehomeUsers(core: RehomeCore, selector: RehomeSelector, to: string): Promise<RehomeResult> {
  const { registry, directory, homes } = core;
  const { peerId, name } = requireServingNode(registry, to);
  return homes.choices.make(peerId, async (choice) => {
    const { allowed: entries, ...selection } = await selectAccounts(core, selector, peerId);
    const allowed = entries.map(({ account }) => account);
    for (const account of allowed) choice.claim(account);
    const result: RehomeResult = { moved: 0, to: name, ...('domain' in selector && selection) };
    for (const account of allowed) {
      const before = await directory.byId(account);
      if (before === undefined) continue;
      // Waiting for a copy helps only while the current home serves the user.
      if (before.home !== peerId && registry.get(before.home)?.routable) {
        const isWanted = () => !choice.isSuperseded(account);
        await homes.prepareMove(before, peerId, { waitMs: LOG_COPY_TIMEOUT_MS, isWanted });
      }
      const isApplied = await choice.apply(account, async () => {
        // The node's state and the rules may have changed during this copy or an earlier one.
        requireServingNode(registry, peerId);
        homes.requireAllowed(before, peerId);
        let current = await directory.prefer(account, peerId);
        if (current.home !== peerId) result.moved += 1;
        // A move does nothing if a failover has just changed the home, and is then repeated from there.
        while (current.home !== peerId) current = await homes.move(current, peerId, 'requested by an operator');
      });
      if (!isApplied) result.superseded = (result.superseded ?? 0) + 1;
    }
    return result;
  });
}

function requireServingNode(registry: CoordinatorCore['registry'], to: string): { peerId: string; name: string } {
  const target = registry.find(to);
  const { peerId, name, state } = target.record;
  if (!target.routable || state !== 'serving') {
    const reason = target.routable ? `it is ${state}` : target.presenceReason;
    throw coordinatorErrors('takes-nobody', { name, reason });
  }
  if (target.awayUntil !== undefined)
    throw coordinatorErrors('takes-nobody', { name, reason: 'it has announced a temporary absence' });
  return { peerId, name };
}
