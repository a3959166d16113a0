/** Approves and withdraws entrances. The approval is a field of the node's credential, so it travels with the member list. */
import { issueCredential } from '../../protocol/trust/credential.js';
import { memberKey } from '../../protocol/trust/members.js';
import { isUpgradedVersion } from '../../protocol/wire/versions.js';
import { coordinatorErrors } from '../errors.js';
import type { Peer } from '../members/peer.js';
import { NAMESPACES } from '../namespaces.js';
import type { CoordinatorCore } from './core.js';

export interface EntranceRow {
  peerId: string;
  name: string;
  publicUrl: string | null;
  isServing: boolean;
}

type Core = Pick<CoordinatorCore, 'key' | 'clock' | 'members' | 'registry' | 'secondMachine' | 'log'>;

export function listEntrances({ members, registry }: Core): EntranceRow[] {
  return registry
    .list()
    .filter(({ record }) => members.get(record.peerId)?.credential.entrance)
    .map(rowOf);
}

export async function setEntrance(core: Core, who: string, isApproved: boolean): Promise<EntranceRow> {
  const { key, clock, members, registry } = core;
  const peer = registry.find(who);
  const { peerId, name } = peer.record;
  const reason = isApproved ? whyNoEntrance(peer) : undefined;
  if (reason !== undefined) throw coordinatorErrors('no-entrance', { name, reason });
  // A renewal may replace the credential at the same moment, so the result is checked.
  for (;;) {
    const credential = members.get(peerId)?.credential;
    if (credential === undefined) return rowOf(peer);
    if (Boolean(credential.entrance) === isApproved) break;
    // The newest credential wins, also after the clock was set back.
    const issuedAt = Math.max(clock.now(), credential.issuedAt + 1);
    const { token } = issueCredential(key, { ...credential, entrance: isApproved || undefined }, issuedAt);
    const { refused } = await members.merge([token]);
    if (refused[0] !== undefined) throw refused[0];
    core.log.info({ peer: peerId, isApproved }, 'the approval of an entrance has changed');
  }
  await core.secondMachine.secure([{ ns: NAMESPACES.members, key: memberKey(peerId) }], 'mergeable');
  return rowOf(peer);
}

function whyNoEntrance({ record }: Peer): string | undefined {
  if (record.state !== 'serving') return `it is ${record.state}`;
  return isUpgradedVersion(record.version) ? undefined : `it runs version ${record.version}`;
}

function rowOf({ record, routable }: Peer): EntranceRow {
  return { peerId: record.peerId, name: record.name, publicUrl: record.publicUrl, isServing: routable };
}
