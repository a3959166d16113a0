/**
 * The lobby: a separate libp2p host for non-members, without gossip or DHT. It serves only `/galaxy/join/1`, with which
 * a node joins or learns why it is being rejected. All other hosts drop non-members before stream multiplexing.
 */

import { joinCall, ownNodeRevocationStatusCall } from '../../protocol/calls/join.js';
import { networkJoinErrors } from '../../protocol/calls/join-errors.js';
import { PEER_ADDRESSES_MAX } from '../../protocol/calls/shapes.js';
import { releaseErrors } from '../../protocol/releases/errors.js';
import type { ReleaseGate } from '../../protocol/releases/gate.js';
import { findReleaseRefusal } from '../../protocol/releases/refusal.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { createPreformattedError, describeError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import { compareVersions } from '../../protocol/wire/versions.js';
import type { NodeInvitationService } from '../directory/invitations.js';
import type { NodeReachabilityChecker } from './reachability.js';

/** Maximum characters of the member list in a join response, which leaves space for the other fields. */
const MEMBERS_CHARS = 40 * 1024;

export interface JoinRequestHandlerDeps {
  lobby: Pick<P2pHost, 'handle'>;
  /** The libp2p host that members connect to. */
  host: Pick<P2pHost, 'connect' | 'isConnected' | 'peerId' | 'addresses'>;
  /**
   * Returns the standby's addresses. A node that joins just before a takeover needs them, as it has no coordinator list
   * yet.
   */
  standbyAddresses?(): string[];
  releaseGate: Pick<ReleaseGate, 'oldest'>;
  /** Opens the release gate if no machine holds it up. */
  openGateIfReady(): Promise<void>;
  invitations: NodeInvitationService;
  members: NodeMembershipList;
  reachability: NodeReachabilityChecker;
  clock: Clock;
  log: Logger;
}

export async function serveJoinRequests(
  deps: JoinRequestHandlerDeps,
  options: { network: string; networkKey: () => string; networkUrl: () => string },
): Promise<void> {
  const join = defineRpcHandler(joinCall, async (request, { peer, signal }) => {
    if (request.network !== options.network) throw networkJoinErrors('wrong-network');
    // Check the version first, so that a rejection does not use up the invitation.
    checkVersion(request, deps.releaseGate.oldest);
    const requireGate = () => requireGateFor(request, deps);
    const redeemed = await deps.invitations.redeem(request.secret, peer, requireGate).catch((error: unknown) => {
      deps.log.warn({ peer, err: error }, 'join request rejected');
      throw error;
    });
    const [libp2p, url] = await Promise.all([
      deps.reachability.libp2p(deps.host, peer, request.addresses, signal),
      deps.reachability.url(request.publicUrl, peer, signal),
    ]);
    deps.log.info(
      { peer, name: redeemed.name, nodeNumber: redeemed.nodeNumber, again: redeemed.again, libp2p, url },
      'node joined',
    );
    return {
      credential: redeemed.credential,
      nodeNumber: redeemed.nodeNumber,
      name: redeemed.name,
      coordinator: deps.host.peerId,
      addresses: [...deps.host.addresses(), ...(deps.standbyAddresses?.() ?? [])].slice(0, PEER_ADDRESSES_MAX),
      networkUrl: options.networkUrl(),
      networkKey: options.networkKey(),
      members: deps.members.page(undefined, MEMBERS_CHARS).tokens,
      reachable: { libp2p, url: { ok: url.verified, reason: url.reason.slice(0, 500) } },
      time: deps.clock.now(),
    };
  });
  const standing = defineRpcHandler(ownNodeRevocationStatusCall, async ({ network, credential }, { peer }) => {
    if (network !== options.network) throw networkJoinErrors('wrong-network');
    // Adding an unknown credential to the member list is safe: it is signed, and any revocation overrides it.
    if (credential !== undefined && deps.members.get(peer) === undefined) await deps.members.merge([credential]);
    return { revocation: deps.members.revocationTokenOf(peer) ?? null };
  });
  await serveCalls({ host: deps.lobby, clock: deps.clock, log: deps.log }, 'join', [join, standing]);
}

type JoiningVersion = { version: string; oldest?: string | undefined };

function checkVersion({ version, oldest }: JoiningVersion, oldestAdmitted: string): void {
  const own = { name: 'The coordinator', version: packageVersion(), oldest: oldestAdmitted };
  const refusal = findReleaseRefusal(own, { name: 'This node', version, oldest });
  if (refusal === undefined) return;
  // An older node does not know the code, and shows only the message.
  throw createPreformattedError({ code: refusal.code, data: refusal.data, message: describeError(refusal), mend: '' });
}

/** Turns away a node with data that some member could misread. */
async function requireGateFor({ oldest }: JoiningVersion, deps: JoinRequestHandlerDeps): Promise<void> {
  const isUnmet = () => oldest !== undefined && compareVersions(oldest, deps.releaseGate.oldest) > 0;
  if (isUnmet()) await deps.openGateIfReady();
  if (isUnmet()) throw releaseErrors('gate-shut', { name: 'This node', needed: oldest });
}
