/**
 * Messages of `/galaxy/lane/1`, which negotiates a fast transfer channel for blobs. See docs/design/protocol/blob.md.
 */
import { z } from 'zod';
import { CONNECTIONS_PER_FAST_CHANNEL_MAX } from '../runtime/p2p/host.js';
import { defineChannel } from '../wire/channel.js';

export const FAST_CHANNEL_CREDENTIAL_ID_BYTES = 16;
export const FAST_CHANNEL_KEY_BYTES = 32;
export const FAST_CHANNEL_ADDRESSES_MAX = 32;

/** One-time credentials and listen addresses with which the peer can connect to this node. */
const invitation = {
  name: z.string().regex(/^[0-9a-f]{32}$/),
  key: z.string().regex(/^[0-9a-f]{64}$/),
  addresses: z.array(z.string().min(1).max(512)).max(FAST_CHANNEL_ADDRESSES_MAX),
  stripes: z.number().int().min(1).max(CONNECTIONS_PER_FAST_CHANNEL_MAX).optional(),
};

const dialled = z.object({ type: z.literal('dialled'), ok: z.boolean() });

export const fastChannelSetupRequestSchema = z.discriminatedUnion('type', [
  z.object({ type: z.literal('ask'), receives: z.boolean(), tunnel: z.string().max(64).optional(), ...invitation }),
  dialled,
]);

export const fastChannelSetupResponseSchema = z.discriminatedUnion('type', [
  z.object({ type: z.literal('agree'), ...invitation }),
  dialled,
]);

export const fastChannelNegotiation = defineChannel({
  protocol: 'lane',
  up: fastChannelSetupRequestSchema,
  down: fastChannelSetupResponseSchema,
});

/** The same negotiation for HTTP tunnels. Its separate stream limit keeps downloads from taking replication's channels. */
export const fastTunnelNegotiation = defineChannel({ ...fastChannelNegotiation, protocol: 'httpLane' });
