/**
 * Registers with the coordinator just long enough to learn the peers' addresses: step 4 of
 * docs/design/protocol/README.md.
 */
import { randomBytes } from 'node:crypto';
import type { Connection } from '@libp2p/interface';
import { z } from 'zod';
import { type Membership, VERSION } from './client.js';
import { LengthPrefixedStream, PeerRejectionError, peerRejectionSchema } from './frames.js';
import { EMPTY_LIST_VERSION } from './members.js';

const MESSAGES_MAX = 30;
const IDLE = {
  slots: 0,
  queued: 0,
  running: 0,
  freeBytes: 0,
  atRiskBytes: 0,
  publicUrl: null,
  logPartners: [],
  heads: [],
};

const peerSchema = z.object({
  peerId: z.string(),
  state: z.string(),
  routable: z.boolean(),
  addresses: z.array(z.string()),
});
const downSchema = z.discriminatedUnion('kind', [
  peerRejectionSchema.extend({ kind: z.literal('refused') }),
  z.object({ kind: z.literal('peers'), peers: z.array(peerSchema) }),
  z.object({ kind: z.enum(['welcome', 'members', 'reachable', 'beat', 'command']) }),
]);

/** A member's state and addresses. */
export type Peer = z.infer<typeof peerSchema>;

/** Builds the `hello` message of a first boot. This client stores no state, so every boot is its first. */
function hello(credential: string): object {
  return {
    kind: 'hello',
    boot: 1,
    bootNonce: randomBytes(16).toString('hex'),
    storeId: randomBytes(16).toString('hex'),
    time: Date.now(),
    version: VERSION,
    publicUrl: null,
    addresses: [],
    capacityBytes: 0,
    credential,
    members: EMPTY_LIST_VERSION,
  };
}

/**
 * Registers and returns the peers by PeerId, once the coordinator has accepted a digest and reports this member as
 * routable.
 */
export async function register(coordinator: Connection, { token, credential }: Membership): Promise<Map<string, Peer>> {
  const frames = await LengthPrefixedStream.open(coordinator, '/galaxy/register/1');
  const peers = new Map<string, Peer>();
  try {
    await frames.writeJson(hello(token));
    for (let sequence = 1; sequence <= MESSAGES_MAX; sequence++) {
      const message = downSchema.parse(await frames.readJson());
      if (message.kind === 'refused') throw new PeerRejectionError(message);
      if (message.kind === 'peers') for (const peer of message.peers) peers.set(peer.peerId, peer);
      if (peers.get(credential.peerId)?.routable) return peers;
      // The coordinator sends a message every second, so replying to each one replaces a timer.
      await frames.writeJson({ kind: 'digest', state: 'joining', sequence, ...IDLE });
    }
    throw new Error('The coordinator did not report this member as routable.');
  } finally {
    await frames.close();
  }
}
