/**
 * Approves and withdraws entrances. The approval is a field of the node's credential, so it is distributed with the
 * member list.
 */
import { coordinatorErrors } from '../errors.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import type { CoordinatorCore } from './core.js';
import { changeMemberCredential } from './credential-change.js';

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
  const peer = core.registry.find(nameOrPeerId);
  const { peerId, name, state } = peer.record;
  if (isApproved && state !== 'serving') throw coordinatorErrors('no-entrance', { name, reason: `it is ${state}` });
  await changeMemberCredential(core, peerId, 'entrance', isApproved || undefined);
  return toEntranceRow(peer);
}

function toEntranceRow({ record, routable }: CoordinatorPeerView): EntranceNodeListEntry {
  return { peerId: record.peerId, name: record.name, publicUrl: record.publicUrl, isServing: routable };
}
