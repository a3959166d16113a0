/**
 * The invitation that `galaxy-coordinator invite` prints and `galaxy-node join` accepts: one line with the
 * coordinator's identity and addresses, and a single-use secret. The coordinator stores only the secret's hash.
 */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { isDomainError } from '../runtime/errors.js';
import {
  geoCoordinatesSchema,
  networkNameSchema,
  nodeOrInstitutionNameSchema,
  timestampMsSchema,
} from './credential.js';
import { trustErrors } from './errors.js';
import { peerIdSchema, type Signer } from './identity.js';
import { signToken, verifySignedToken } from './signed.js';

const KIND = 'invitation';
const PREFIX = 'galaxy-invite:';
/** Maximum length of an invitation. Longer input, such as a pasted file, is rejected without parsing. */
const LINE_CHARS_MAX = 8192;

export const networkInvitationSchema = z.object({
  network: networkNameSchema,
  /** PeerId of the coordinator, the only peer that the joining node connects to. */
  coordinator: peerIdSchema,
  /** Multiaddrs of the coordinator's endpoint for joining nodes, which accepts non-members. */
  lobby: z.array(z.string().startsWith('/').max(300)).min(1).max(16),
  /** The network's web address, at which the lobby accepts WebSockets. Invitations made before 0.4.0 lack it. */
  networkUrl: z.string().max(512).optional(),
  /** The single-use secret: 16 to 64 random bytes in hex. */
  secret: z.string().regex(/^[0-9a-f]{32,128}$/),
  name: nodeOrInstitutionNameSchema,
  location: geoCoordinatesSchema.nullable(),
  expiresAt: timestampMsSchema,
});
export type Invitation = z.output<typeof networkInvitationSchema>;

export function issueInvitation(signer: Signer, invitation: Omit<Invitation, 'coordinator'>): string {
  return PREFIX + signToken(signer, KIND, networkInvitationSchema.parse({ ...invitation, coordinator: signer.peerId }));
}

/**
 * Parses a pasted invitation, ignoring white space. Expiry is not checked; see `assertInvitationNotExpired`.
 * @throws `trust/invitation-malformed`
 */
export function parseInvitation(line: string): Invitation {
  const malformed = (reason: string, cause?: unknown) => trustErrors('invitation-malformed', { reason }, { cause });
  if (line.length > LINE_CHARS_MAX) throw malformed('it is too long');
  const text = line.replace(/\s+/g, '').replace(/^["']|["']$/g, '');
  if (text === '') throw malformed('it is empty');
  if (!text.startsWith(PREFIX)) throw malformed(`it does not begin with "${PREFIX}"`);
  try {
    const { payload, signer } = verifySignedToken(text.slice(PREFIX.length), KIND, networkInvitationSchema);
    if (signer !== payload.coordinator) throw malformed('it was not signed by the coordinator that it names');
    return payload;
  } catch (cause) {
    if (isDomainError(cause, 'trust/invitation-malformed')) throw cause;
    if (isDomainError(cause, 'trust/bad-signature')) throw malformed('some of its characters were changed', cause);
    throw malformed('a part of it is missing or changed', cause);
  }
}

/**
 * Checks that an invitation has not expired.
 * @throws `trust/invitation-expired`
 */
export function assertInvitationNotExpired(invitation: Pick<Invitation, 'name' | 'expiresAt'>, now: number): void {
  if (now >= invitation.expiresAt) {
    const expired = new Date(invitation.expiresAt).toISOString();
    throw trustErrors('invitation-expired', { name: invitation.name, expired });
  }
}

/** Returns the hash under which the coordinator stores and looks up an invitation's secret. */
export function hashInvitationSecret(secret: string): string {
  return createHash('sha256').update(secret).digest('hex');
}
