/**
 * Joins a network. The node presents the invitation's secret at the coordinator's address for non-members, over a
 * connection to exactly the PeerId that the invitation names, and receives its credential and registration details.
 * Safe to repeat if the response is lost.
 */

import { joinCall, ownNodeRevocationStatusCall, type PublicUrlReachability } from '../../protocol/calls/join.js';
import { listPeerSocketAddresses } from '../../protocol/calls/peer-sockets.js';
import { PEER_ADDRESSES_MAX } from '../../protocol/calls/shapes.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { defineErrors, getErrorMessage } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { createDefaultLibp2pHost, type P2pHostFactory } from '../../protocol/runtime/p2p/create-host.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { verifyMemberCredential } from '../../protocol/trust/credential.js';
import { createSinglePeerGate } from '../../protocol/trust/gater.js';
import type { NodeKey } from '../../protocol/trust/identity.js';
import { assertInvitationNotExpired, parseInvitation } from '../../protocol/trust/invitation.js';
import { NodeMembershipList } from '../../protocol/trust/members.js';
import { LIBP2P_PROTOCOL_LIMITS, REGISTRATION_CLOCK_SKEW_MS_MAX } from '../../protocol/wire/limits.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import { NODE_DATABASE_NAMESPACES } from '../namespaces.js';
import {
  type JoinedNetworkRecord,
  readJoinedNetworkRecord,
  writeJoinedNetworkRecord,
} from '../network/network-record.js';

export const joinErrors = defineErrors('join', {
  'other-network': {
    kind: 'conflict',
    say: 'This node already belongs to the network "{network}" as {name}, but the invitation is for a different network.',
    mend: 'To join another network, drain this node and start again with an empty data folder.',
  },
  unreachable: {
    kind: 'unavailable',
    say: 'The coordinator of "{network}" cannot be reached: {reason}',
    mend: 'Check that the coordinator is running and that no firewall blocks outgoing connections, then run the command again.',
  },
  'not-registered': {
    kind: 'unavailable',
    say: 'This node has joined "{network}", but the coordinator has not responded to its registration yet.',
    mend: 'Do not join again. The node keeps retrying, and `galaxy-node status` shows when it is registered.',
  },
  'wrong-answer': {
    kind: 'untrusted',
    say: "The coordinator's response to the join request is invalid: {reason}.",
    mend: "Ask the coordinator's operator for a new invitation.",
  },
  'clock-off': {
    kind: 'bad-request',
    say: "This machine's clock is off by {seconds} seconds from the coordinator's.",
    mend: 'Set the clock (NTP) and join again.',
  },
});

export interface NetworkJoinResult {
  network: string;
  name: string;
  nodeNumber: number;
  reachable: { peer: string; web: string };
}

