/**
 * The invitation that `galaxy-node pool invite` prints and `galaxy-node volunteer` accepts: one line with the sponsor's
 * web address, the key of its host for volunteers, and a secret. The sponsor stores only the secret's hash.
 */
import { z } from 'zod';
import { defineErrors } from '../runtime/errors.js';
import { nodeOrInstitutionNameSchema, timestampMsSchema } from './credential.js';
import { peerIdSchema, type Signer } from './identity.js';
import { signToken, verifySignedToken } from './signed.js';

const KIND = 'volunteer-invitation';
const PREFIX = 'galaxy-volunteer:';
const LINE_CHARS_MAX = 8192;

export const volunteerInvitationErrors = defineErrors('volunteer-invitation', {
  malformed: {
    kind: 'bad-request',
    say: 'This is not an invitation for a volunteer: {reason}.',
    mend: 'Copy the whole line that "galaxy-node pool invite" printed.',
  },
});

const volunteerInvitationSchema = z.object({
  institution: nodeOrInstitutionNameSchema,
  /** The sponsor's web address. */
  url: z.url({ protocol: /^https?$/ }).max(512),
  /** PeerId of the sponsor's host for volunteers, the only peer that a volunteer connects to. */
  sponsor: peerIdSchema,
  secret: z.string().regex(/^[0-9a-f]{32,128}$/),
  expiresAt: timestampMsSchema,
});
export type VolunteerInvitation = z.output<typeof volunteerInvitationSchema>;

export function issueVolunteerInvitation(signer: Signer, invitation: Omit<VolunteerInvitation, 'sponsor'>): string {
  return PREFIX + signToken(signer, KIND, volunteerInvitationSchema.parse({ ...invitation, sponsor: signer.peerId }));
}

/**
 * Parses a pasted invitation, ignoring white space. The sponsor checks its expiry.
 * @throws `volunteer-invitation/malformed`
 */
export function parseVolunteerInvitation(line: string): VolunteerInvitation {
  const malformed = (reason: string, cause?: unknown) => volunteerInvitationErrors('malformed', { reason }, { cause });
  if (line.length > LINE_CHARS_MAX) throw malformed('it is too long');
  const text = line.replace(/\s+/g, '').replace(/^["']|["']$/g, '');
  if (text === '') throw malformed('it is empty');
  if (!text.startsWith(PREFIX)) throw malformed(`it does not begin with "${PREFIX}"`);
  try {
    const { payload, signer } = verifySignedToken(text.slice(PREFIX.length), KIND, volunteerInvitationSchema);
    if (signer === payload.sponsor) return payload;
  } catch (cause) {
    throw malformed('a part of it is missing or changed', cause);
  }
  throw malformed('it was not signed by the node that it names');
}
