/**
 * `/galaxy/join/1`, with which an invited node joins the network. Served only on the coordinator's endpoint for
 * non-members. See docs/design/protocol/join.md.
 */
import { z } from 'zod';
import { networkNameSchema } from '../trust/credential.js';
import { defineCall } from '../wire/rpc.js';
import {
  httpBaseUrlSchema,
  multiaddrs,
  peerId,
  shortTextSchema,
  signedTokenSchema,
  unixMillisSchema,
  version,
} from './shapes.js';
// Registers the error definitions, so that callers can rebuild remote errors from their codes.
import './join-errors.js';
import './register-errors.js';

export const publicUrlReachabilitySchema = z.object({
  /** Whether the address responded. */
  ok: z.boolean(),
  reason: shortTextSchema,
});
export type PublicUrlReachability = z.output<typeof publicUrlReachabilitySchema>;

export const joinRequest = z.object({
  network: networkNameSchema,
  /** The invitation's secret. */
  secret: z.string().regex(/^[0-9a-f]{32,128}$/),
  version,
  /** The oldest peer version that the node supports; see protocol/wire/versions.ts. */
  oldest: version.optional(),
  /** Where members would dial this node; empty when it cannot be dialled. */
  addresses: multiaddrs,
  publicUrl: httpBaseUrlSchema.nullable(),
});

export const joinResponse = z.object({
  /** The signed credential of the caller's PeerId. */
  credential: signedTokenSchema,
  nodeNumber: z.number().int().nonnegative(),
  name: shortTextSchema,
  /** PeerId of the coordinator. */
  coordinator: peerId,
  addresses: multiaddrs,
  /** The network's address for users. */
  networkUrl: z.string().max(512),
  /** The shared 32-byte key, in hex, that encrypts API keys so that every node can display and route them. */
  networkKey: z.string().regex(/^[0-9a-f]{64}$/),
  /** As much of the member list as fits; the rest comes on `/galaxy/members/1`. */
  members: z.array(signedTokenSchema).max(1000),
  /** Results of the coordinator's checks of the node's libp2p address and public URL. */
  reachable: z.object({ libp2p: publicUrlReachabilitySchema, url: publicUrlReachabilitySchema }),
  time: unixMillisSchema,
});

export const joinCall = defineCall({ protocol: 'join', name: 'join', request: joinRequest, response: joinResponse });

/**
 * Asks the coordinator, on its endpoint for non-members, whether the caller was revoked. Members drop a revoked node's
 * connections without giving a reason.
 */
export const ownNodeRevocationStatusCall = defineCall({
  protocol: 'join',
  name: 'standing',
  request: z.object({
    network: networkNameSchema,
    /** The caller's credential, in case the coordinator was restored from a backup that predates the join. */
    credential: signedTokenSchema.optional(),
  }),
  /** The signed revocation of the caller's PeerId; null: there is none. */
  response: z.object({ revocation: signedTokenSchema.nullable() }),
});

/** Token kind of the signed response to `<publicUrl>/galaxy-node/reachability?nonce=…`. */
export const PUBLIC_URL_PROOF_TOKEN_KIND = 'reachability';
export const REACHABILITY_PATH = '/galaxy-node/reachability';
export const publicUrlProofSchema = z.object({ nonce: z.string().max(128) });
