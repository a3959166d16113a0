/**
 * Approves and withdraws entrances. The approval is a field of the node's credential, so it is distributed with the
 * member list.
 */
import { issueMemberCredential } from '../../protocol/trust/credential.js';
import { getNodeCredentialDbKey } from '../../protocol/trust/members.js';
import { isAtLeastVersion030 } from '../../protocol/wire/versions.js';
import { coordinatorErrors } from '../errors.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import type { CoordinatorCore } from './core.js';

export interface EntranceNodeListEntry {
  peerId: string;
  name: string;
  publicUrl: string | null;
  isServing: boolean;
}

type Core = Pick<CoordinatorCore, 'key' | 'clock' | 'members' | 'registry' | 'secondMachine' | 'log'>;

export function listEntrances({ members, registry }: Core): EntranceNodeListEntry[] {
  return registry
    .list()
    .filter(({ record }) => members.get(record.peerId)?.credential.entrance)
    .map(toEntranceRow);
}

export async function setEntranceApproval(
  core: Core,
  nameOrPeerId: string,
  isApproved: boolean,
): Promise<EntranceNodeListEntry> {
  const { key, clock, members, registry } = core;
  const peer = registry.find(nameOrPeerId);
  const { peerId, name } = peer.record;
  const reason = isApproved ? getIneligibleReason(peer) : undefined;
  if (reason !== undefined) throw coordinatorErrors('no-entrance', { name, reason });
  // Loop until the node's credential shows the requested entrance approval, because a concurrent renewal may replace
  // the credential.
  for (;;) {
    const credential = members.get(peerId)?.credential;
    if (credential === undefined) return toEntranceRow(peer);
    if (Boolean(credential.entrance) === isApproved) break;
    // The newest credential wins, so `issuedAt` must increase even if the clock was set back.
    const issuedAt = Math.max(clock.now(), credential.issuedAt + 1);
    const { token } = issueMemberCredential(key, { ...credential, entrance: isApproved || undefined }, issuedAt);
    const { refused } = await members.merge([token]);
    if (refused[0] !== undefined) throw refused[0];
    core.log.info({ peer: peerId, isApproved }, 'entrance approval changed');
  }
  await core.secondMachine.secure(
    [{ ns: COORDINATOR_STORE_NAMESPACES.members, key: getNodeCredentialDbKey(peerId) }],
    'mergeable',
  );
  return toEntranceRow(peer);
}

function getIneligibleReason({ record }: CoordinatorPeerView): string | undefined {
  if (record.state !== 'serving') return `it is ${record.state}`;
  return isAtLeastVersion030(record.version) ? undefined : `it runs version ${record.version}`;
}

function toEntranceRow({ record, routable }: CoordinatorPeerView): EntranceNodeListEntry {
  return { peerId: record.peerId, name: record.name, publicUrl: record.publicUrl, isServing: routable };
}
