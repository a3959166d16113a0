/**
 * The coordinator list (`roster` on the wire): the signed list of the coordinator's machines (`seats`) and their
 * addresses. It also names the term and the active machine, so a peer with the newest list can reject a replaced
 * coordinator. See docs/design/protocol/standby.md.
 */

import { z } from 'zod';
import { networkNameSchema, nodeOrInstitutionNameSchema } from './credential.js';
import { COORDINATOR_TERM_MAX } from './epoch.js';
import { trustErrors } from './errors.js';
import type { Signer } from './identity.js';
import { peerIdSchema } from './identity.js';
import { SIGNED_TOKEN_CHARS_MAX, signToken, verifySignedToken } from './signed.js';

const KIND = 'roster';
const ADDRESSES_MAX = 32;
/** The machine number of a coordinator that has never had a standby. */
export const SOLE_COORDINATOR_MACHINE_NUMBER = 0;
export const REMOVED_STANDBYS_LISTED_MAX = 8;

const count = z.number().int().nonnegative();
const addresses = z.array(z.string().min(1).max(512)).max(ADDRESSES_MAX);

const seatSchema = z.object({
  seat: count,
  /** The machine's own PeerId. Absent for a coordinator that has never had a standby. */
  peerId: peerIdSchema.optional(),
  /**
   * The institution that hosts the machine. Absent for the original coordinator, which placement rules do not restrict.
   */
  institution: nodeOrInstitutionNameSchema.optional(),
  /**
   * A random id of the data folder that enrolled as this coordinator machine, which prevents a second folder from doing
   * so.
   */
  machine: z.string().max(64).optional(),
  addresses,
  lobby: addresses,
});
export type CoordinatorListEntry = z.output<typeof seatSchema>;

const rosterSchema = z.object({
  network: networkNameSchema,
  term: count.min(1).max(COORDINATOR_TERM_MAX),
  /** Orders the coordinator lists within one term. */
  serial: count,
  active: count,
  /** The highest machine number ever assigned. */
  lastSeat: count,
  seats: z.array(seatSchema).min(1).max(2),
  /** Recently removed machines. They may still connect, so that they can learn of their removal. */
  removed: z.array(peerIdSchema).max(REMOVED_STANDBYS_LISTED_MAX).optional(),
});
export type CoordinatorListContent = z.output<typeof rosterSchema>;
export type SignedCoordinatorList = CoordinatorListContent & { token: string };

export const coordinatorListTokenSchema = z.string().min(1).max(SIGNED_TOKEN_CHARS_MAX);

export function issueCoordinatorList(signer: Signer, content: CoordinatorListContent): SignedCoordinatorList {
  const checked = rosterSchema.parse(content);
  return { ...checked, token: signToken(signer, KIND, checked) };
}

/**
 * Verifies and parses a signed coordinator list.
 * @throws `trust/wrong-signer`, `trust/wrong-network`, and the errors of `verifySignedToken`
 */
export function verifyCoordinatorList(
  token: string,
  expected: { network?: string; coordinator: string },
): SignedCoordinatorList {
  const { payload, signer } = verifySignedToken(token, KIND, rosterSchema);
  const { network = payload.network, coordinator } = expected;
  if (signer !== coordinator) throw trustErrors('wrong-signer', { kind: KIND, signer });
  if (payload.network !== network) throw trustErrors('wrong-network', { kind: KIND, found: payload.network, network });
  return { ...payload, token };
}

export function isNewerCoordinatorList(
  roster: SignedCoordinatorList,
  known: SignedCoordinatorList | undefined,
): boolean {
  return known === undefined || (roster.term - known.term || roster.serial - known.serial) > 0;
}

export function isOrWasCoordinatorMachine(roster: SignedCoordinatorList | undefined, peer: string): boolean {
  return (
    roster !== undefined &&
    (roster.seats.some(({ peerId }) => peerId === peer) || roster.removed?.includes(peer) === true)
  );
}

export function getActiveCoordinatorEntry(roster: SignedCoordinatorList | undefined): CoordinatorListEntry | undefined {
  return roster?.seats.find(({ seat }) => seat === roster.active);
}

export function getStandbyCoordinatorEntry(
  roster: SignedCoordinatorList | undefined,
): CoordinatorListEntry | undefined {
  return roster?.seats.find(({ seat }) => seat !== roster.active);
}

/**
 * Strips the PeerId from addresses, because a machine keeps its addresses but has different PeerIds as coordinator and
 * as standby.
 */
export function stripPeerIdsFromAddresses(all: readonly string[]): string[] {
  return all.slice(0, ADDRESSES_MAX).map((address) => address.replace(/\/p2p\/[^/]+$/, ''));
}
