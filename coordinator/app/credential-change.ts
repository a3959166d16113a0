/** Changes a field of a member's credential. The member list distributes the new credential. */
import { issueMemberCredential, type MemberCredential } from '../../protocol/trust/credential.js';
import { getNodeCredentialDbKey } from '../../protocol/trust/members.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import type { CoordinatorCore } from './core.js';

export async function changeMemberCredential<Field extends 'entrance' | 'location'>(
  core: Pick<CoordinatorCore, 'key' | 'clock' | 'members' | 'secondMachine' | 'log'>,
  peerId: string,
  field: Field,
  value: MemberCredential[Field],
): Promise<void> {
  const { key, clock, members } = core;
  // Loop until the credential shows the value, because a concurrent renewal may replace the credential.
  for (;;) {
    const credential = members.get(peerId)?.credential;
    if (credential === undefined) return;
    if (JSON.stringify(credential[field]) === JSON.stringify(value)) break;
    // The newest credential wins, so `issuedAt` must increase even if the clock was set back. A location takes
    // the smallest step, so that it neither renews an expired credential nor outranks a later departure.
    const issuedAt = Math.max(field === 'location' ? 0 : clock.now(), credential.issuedAt + 1);
    const { token } = issueMemberCredential(key, { ...credential, [field]: value }, issuedAt);
    const { refused } = await members.merge([token]);
    if (refused[0] !== undefined) throw refused[0];
    core.log.info({ peer: peerId, field, value }, "a member's credential changed");
  }
  await core.secondMachine.secure(
    [{ ns: COORDINATOR_STORE_NAMESPACES.members, key: getNodeCredentialDbKey(peerId) }],
    'mergeable',
  );
}
