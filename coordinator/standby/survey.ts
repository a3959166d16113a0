/**
 * Exchanges coordinator lists with the other machine and with members. It uses the machine's own PeerId, so a machine
 * that wrongly believes it is active finds out without disturbing connections to the real coordinator.
 */

import { exchangeCoordinatorListCall } from '../../protocol/calls/standby.js';
import { ReleaseCheck } from '../../protocol/releases/check.js';
import type { ReleaseGate } from '../../protocol/releases/gate.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHostFactory } from '../../protocol/runtime/p2p/create-host.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { parseStoredJson } from '../../protocol/runtime/store/store.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { allowAllPeersGate } from '../../protocol/trust/gater.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import type { CoordinatorRoleAndListTracker } from '../directory/seat.js';
import { findForgottenReceipts } from '../drains/forgotten-receipts.js';
import type { PeerRecord } from '../members/peer.js';
import { peerRecordSchema } from '../members/peer.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { countsTowardCoordinatorQuorum } from './authority.js';

/** Timeout for exchanging coordinator lists with all peers. A connection and a call take about twelve round trips. */
const SURVEY_MS = 3000;
const DIAL_CONCURRENCY = 64;

export interface CoordinatorListPollDeps {
  seat: CoordinatorRoleAndListTracker;
  key: Pick<Signer, 'peerId'>;
  network: string;
  releaseGate: ReleaseGate;
  createHost: P2pHostFactory;
  clock: Clock;
  log: Logger;
}

export async function readVotingMembers(store: Pick<KeyValueStore, 'iterate'>): Promise<PeerRecord[]> {
  const records: PeerRecord[] = [];
  for await (const [, bytes] of store.iterate(COORDINATOR_STORE_NAMESPACES.peers))
    records.push(peerRecordSchema.parse(parseStoredJson(bytes)));
  const drained = await findForgottenReceipts(store);
  return records.filter((record) => countsTowardCoordinatorQuorum(record) && !drained.has(record.peerId));
}

/**
 * Exchanges coordinator lists with all given peers and returns the PeerIds that responded. The other machine responds
 * only while active, under the coordinator's PeerId.
 */
export async function pollCoordinatorLists(
  { seat, key, network, releaseGate, createHost, clock, log }: CoordinatorListPollDeps,
  members: readonly Pick<PeerRecord, 'peerId' | 'name' | 'addresses'>[],
  signal?: AbortSignal,
  visitMember?: (host: P2pHost, peer: string, signal: AbortSignal) => Promise<void>,
): Promise<Set<string>> {
  const targets = [{ peerId: key.peerId, addresses: seat.partner?.addresses ?? [] }, ...members];
  const answered = new Set<string>();
  const dialLimit = new Semaphore(DIAL_CONCURRENCY);
  const nameOf = (peer: string) => members.find(({ peerId }) => peerId === peer)?.name;
  const check = new ReleaseCheck(
    { gate: releaseGate, host: (): P2pHost => host, nameOf, clock, log },
    { network, coordinator: key.peerId },
  );
  const host = await createHost(
    { key: await seat.key(), gate: allowAllPeersGate, check, log, clock },
    { listen: [], announce: [], keptPorts: undefined, gossip: false, dht: false },
  );
  const ask = async ({ peerId: peer, addresses }: (typeof targets)[number], limit: AbortSignal) => {
    if (limit.aborted || addresses.length === 0) return;
    try {
      await host.connect(peer, addresses, limit);
      await exchangeCoordinatorLists(host, peer, seat, limit);
      answered.add(peer);
      if (peer !== key.peerId) await visitMember?.(host, peer, limit);
    } catch (error) {
      log.debug({ peer, reason: describeError(error) }, 'failed to get the coordinator list from a peer');
    }
  };
  try {
    await check.start();
    await host.start();
    await runWithTimeout(clock, SURVEY_MS, signal, (limit) =>
      Promise.all(targets.map((one) => dialLimit.run(() => ask(one, limit)))),
    );
  } finally {
    await host.stop();
    await check.stop();
  }
  return answered;
}

export async function exchangeCoordinatorLists(
  host: Pick<P2pHost, 'openStream'>,
  peer: string,
  seat: CoordinatorRoleAndListTracker,
  signal: AbortSignal,
): Promise<void> {
  const { roster } = await callPeer(host, peer, exchangeCoordinatorListCall, { roster: seat.token }, signal);
  if (roster !== undefined) await seat.hear(roster);
}
