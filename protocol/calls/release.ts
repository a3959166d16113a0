/**
 * `/galaxy/release/1`: the first exchange on every connection between the machines of a network. See
 * docs/design/protocol/README.md, "Versions".
 */
import { z } from 'zod';
import { defineCall } from '../wire/rpc.js';
import { signedTokenSchema, version } from './shapes.js';

const releaseStatementSchema = z.object({
  version,
  /** The oldest version that the sender accepts in a peer. */
  oldest: version,
  /** Present once the sender's release gate has opened. It has no token if it opened on a standalone node. */
  gate: z.object({ release: version, token: signedTokenSchema.optional() }).optional(),
});
export type ReleaseStatement = z.output<typeof releaseStatementSchema>;

/** The receiver stores a gate's token before it responds. */
export const exchangeReleasesCall = defineCall({
  protocol: 'release',
  name: 'exchange',
  request: releaseStatementSchema,
  response: releaseStatementSchema,
});
