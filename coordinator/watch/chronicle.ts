/** Turns changes of nodes, homes and invitations into events with their reasons. No event names a user. */

import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import type { Part } from '../../protocol/runtime/lifecycle.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { counted, inDate, inTime } from '../../protocol/runtime/text/amounts.js';
import type { MemberList } from '../../protocol/trust/members.js';
import type { Directory } from '../directory/directory.js';
import type { Invitations } from '../directory/invitations.js';
import type { Peer } from '../members/peer.js';
import type { Registry } from '../members/registry.js';
import type { EventLog, Happening } from './event-log.js';

/** Moves between the same two nodes within this time are one event. */
const MOVES_MS = 2000;

type Said = Pick<Happening, 'tone' | 'text' | 'reason'>;

/** The registry counts in milliseconds, which nobody reads after a minute. */
export function plainReason(reason: string): string {
  return reason.replace(/\b(\d{4,}) ms\b/, (_, ms: string) => inTime(Number(ms)));
}

/** What an operator would say has happened between two looks at a node. Pure. */
export function changesOf(before: Peer | undefined, after: Peer, revokedBecause?: string): Said[] {
  const { name, state, version, receipt, last } = after.record;
  if (before === undefined) return [{ tone: 'good', text: `${name} joined the network` }];
  const said: Said[] = [];
  const say = (tone: Said['tone'], text: string, reason?: string) =>
    said.push({ tone, text: `${name} ${text}`, reason });
  const was = before.record;
  const isNewStart = last?.bootNonce !== was.last?.bootNonce;
  if (isNewStart && was.last !== undefined) say('plain', 'started again');
  if (version !== was.version && was.version !== '') say('plain', `runs version ${version}`, `it ran ${was.version}`);
  if (state !== was.state) {
    if (state === 'serving')
      say('good', 'serves users', was.state === 'draining' ? 'the drain was called off' : undefined);
    if (state === 'draining') say('warn', 'began to drain', 'it hands its users and data to other nodes');
    if (state === 'drained') say('good', 'is drained', `others hold all that it held (receipt ${receipt})`);
    if (state === 'revoked') say('bad', 'was revoked', revokedBecause);
  }
  if (state === 'revoked') return said;
  if (after.awayUntil !== undefined && before.awayUntil === undefined) {
    say('warn', 'goes away for a while', `it expects to be back by ${inDate(after.awayUntil)}`);
  }
  if (after.presence !== before.presence) {
    const reason = plainReason(after.presenceReason);
    // After a start of the coordinator every node registers, and a thousand such events would say nothing.
    if (after.presence === 'alive' && before.presence !== 'away' && !isNewStart) say('good', 'answers again');
    if (after.presence === 'unroutable') say('warn', 'does not answer and gets no users', reason);
    if (after.presence === 'dead') say('bad', 'is taken for dead', reason);
    if (after.presence === 'left') say('plain', 'has left', reason);
  }
  if (before.url.verified && !after.url.verified) say('warn', 'is not reached at its public URL', after.url.reason);
  return said;
}

export interface ChronicleDeps {
  registry: Pick<Registry, 'list' | 'get' | 'onChange'>;
  directory: Pick<Directory, 'onRehomed'>;
  invitations: Pick<Invitations, 'onChange'>;
  members: Pick<MemberList, 'revocationOf'>;
  events: Pick<EventLog, 'add'>;
  clock: Clock;
}

export class Chronicle implements Part {
  /** No more than there are members. */
  private readonly seen = new Map<string, Peer>();
  private readonly moves = new Map<string, { from: string; to: string; count: number; reason: string }>();
  private readonly releases: Cancel[] = [];
  private cancelMoves: Cancel | undefined;

  constructor(private readonly deps: ChronicleDeps) {}

  async start(): Promise<void> {
    const { registry, directory, invitations, events } = this.deps;
    for (const peer of registry.list()) this.seen.set(peer.record.peerId, peer);
    const reason = `version ${packageVersion()}`;
    events.add({ kind: 'coordinator', tone: 'plain', text: 'The coordinator started', reason, nodes: [] });
    this.releases.push(
      registry.onChange((peer) => this.changed(peer)),
      directory.onRehomed(({ from, to }) => this.moved(from, to)),
      invitations.onChange(({ name, what }) =>
        events.add({ kind: 'operator', tone: 'plain', text: `An invitation for ${name} was ${what}`, nodes: [] }),
      ),
    );
  }

  async stop(): Promise<void> {
    if (this.releases.length === 0) return;
    for (const release of this.releases.splice(0)) release();
    this.tellMoves();
    this.deps.events.add({ kind: 'coordinator', tone: 'plain', text: 'The coordinator stopped', nodes: [] });
  }

  private changed(peer: Peer): void {
    const { peerId, state } = peer.record;
    const because = state === 'revoked' ? this.deps.members.revocationOf(peerId)?.reason : undefined;
    for (const said of changesOf(this.seen.get(peerId), peer, because)) {
      this.deps.events.add({ ...said, kind: 'node', nodes: [peerId] });
    }
    this.seen.set(peerId, peer);
  }

  private moved(from: string, to: string): void {
    if (from === to) return;
    const key = `${from} ${to}`;
    const move = this.moves.get(key) ?? { from, to, count: 0, reason: whyMoved(this.deps.registry.get(from)) };
    move.count += 1;
    this.moves.set(key, move);
    this.cancelMoves ??= this.deps.clock.after(MOVES_MS, () => this.tellMoves());
  }

  private tellMoves(): void {
    this.cancelMoves?.();
    this.cancelMoves = undefined;
    const nameOf = (peer: string) => this.deps.registry.get(peer)?.record.name ?? 'a former member';
    for (const { from, to, count, reason } of this.moves.values()) {
      const text = `${counted(count, 'account')} moved from ${nameOf(from)} to ${nameOf(to)}`;
      this.deps.events.add({ kind: 'accounts', tone: 'plain', text, reason, nodes: [from, to] });
    }
    this.moves.clear();
  }
}

function whyMoved(home: Peer | undefined): string {
  if (home === undefined) return 'the former home is no member';
  if (home.record.state !== 'serving') return `the former home is ${home.record.state}`;
  if (home.awayUntil !== undefined) return 'the former home is away for a while';
  return home.routable ? 'the user or an operator prefers the new home' : 'the former home does not answer';
}