export async function joinNetwork(
  deps: { key: NodeKey; store: KeyValueStore; clock: Clock; log: Logger; createHost?: P2pHostFactory },
  line: string,
  about: {
    listen: readonly string[];
    announce: readonly string[];
    publicUrl: string | null;
    /** The oldest version that this node accepts in a peer. */
    oldest: string;
    /** The addresses that this node already listens on, if it is a running member. */
    listening?: readonly string[] | undefined;
  },
  onProgress: (progress: { step: number; steps: number; doing: string }) => void,
  signal?: AbortSignal,
): Promise<NetworkJoinResult> {
  const { key, store, clock, log } = deps;
  const invitation = parseInvitation(line);
  assertInvitationNotExpired(invitation, clock.now());
  const before = await readJoinedNetworkRecord(store);
  // Two networks can have the same name, so compare the coordinator's PeerId too.
  if (
    before !== undefined &&
    !(before.network === invitation.network && before.coordinator === invitation.coordinator)
  ) {
    throw joinErrors('other-network', { network: before.network, name: before.name });
  }
  const reportStep = (step: number, doing: string) => onProgress({ step, steps: 3, doing });
  const gate = createSinglePeerGate(invitation.coordinator);
  const lobby = await (deps.createHost ?? createDefaultLibp2pHost)(
    { key, gate, check: undefined, log, clock },
    // Listen on the node's future addresses, so that the coordinator can test dialling them.
    {
      ...(about.listening ? { listen: [], announce: [] } : { listen: about.listen, announce: about.announce }),
      gossip: false,
      dht: false,
      keptPorts: undefined,
    },
  );
  try {
    await lobby.start();
    reportStep(1, `connecting to the coordinator of "${invitation.network}"`);
    const response = await runWithTimeout(clock, LIBP2P_PROTOCOL_LIMITS.join.deadlineMs, signal, async (limit) => {
      const addresses = [...invitation.lobby, ...listPeerSocketAddresses(invitation.networkUrl, 'lobby')];
      await lobby.connect(invitation.coordinator, addresses, limit).catch((cause: unknown) => {
        throw joinErrors('unreachable', { network: invitation.network, reason: reasonOf(cause) }, { cause });
      });
      reportStep(2, 'sending the invitation; the coordinator is testing the connection back to this node');
      const request = {
        network: invitation.network,
        secret: invitation.secret,
        version: packageVersion(),
        oldest: about.oldest,
        addresses: (about.listening ?? lobby.addresses()).slice(0, PEER_ADDRESSES_MAX),
        publicUrl: about.publicUrl,
      };
      return callPeer(lobby, invitation.coordinator, joinCall, request, limit).catch((cause: unknown) => {
        if (!limit.aborted || signal?.aborted) throw cause;
        throw joinErrors('unreachable', { network: invitation.network, reason: 'it stopped responding' }, { cause });
      });
    });
    const skew = Math.abs(response.time - clock.now());
    if (skew > REGISTRATION_CLOCK_SKEW_MS_MAX) throw joinErrors('clock-off', { seconds: Math.round(skew / 1000) });
    if (response.coordinator !== invitation.coordinator)
      throw joinErrors('wrong-answer', { reason: 'it names another coordinator' });
    const credential = verifyMemberCredential(response.credential, {
      network: invitation.network,
      coordinator: response.coordinator,
    });
    if (credential.peerId !== key.peerId)
      throw joinErrors('wrong-answer', { reason: 'the credential is for another node' });
    reportStep(3, 'saving the credential and the member list');
    const members = new NodeMembershipList(
      { store, log },
      { network: invitation.network, coordinator: response.coordinator, namespace: NODE_DATABASE_NAMESPACES.members },
    );
    await members.start();
    await members.merge([response.credential, ...response.members]);
    const record: JoinedNetworkRecord = {
      network: invitation.network,
      coordinator: response.coordinator,
      addresses: response.addresses,
      lobby: invitation.lobby,
      networkUrl: response.networkUrl,
      networkKey: response.networkKey,
      credential: response.credential,
      nodeNumber: credential.nodeNumber,
      name: credential.name,
      location: credential.location,
      joinedAt: clock.now(),
    };
    await writeJoinedNetworkRecord(store, record);
    return {
      network: record.network,
      name: record.name,
      nodeNumber: record.nodeNumber,
      reachable: {
        peer: describeReachability(response.reachable.libp2p),
        web: describeReachability(response.reachable.url),
      },
    };
  } finally {
    await lobby.stop();
  }
}

/**
 * Asks the coordinator, at its address for non-members and from a temporary host, whether this node has been revoked.
 * Adds any revocation to the member list. Returns false if the query failed.
 */
export async function checkOwnRevocation(
  deps: { key: NodeKey; members: NodeMembershipList; clock: Clock; log: Logger; createHost?: P2pHostFactory },
  record: Pick<JoinedNetworkRecord, 'network' | 'coordinator' | 'lobby' | 'credential'>,
  signal: AbortSignal,
): Promise<boolean> {
  const { key, members, clock, log } = deps;
  const { network, coordinator, lobby, credential } = record;
  if (lobby === undefined || lobby.length === 0) return true;
  const gate = createSinglePeerGate(coordinator);
  const host = await (deps.createHost ?? createDefaultLibp2pHost)(
    { key, gate, check: undefined, log, clock },
    { listen: [], announce: [], keptPorts: undefined, gossip: false, dht: false },
  );
  try {
    await host.start();
    const { revocation } = await runWithTimeout(
      clock,
      LIBP2P_PROTOCOL_LIMITS.join.deadlineMs,
      signal,
      async (limit) => {
        await host.connect(coordinator, lobby, limit);
        return callPeer(host, coordinator, ownNodeRevocationStatusCall, { network, credential }, limit);
      },
    );
    if (revocation !== null) await members.merge([revocation]);
    return true;
  } catch (error) {
    log.debug({ err: error }, 'failed to ask the coordinator why it rejects this node');
    return false;
  } finally {
    await host.stop();
  }
}

export function describeReachability({ ok, reason }: PublicUrlReachability): string {
  return ok ? 'directly' : `through the coordinator only (${reason})`;
}

function reasonOf(error: unknown): string {
  return getErrorMessage(error);
}
