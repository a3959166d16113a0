/** Records changes to nodes, account homes and invitations as dashboard events. No event names a user. */

import { describeUnreplicatedWork } from '../../protocol/calls/stop-report.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { formatDuration, formatUtcDateTime, pluralise } from '../../protocol/runtime/text/amounts.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import type { NodeInvitationService } from '../directory/invitations.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import { getShownReason, getShownStatus, getStopTime } from '../members/shown-status.js';
import type { NetworkEventLog, NewNetworkEvent } from './event-log.js';

/** Account moves between the same two nodes within this time are reported as one event. */
const MOVES_MS = 2000;

type EventText = Pick<NewNetworkEvent, 'tone' | 'text' | 'reason'>;

/** Replaces a long millisecond count in a reason with a readable duration. */
export function humaniseDurationInText(reason: string): string {
  return reason.replace(/\b(\d{4,}) ms\b/, (_, ms: string) => formatDuration(Number(ms)));
}

/** Returns the events that describe the difference between two snapshots of a node. */
export function describePeerChanges(
  before: CoordinatorPeerView | undefined,
  after: CoordinatorPeerView,
  revokedBecause?: string,
): EventText[] {
  const { name, state, version, receipt, last, stop } = after.record;
  if (before === undefined) return [{ tone: 'good', text: `${name} joined the network` }];
  const described: EventText[] = [];
  const add = (tone: EventText['tone'], text: string, reason?: string) =>
    described.push({ tone, text: `${name} ${text}`, reason });
  const was = before.record;
  const isNewStart = last?.bootNonce !== was.last?.bootNonce;
  if (isNewStart && was.last !== undefined) add('plain', 'restarted');
  if (version !== was.version && was.version !== '')
    add('plain', `now runs version ${version}`, `the previous version was ${was.version}`);
  if (state !== was.state) {
    if (state === 'serving')
      add('good', 'is serving users', was.state === 'draining' ? 'the drain was cancelled' : undefined);
    if (state === 'draining') add('warn', 'started draining', 'it is handing its users and data to other nodes');
    if (state === 'drained') add('good', 'is drained', `all its data is stored elsewhere (receipt ${receipt})`);
    if (state === 'revoked') add('bad', 'was revoked', revokedBecause);
  }
  if (state === 'revoked') return described;
  if (after.awayUntil !== undefined && before.awayUntil === undefined) {
    add('warn', 'is going away temporarily', `it expects to be back by ${formatUtcDateTime(after.awayUntil)}`);
  }
  const reason = humaniseDurationInText(getShownReason(after));
  if (getStopTime(after.record) !== undefined && state !== 'drained') {
    if (stop === undefined && getStopTime(was) === undefined) add('warn', 'was stopped', reason);
    if (stop !== undefined && was.stop === undefined) {
      const left = describeUnreplicatedWork(stop.waiting);
      if (left === '') add('plain', 'was stopped', 'all its data has a copy elsewhere');
      else add('warn', 'was stopped', `only this node has ${left}`);
    }
    if (before.awayUntil !== undefined && after.awayUntil === undefined)
      add('warn', 'is not back at the announced time');
    // A stopped node is not expected to respond.
    return described;
  }
  const [from, to] = [getShownStatus(before), getShownStatus(after)];
  if (to !== from) {
    const wasLost = from === 'silent' || from === 'dead';
    if (wasLost && after.presence === 'alive' && !isNewStart) add('good', 'is responding again');
    if (to === 'silent') add('warn', 'is not responding and receives no new users', reason);
    if (to === 'dead') add('bad', 'is considered dead', reason);
  }
  if (after.presence === 'left' && before.presence !== 'left') add('plain', 'has left', reason);
  if (before.fullSince === undefined && after.fullSince !== undefined)
    add('bad', 'has a full disk', 'its users cannot upload, and it gets no new ones');
  if (before.fullSince !== undefined && after.fullSince === undefined) add('good', 'has free space again');
  if (before.url.hasStopped && after.url.verified) add('good', 'is reachable at its public URL again');
  if (before.url.verified && !after.url.verified) add('warn', 'is unreachable at its public URL', after.url.reason);
  return described;
}

