/**
 * An independent read-only network member, written from docs/design/protocol/README.md. This folder imports no project
 * code.
 */
import assert from 'node:assert/strict';
import { noise } from '@chainsafe/libp2p-noise';
import { identify } from '@libp2p/identify';
import type { Connection, Libp2p, Stream } from '@libp2p/interface';
import { ping } from '@libp2p/ping';
import { tcp } from '@libp2p/tcp';
import { yamux } from '@libp2p/yamux';
import { multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';
import { z } from 'zod';
import { callPeerMethod, createTimeoutOptions, LengthPrefixedStream } from './frames.js';
import { type Credential, type Invitation, readCredential, readInvitation } from './tokens.js';

/** The version of the product whose protocol this client speaks. */
export const VERSION = '0.7.0';
const CLOCK_SKEW_MS = 60_000;

const releaseRequestSchema = z.object({ body: z.object({ gate: z.unknown().optional() }) });
const joinedSchema = z.object({ credential: z.string(), addresses: z.array(z.string()) });

/** The result of joining a network. */
export interface Membership {
  invitation: Invitation;
  token: string;
  credential: Credential;
  coordinatorAddresses: string[];
}

/** Creates a dial-only libp2p host with a new key. */
export async function createHost(): Promise<Libp2p> {
  const streamOptions = { initialStreamWindowSize: 256 * 2 ** 10, maxStreamWindowSize: 2 * 2 ** 20 };
  const host = await createLibp2p({
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux({ streamOptions })],
    services: { identify: identify(), ping: ping() },
  });
  await host.handle('/galaxy/release/1', stateRelease);
  return host;
}

/** Responds to the check with which a peer begins each connection. This client stores nothing, so any gate suits it. */
async function stateRelease(stream: Stream): Promise<void> {
  const frames = new LengthPrefixedStream(stream);
  const { gate } = releaseRequestSchema.parse(await frames.readJson()).body;
  await frames.writeJson({ ok: { version: VERSION, oldest: VERSION, gate } });
  await frames.close();
}

/** Dials the addresses and verifies the remote peer's id. */
export async function connect(host: Libp2p, peerId: string, addresses: string[]): Promise<Connection> {
  const connection = await host.dial(
    addresses.map((address) => multiaddr(address)),
    createTimeoutOptions(),
  );
  assert(connection.remotePeer.toString() === peerId, `The remote peer is not ${peerId}.`);
  return connection;
}

/** Turns an invitation line into a verified credential. */
export async function joinWithInvitation(host: Libp2p, line: string): Promise<Membership> {
  const invitation = await readInvitation(line);
  const { network, secret } = invitation;
  const body = { network, secret, version: VERSION, addresses: [], publicUrl: null };
  const lobby = await connect(host, invitation.coordinator, invitation.lobby);
  // Close the lobby connection, or libp2p would reuse it for the members' host, which has the same PeerId.
  const response = await callPeerMethod(lobby, '/galaxy/join/1', { call: 'join', body }).finally(() => lobby.close());
  const joined = joinedSchema.parse(response);
  const credential = await readCredential(joined.credential, invitation);
  assert(credential.peerId === host.peerId.toString(), 'The credential is for another key.');
  const now = Date.now();
  assert(credential.issuedAt <= now + CLOCK_SKEW_MS && now < credential.expiresAt, 'The credential is not valid now.');
  return { invitation, token: joined.credential, credential, coordinatorAddresses: joined.addresses };
}
