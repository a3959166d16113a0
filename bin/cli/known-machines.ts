/** Reads the other machines' versions from a running program of any release, or else from its data folder. */

import { z } from 'zod';
import { hasStoredStandby } from '../../coordinator/directory/seat.js';
import { STANDBY_NAME } from '../../coordinator/members/gate-blockers.js';
import { readVotingMembers } from '../../coordinator/standby/survey.js';
import { listVolunteerVersions } from '../../node/jobs/volunteers/registry.js';
import { NODE_DATABASE_NAMESPACES } from '../../node/namespaces.js';
import { readJoinedNetworkRecord } from '../../node/network/network-record.js';
import { PEER_FILE_NAME, readPeerFile } from '../../node/network/peer-file.js';
import { sendControlCommandWithTimeout } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import { LEVELDB_FOLDER_NAME } from '../../protocol/runtime/store/migrations/store-format.js';
import { assertStoreIntact, type KeyValueStore, openStore } from '../../protocol/runtime/store/store.js';
import { NodeMembershipList } from '../../protocol/trust/members.js';
import type { KnownMachine } from './outdated-machines.js';

/** The states in which a node has no part in the network, or has not had one yet. */
const OUTSIDE_STATES = ['joined', 'drained', 'revoked'];
/** A standby states no version before 0.7.0. */
const UNKNOWN_STANDBY: KnownMachine = { kind: 'coordinator', name: STANDBY_NAME, version: null };

const peerListing = z.object({
  peers: z.array(z.object({ name: z.string(), version: z.string(), state: z.string() })),
});
const coordinatorStatus = z.object({
  standby: z.unknown().optional(),
  releaseGate: z.object({ older: z.array(z.object({ name: z.string() })) }).optional(),
});
const nodeStatus = z.object({
  network: z.object({ coordinatorVersion: z.string().optional() }).nullable(),
  peers: z.array(z.object({ name: z.string(), details: z.object({ peerId: z.string() }).optional() })),
});
const poolStatus = z.object({
  volunteers: z.array(z.object({ name: z.string(), standing: z.string(), release: z.string().optional() })),
});

export async function listKnownMachines(folder: DataFolder): Promise<KnownMachine[]> {
  const isCoordinator = folder.info.kind === 'coordinator';
  if (DataFolder.running(folder.path) !== undefined) return isCoordinator ? askCoordinator(folder) : askNode(folder);
  if (folder.info.boot === 0) return [];
  // Opening would replace a lost store with an empty one.
  assertStoreIntact(folder.file(LEVELDB_FOLDER_NAME), { mustExist: true, tables: false });
  const store = await openStore(folder.file(LEVELDB_FOLDER_NAME));
  try {
    return await (isCoordinator ? readCoordinator : readNode)(folder, store);
  } finally {
    await store.close();
  }
}

async function askCoordinator(folder: DataFolder): Promise<KnownMachine[]> {
  try {
    const { peers } = peerListing.parse(await sendControlCommandWithTimeout(folder.path, 'peers'));
    const { standby, releaseGate } = coordinatorStatus.parse(
      await sendControlCommandWithTimeout(folder.path, 'status'),
    );
    const isStandbyCurrent = releaseGate?.older.every(({ name }) => name !== STANDBY_NAME);
    return [...toMembers(peers), ...(standby && !isStandbyCurrent ? [UNKNOWN_STANDBY] : [])];
  } catch (error) {
    if (isDomainError(error, 'standby/passive')) return [];
    throw error;
  }
}

async function readCoordinator(folder: DataFolder, store: KeyValueStore): Promise<KnownMachine[]> {
  const mayBeOlder = folder.info.releaseGate === undefined && (await hasStoredStandby(store, folder.info.peerId));
  return [...toMembers(await readVotingMembers(store)), ...(mayBeOlder ? [UNKNOWN_STANDBY] : [])];
}

async function askNode(folder: DataFolder): Promise<KnownMachine[]> {
  const { network, peers } = nodeStatus.parse(await sendControlCommandWithTimeout(folder.path, 'status'));
  const version = network?.coordinatorVersion;
  return [
    ...(version === undefined ? [] : [{ kind: 'coordinator', name: 'the coordinator', version } as const]),
    ...listPeers(folder, (peer) => peers.find(({ details }) => details?.peerId === peer)?.name),
    ...toVolunteers(await askVolunteers(folder)),
  ];
}

async function askVolunteers(folder: DataFolder) {
  try {
    const { volunteers } = poolStatus.parse(await sendControlCommandWithTimeout(folder.path, 'pool-status'));
    return volunteers.flatMap(({ name, standing, release }) =>
      standing === 'revoked' ? [] : { name, version: release },
    );
  } catch (error) {
    // The node is older than volunteers.
    if (isDomainError(error, 'control/unknown-command')) return [];
    throw error;
  }
}

async function readNode(folder: DataFolder, store: KeyValueStore): Promise<KnownMachine[]> {
  const volunteers = toVolunteers(await listVolunteerVersions(store));
  const record = await readJoinedNetworkRecord(store);
  if (record === undefined) return volunteers;
  const members = new NodeMembershipList(
    { store, log: silentLogger },
    { network: record.network, coordinator: record.coordinator, namespace: NODE_DATABASE_NAMESPACES.members },
  );
  await members.start();
  return [...listPeers(folder, (peer) => members.get(peer)?.credential.name), ...volunteers];
}

function listPeers(folder: DataFolder, nameOf: (peer: string) => string | undefined): KnownMachine[] {
  const others = readPeerFile(folder.file(PEER_FILE_NAME), silentLogger).filter(
    ({ peerId }) => peerId !== folder.info.peerId,
  );
  return toMembers(others.map(({ peerId, state, version }) => ({ name: nameOf(peerId) ?? peerId, state, version })));
}

function toMembers(nodes: readonly { name: string; state: string; version: string | undefined }[]): KnownMachine[] {
  return nodes.flatMap(({ name, state, version }) =>
    OUTSIDE_STATES.includes(state) ? [] : { kind: 'member', name, version: version || null },
  );
}

function toVolunteers(volunteers: readonly { name: string; version: string | undefined }[]): KnownMachine[] {
  return volunteers.map(({ name, version }) => ({ kind: 'volunteer', name, version: version ?? null }));
}
