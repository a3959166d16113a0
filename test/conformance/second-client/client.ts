/** A member that only reads, written from docs/design/protocol/README.md. Nothing in this folder imports anything of the project. */
// libp2p needs Promise.withResolvers, which Node 20 lacks.
import 'core-js/actual/promise/with-resolvers.js';
import assert from 'node:assert/strict';
import { noise } from '@chainsafe/libp2p-noise';
import { identify } from '@libp2p/identify';
import type { Connection, Libp2p } from '@libp2p/interface';
import { ping } from '@libp2p/ping';
import { tcp } from '@libp2p/tcp';
import { yamux } from '@libp2p/yamux';
import { multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';
import { z } from 'zod';
import { call, inTime } from './frames.js';
import { type Credential, type Invitation, readCredential, readInvitation } from './tokens.js';

/** The version of the product whose protocol this client speaks. */
export const VERSION = '0.1.0';
const CLOCK_SKEW_MS = 60_000;

const joinedSchema = z.object({ credential: z.string(), addresses: z.array(z.string()) });

/** What a join leaves in the joiner's hands. */
export interface Membership {
  invitation: Invitation;
  token: string;
  credential: Credential;
  coordinatorAddresses: string[];
}

/** A host with a new key that listens nowhere. */
export function createHost(): Promise<Libp2p> {
  const streamOptions = { initialStreamWindowSize: 256 * 2 ** 10, maxStreamWindowSize: 2 * 2 ** 20 };
  return createLibp2p({
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux({ streamOptions })],
    services: { identify: identify(), ping: ping() },
  });
}

/** Connects to exactly this peer. */
export async function connect(host: Libp2p, peerId: string, addresses: string[]): Promise<Connection> {
  const connection = await host.dial(
    addresses.map((address) => multiaddr(address)),
    inTime(),
  );
  assert(connection.remotePeer.toString() === peerId, `Somebody else answers in place of ${peerId}.`);
  return connection;
}

/** Turns an invitation line into a verified credential. */
export async function join(host: Libp2p, line: string): Promise<Membership> {
  const invitation = await readInvitation(line);
  const { network, secret } = invitation;
  const body = { network, secret, version: VERSION, addresses: [], publicUrl: null };
  const lobby = await connect(host, invitation.coordinator, invitation.lobby);
  // Left open, libp2p would take this for the connection to the members' host, which has the same PeerId.
  const answer = await call(lobby, '/galaxy/join/1', { call: 'join', body }).finally(() => lobby.close());
  const joined = joinedSchema.parse(answer);
  const credential = await readCredential(joined.credential, invitation);
  assert(credential.peerId === host.peerId.toString(), 'The credential is for another key.');
  const now = Date.now();
  assert(credential.issuedAt <= now + CLOCK_SKEW_MS && now < credential.expiresAt, 'The credential is not valid now.');
  return { invitation, token: joined.credential, credential, coordinatorAddresses: joined.addresses };
}