export interface NetworkEventRecorderDeps {
  registry: Pick<MemberNodeRegistry, 'list' | 'get' | 'onChange'>;
  directory: Pick<CoordinatorAccountDirectory, 'onRehomed'>;
  invitations: Pick<NodeInvitationService, 'onChange'>;
  members: Pick<NodeMembershipList, 'revocationOf'>;
  events: Pick<NetworkEventLog, 'add'>;
  clock: Clock;
}

export class NetworkEventRecorder implements LifecycleService {
  /** The last snapshot of each member, by PeerId. */
  private readonly seen = new Map<string, CoordinatorPeerView>();
  private readonly moves = new Map<string, { from: string; to: string; count: number; reason: string }>();
  private readonly releases: Cancel[] = [];
  private cancelMoves: Cancel | undefined;

  constructor(private readonly deps: NetworkEventRecorderDeps) {}

  async start(): Promise<void> {
    const { registry, directory, invitations, events } = this.deps;
    for (const peer of registry.list()) this.seen.set(peer.record.peerId, peer);
    const reason = `version ${packageVersion()}`;
    events.add({ kind: 'coordinator', tone: 'plain', text: 'The coordinator started', reason, nodes: [] });
    this.releases.push(
      registry.onChange((peer) => this.changed(peer)),
      directory.onRehomed(({ from, to }) => this.moved(from, to)),
      invitations.onChange(({ name, what }) =>
        events.add({
          kind: 'operator',
          tone: 'plain',
          text: `An invitation for ${name} was ${what === 'made' ? 'created' : what}`,
          nodes: [],
        }),
      ),
    );
  }

  async stop(): Promise<void> {
    if (this.releases.length === 0) return;
    for (const release of this.releases.splice(0)) release();
    this.flushMoves();
    this.deps.events.add({ kind: 'coordinator', tone: 'plain', text: 'The coordinator stopped', nodes: [] });
  }

  private changed(peer: CoordinatorPeerView): void {
    const { peerId, state } = peer.record;
    const because = state === 'revoked' ? this.deps.members.revocationOf(peerId)?.reason : undefined;
    for (const described of describePeerChanges(this.seen.get(peerId), peer, because)) {
      this.deps.events.add({ ...described, kind: 'node', nodes: [peerId] });
    }
    this.seen.set(peerId, peer);
  }

  private moved(from: string, to: string): void {
    if (from === to) return;
    const key = `${from} ${to}`;
    const move = this.moves.get(key) ?? { from, to, count: 0, reason: whyMoved(this.deps.registry.get(from)) };
    move.count += 1;
    this.moves.set(key, move);
    this.cancelMoves ??= this.deps.clock.after(MOVES_MS, () => this.flushMoves());
  }

  private flushMoves(): void {
    this.cancelMoves?.();
    this.cancelMoves = undefined;
    const nameOf = (peer: string) => this.deps.registry.get(peer)?.record.name ?? 'a former member';
    for (const { from, to, count, reason } of this.moves.values()) {
      const text = `${pluralise(count, 'account')} moved from ${nameOf(from)} to ${nameOf(to)}`;
      this.deps.events.add({ kind: 'accounts', tone: 'plain', text, reason, nodes: [from, to] });
    }
    this.moves.clear();
  }
}

function whyMoved(home: CoordinatorPeerView | undefined): string {
  if (home === undefined) return 'the previous home node is no longer a member';
  if (home.record.state !== 'serving') return `the previous home node is ${home.record.state}`;
  if (home.awayUntil !== undefined) return 'the previous home node is temporarily away';
  if (getStopTime(home.record) !== undefined) return 'the previous home node was stopped';
  return home.routable
    ? 'the user or an operator prefers the new home node'
    : 'the previous home node is not responding';
}
