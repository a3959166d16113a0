/**
 * The invitation that `galaxy-node pool invite` prints and `galaxy-node volunteer` accepts: one line with the sponsor's
 * web address, the key of its host for volunteers, and a secret. The sponsor stores only the secret's hash.
 */
import { z } from 'zod';
import { defineErrors, isDomainError } from '../runtime/errors.js';
import { nodeOrInstitutionNameSchema, timestampMsSchema } from './credential.js';
import { peerIdSchema, type Signer } from './identity.js';
import { signToken, verifySignedToken } from './signed.js';

const KIND = 'volunteer-invitation';
const PREFIX = 'galaxy-volunteer:';
/** Enough for a mail around the invitation. */
export const INVITATION_TEXT_CHARS_MAX = 64 * 1024;
const TOKEN_CHARS_MAX = 8192;
const ATTEMPTS_MAX = 1000;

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
 * Parses the invitation in a text, such as the output of `pool invite` or a mail. The sponsor checks its expiry.
 * @throws `volunteer-invitation/malformed`
 */
export function parseVolunteerInvitation(text: string): VolunteerInvitation {
  const found = findVolunteerInvitation(text);
  if (found !== undefined) return found;
  const malformed = (reason: string) => volunteerInvitationErrors('malformed', { reason });
  if (text.length > INVITATION_TEXT_CHARS_MAX) throw malformed('it is too long');
  if (text.trim() === '') throw malformed('it is empty');
  if (!splitIntoPieces(text).join('').includes(PREFIX)) throw malformed(`it does not begin with "${PREFIX}"`);
  throw malformed('a part of it is missing or changed');
}

/**
 * Returns the first intact invitation in a text. A wrapped invitation's last line looks like any word after it, so
 * pieces are added until the signature is valid.
 */
export function findVolunteerInvitation(text: string): VolunteerInvitation | undefined {
  let tail = '';
  let token: string | undefined;
  let attempts = 0;
  for (const piece of splitIntoPieces(text)) {
    tail = (tail + piece).slice(-PREFIX.length);
    if (tail === PREFIX) token = '';
    else if (token !== undefined && token.length < TOKEN_CHARS_MAX && attempts++ < ATTEMPTS_MAX) {
      token += piece;
      const invitation = verifyInvitation(token);
      if (invitation !== undefined) return invitation;
    }
  }
  return undefined;
}

/** Drops the characters that no invitation has, such as white space, quotes and the `>` of a reply. */
function splitIntoPieces(text: string): string[] {
  return text.slice(0, INVITATION_TEXT_CHARS_MAX).match(/[\w-]+|[.:]/g) ?? [];
}

function verifyInvitation(token: string): VolunteerInvitation | undefined {
  try {
    const { payload, signer } = verifySignedToken(token, KIND, volunteerInvitationSchema);
    return signer === payload.sponsor ? payload : undefined;
  } catch (error) {
    if (!isDomainError(error)) throw error;
    return undefined;
  }
}
