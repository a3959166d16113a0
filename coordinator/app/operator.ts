/** Operator commands that change the network. They are documented on `Coordinator` (coordinator.ts). */
import { DAY_MS } from '../../protocol/deletion/decision.js';
import { getNodeRevocationDbKey } from '../../protocol/trust/members.js';
import { issueRevocation } from '../../protocol/trust/revocation.js';
import { coordinatorErrors } from '../errors.js';
import { LOG_COPY_TIMEOUT_MS } from '../homes/log-copies.js';
import { parseLocation } from '../members/location.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import type { CoordinatorCore } from './core.js';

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

export async function revokeNode(
  core: Pick<
    CoordinatorCore,
    'options' | 'key' | 'clock' | 'store' | 'counters' | 'members' | 'registry' | 'secondMachine'
  >,
  selector: string,
  reason: string,
): Promise<{ peerId: string; name: string }> {
  const { key, clock, store, counters, members, registry } = core;
  const network = core.options.networkName;
  const { peerId, name } = registry.find(selector).record;
  if (members.revocationOf(peerId) === undefined) {
    const { number, op } = counters.nextRevocation();
    await store.commit([op]);
    await members.merge([issueRevocation(key, { network, number, peerId, name, reason }, clock.now())]);
  }
  // Programs written against 0.2.0 omit `secondMachine`.
  await core.secondMachine?.secure(
    [{ ns: COORDINATOR_STORE_NAMESPACES.members, key: getNodeRevocationDbKey(peerId) }],
    'mergeable',
  );
  return { peerId, name };
}

export interface RehomeResult {
  moved: number;
  to: string;
  /** The number of accounts for which a later command, or the user, chose another node. */
  superseded?: number;
}

export async function rehomeUsers(
  { registry, directory, homes }: Pick<CoordinatorCore, 'registry' | 'directory' | 'homes'>,
  selector: { login: string } | { from: string },
  to: string,
): Promise<RehomeResult> {
  const { peerId, name } = requireServingNode(registry, to);
  const accounts =
    'from' in selector ? directory.homedAt(registry.find(selector.from).record.peerId) : [selector.login];
  return homes.choices.make(peerId, async (choice) => {
    // Check all accounts before moving any, so that a rejection changes nothing.
    const allowed: string[] = [];
    for await (const login of accounts) {
      const account = 'from' in selector ? await directory.byId(login) : await directory.find(login);
      if (account === undefined) throw coordinatorErrors('no-such-user', { login });
      await homes.requireSafe(account, peerId);
      allowed.push(account.account);
    }
    for (const account of allowed) choice.claim(account);
    const result: RehomeResult = { moved: 0, to: name };
    for (const account of allowed) {
      const before = await directory.byId(account);
      if (before === undefined) continue;
      // Waiting for a copy helps only while the current home serves the user.
      if (before.home !== peerId && registry.get(before.home)?.routable) {
        const isWanted = () => !choice.isSuperseded(account);
        await homes.prepareMove(before, peerId, { waitMs: LOG_COPY_TIMEOUT_MS, isWanted });
      }
      const isApplied = await choice.apply(account, async () => {
        // The node's state, the rules and the user's work may have changed during this copy or an earlier one.
        requireServingNode(registry, peerId);
        await homes.requireSafe(before, peerId);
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
