/**
 * A member's credential: the coordinator's signed statement that a PeerId belongs to the network, with its name, node
 * number and location. It is valid for 90 days and renewed after 30. `getCredentialValidity` adds a grace period, so
 * that the network survives a long coordinator outage.
 */
import { z } from 'zod';
import { REGISTRATION_CLOCK_SKEW_MS_MAX } from '../wire/limits.js';
import { trustErrors } from './errors.js';
import { peerIdSchema, type Signer } from './identity.js';
import { signToken, verifySignedToken } from './signed.js';

const DAY_MS = 24 * 3600 * 1000;
export const MEMBER_CREDENTIAL_LIFETIME_MS = 90 * DAY_MS;
export const MEMBER_CREDENTIAL_RENEW_AFTER_MS = MEMBER_CREDENTIAL_LIFETIME_MS / 3;
export const MEMBER_CREDENTIAL_GRACE_MS = 30 * DAY_MS;
/** The highest node number that a coordinator assigns. Standalone nodes pick random numbers above it. */
export const ASSIGNED_NODE_NUMBER_MAX = 2 ** 17 - 1;

const KIND = 'credential';

export const networkNameSchema = z
  .string()
  .regex(/^[a-z0-9][a-z0-9-]{0,62}$/, 'must be lower-case letters, digits and -');
export const timestampMsSchema = z.number().int().nonnegative().max(Number.MAX_SAFE_INTEGER);
export const geoCoordinatesSchema = z.object({ lat: z.number().min(-90).max(90), lon: z.number().min(-180).max(180) });
export type GeoCoordinates = z.output<typeof geoCoordinatesSchema>;
export const nodeOrInstitutionNameSchema = z.string().min(1).max(200);
/**
 * The failure domain of the coordinator's repository. The name is reserved, because copies in one domain count once.
 */
export const COORDINATOR_STORAGE_FAILURE_DOMAIN = 'the main repository';

const memberDepartureSchema = z.object({
  /** The number of the drain receipt. */
  receipt: z.number().int().positive(),
  /** The start of the node that the receipt describes, and the last write counter that it had reported. */
  boot: z.number().int().nonnegative(),
  mark: z.number().int().nonnegative().optional(),
  /** For display only. */
  leftAt: timestampMsSchema,
  /** Set once the node has resumed. */
  isVoid: z.literal(true).optional(),
});
export type MemberDeparture = z.output<typeof memberDepartureSchema>;

export const memberCredentialSchema = z.object({
  network: networkNameSchema,
  peerId: peerIdSchema,
  name: nodeOrInstitutionNameSchema,
  nodeNumber: z.number().int().min(0).max(ASSIGNED_NODE_NUMBER_MAX),
  location: geoCoordinatesSchema.nullable(),
  /** Set if the operator has approved the node as an entrance, which may proxy any user's requests. */
  entrance: z.literal(true).optional(),
  /** The node's latest completed drain. */
  departure: memberDepartureSchema.optional(),
  /** Issue time in Unix milliseconds. */
  issuedAt: timestampMsSchema,
  expiresAt: timestampMsSchema,
});
export type MemberCredential = z.output<typeof memberCredentialSchema>;

/** Returns the credential's departure, unless it is void. */
export function getValidDeparture(credential: MemberCredential | undefined): MemberDeparture | undefined {
  return credential?.departure?.isVoid ? undefined : credential?.departure;
}

export function issueMemberCredential(
  signer: Signer,
  subject: Omit<MemberCredential, 'issuedAt' | 'expiresAt'>,
  now: number,
): { token: string; credential: MemberCredential } {
  const credential = memberCredentialSchema.parse({
    ...subject,
    issuedAt: now,
    expiresAt: now + MEMBER_CREDENTIAL_LIFETIME_MS,
  });
  return { token: signToken(signer, KIND, credential), credential };
}

/**
 * Verifies a credential's signature and network, but not its expiry (see `getCredentialValidity`).
 * @throws `trust/malformed`, `trust/wrong-kind`, `trust/bad-signature`, `trust/wrong-signer`, `trust/wrong-network`
 */
export function verifyMemberCredential(
  token: string,
  expected: { network: string; coordinator: string },
): MemberCredential {
  const { payload, signer } = verifySignedToken(token, KIND, memberCredentialSchema);
  if (signer !== expected.coordinator) throw trustErrors('wrong-signer', { kind: KIND, signer });
  if (payload.network !== expected.network) {
    throw trustErrors('wrong-network', { kind: KIND, found: payload.network, network: expected.network });
  }
  return payload;
}

/**
 * The validity of a credential at a given time.
 * - `fresh`: valid. `renew`: valid, but due for renewal.
 * - `grace`: expired but accepted, because the coordinator has been unreachable since then and could not renew it.
 * - `early`: issued in the future, beyond the allowed clock skew. `expired`: no longer accepted.
 */
export type MemberCredentialState = 'fresh' | 'renew' | 'grace' | 'early' | 'expired';

export interface MemberCredentialValidity {
  state: MemberCredentialState;
  honoured: boolean;
  reason: string;
}

/**
 * Determines whether a credential is currently accepted. `coordinatorHeardAt` is the time of the last contact with the
 * coordinator, or 0 if none since startup.
 */
export function getCredentialValidity(
  credential: Pick<MemberCredential, 'issuedAt' | 'expiresAt'>,
  now: number,
  coordinatorHeardAt: number,
): MemberCredentialValidity {
  const { issuedAt, expiresAt } = credential;
  if (issuedAt > now + REGISTRATION_CLOCK_SKEW_MS_MAX)
    return { state: 'early', honoured: false, reason: 'issued in the future' };
  if (now < expiresAt) {
    return now - issuedAt >= MEMBER_CREDENTIAL_RENEW_AFTER_MS
      ? { state: 'renew', honoured: true, reason: 'due for renewal' }
      : { state: 'fresh', honoured: true, reason: 'valid' };
  }
  if (now >= expiresAt + MEMBER_CREDENTIAL_GRACE_MS) {
    return { state: 'expired', honoured: false, reason: 'expired, and its grace period is over' };
  }
  return coordinatorHeardAt < expiresAt
    ? { state: 'grace', honoured: true, reason: 'expired while the coordinator was away' }
    : { state: 'expired', honoured: false, reason: 'expired although the coordinator could have renewed it' };
}
