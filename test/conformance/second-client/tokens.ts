/** Verifies tokens signed by the coordinator. See "Tokens" in docs/design/protocol/README.md. */
import assert from 'node:assert/strict';
import { peerIdFromString } from '@libp2p/peer-id';
import { compactVerify, decodeProtectedHeader } from 'jose';
import { z } from 'zod';

const INVITATION_PREFIX = 'galaxy-invite:';

const headerSchema = z.strictObject({ alg: z.literal('EdDSA'), typ: z.string(), kid: z.string() });
const invitationSchema = z.object({
  network: z.string(),
  coordinator: z.string(),
  lobby: z.array(z.string()),
  secret: z.string(),
  expiresAt: z.int(),
});
const itemSchema = z.object({ network: z.string(), peerId: z.string(), name: z.string(), issuedAt: z.int() });
const credentialSchema = itemSchema.extend({ nodeNumber: z.int(), expiresAt: z.int() });
const revocationSchema = itemSchema.extend({ number: z.int() });

/** The payload of an invitation token. */
export type Invitation = z.infer<typeof invitationSchema>;
/** The coordinator's signed statement that a key is a member. */
export type Credential = z.infer<typeof credentialSchema>;
/** The coordinator's signed statement that a key is no longer a member. */
export type Revocation = z.infer<typeof revocationSchema>;

/** Whether the token's header declares the given kind. Does not verify the signature. */
export function isTokenOfKind(token: string, kind: string): boolean {
  return decodeProtectedHeader(token).typ === `galaxy-${kind}`;
}

async function verify(token: string, kind: string): Promise<{ signer: string; payload: unknown }> {
  assert(isTokenOfKind(token, kind), `The token is not a valid ${kind}.`);
  const { kid } = headerSchema.parse(decodeProtectedHeader(token));
  const key = peerIdFromString(kid).publicKey;
  assert(key?.type === 'Ed25519', 'The signer has no Ed25519 key.');
  const x = Buffer.from(key.raw).toString('base64url');
  const { payload } = await compactVerify(token, { kty: 'OKP', crv: 'Ed25519', x });
  return { signer: kid, payload: JSON.parse(Buffer.from(payload).toString()) };
}

async function verifyItem(token: string, kind: string, invitation: Invitation): Promise<unknown> {
  const { signer, payload } = await verify(token, kind);
  assert(signer === invitation.coordinator, `The ${kind} was signed by a key that is not the coordinator's.`);
  assert(itemSchema.parse(payload).network === invitation.network, `The ${kind} belongs to another network.`);
  return payload;
}

/** Verifies the line that `galaxy-coordinator invite` prints. Expiry is left for the coordinator to check. */
export async function readInvitation(line: string): Promise<Invitation> {
  assert(line.startsWith(INVITATION_PREFIX), 'The line is not an invitation.');
  const { signer, payload } = await verify(line.slice(INVITATION_PREFIX.length).trim(), 'invitation');
  const invitation = invitationSchema.parse(payload);
  assert(signer === invitation.coordinator, 'The invitation was not signed by the coordinator that it names.');
  return invitation;
}

/** Verifies a credential's signer and network against the invitation. Does not check its validity period. */
export async function readCredential(token: string, invitation: Invitation): Promise<Credential> {
  return credentialSchema.parse(await verifyItem(token, 'credential', invitation));
}

/** Verifies a revocation of the network that the invitation is for. */
export async function readRevocation(token: string, invitation: Invitation): Promise<Revocation> {
  return revocationSchema.parse(await verifyItem(token, 'revocation', invitation));
}
