/**
 * What a node sends only for the sake of peers of 0.6.0. All of it can go once 0.6.0 is no longer supported.
 */
import type { AdminActionOnUser } from '../../protocol/calls/administration.js';
import type { LendingRejection } from '../../protocol/calls/lending.js';
import { VOLUNTEER_SLOTS_MAX, type VolunteerJobKind } from '../../protocol/calls/volunteer.js';
import type { MemberNodeAnnouncement } from '../../protocol/membership/announcement.js';

/** Part of the hello. A member of 0.6.0 turns off failover to temporary homes while any member's hello lacks it. */
export const PREVIOUS_RELEASE_HELLO_FIELDS = { readsGuests: true } as const;

/** Part of the response to `administer`. A node of 0.6.0 rejects the result of `revoke-access` without it. */
export function getPreviousReleaseActionFields({ type }: AdminActionOnUser): Record<string, boolean> {
  return type === 'revoke-access' ? { networkSessionsEnded: true } : {};
}

/** Part of the response to `slot`. Without them, a home of 0.6.0 offers no job that needs resources or a site's datatypes. */
export const PREVIOUS_RELEASE_SLOT_FIELDS = { hasResources: true, readsDatatypes: true } as const;

/** Part of the response to `choosePassword`. Without it, a node of 0.6.0 tells the user that the API keys remain. */
export function getPreviousReleasePasswordFields(revokesKeys: boolean): { areKeysRevoked: boolean } {
  return { areKeysRevoked: revokesKeys };
}

/**
 * Returns `0.6.0` if a volunteer that enrols without stating its release runs that one, and undefined if it is older.
 * The probe asks for more threads and memory than any machine has. Only 0.6.0 would run the threads on fewer cores, and
 * so objects to the memory instead. Either rejection comes before the volunteer would install anything.
 */
export async function recognisePreviousVolunteer(
  probe: (kind: VolunteerJobKind) => Promise<{ refusal?: LendingRejection | undefined }>,
): Promise<string | undefined> {
  const demand = { cores: VOLUNTEER_SLOTS_MAX + 1, mayShareCores: true, memoryMb: 2 ** 40 };
  const resources = { ...demand, gpus: 0, walltimeMs: null, outputBytesMax: null };
  const { refusal } = await probe({ tool: 'none', toolVersion: '0', resources });
  return refusal?.reason.endsWith(' of memory') ? '0.6.0' : undefined;
}

/**
 * Whether a member may run 0.6.0, judging by its announcement. Such a member serves no heartbeats, and ignores the load
 * when it chooses a temporary home.
 */
export function lacksHeartbeats(announcement: MemberNodeAnnouncement | undefined): boolean {
  return announcement?.heartbeat === undefined;
}
