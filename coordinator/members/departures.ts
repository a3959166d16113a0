/**
 * Records departures and resumptions in the members' credentials, so that the member list returns them to a coordinator
 * that has lost its records. One member's evidence voids a departure, but recovering one takes every member. See
 * docs/design/decisions/135-departures.md.
 */
import { verifyMemberAnnouncement } from '../../protocol/membership/announcement.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { getValidDeparture, issueMemberCredential, type MemberDeparture } from '../../protocol/trust/credential.js';
import type { Signer } from '../../protocol/trust/identity.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { type DepartureDecision, decideDeparture } from './departure-rules.js';
import type { MemberNodeRegistry } from './registry.js';

const REVIEW_INTERVAL_MS = 1000;
const NAMED_MEMBERS_MAX = 3;

export interface DepartureTrackerDeps {
  registry: Pick<MemberNodeRegistry, 'get' | 'list' | 'recoverDeparture' | 'forgetStop' | 'startedAtMs'>;
  members: NodeMembershipList;
  /** Keeps a receipt number from being issued again. */
  noteReceipt(receipt: number): void;
  /** Whether the directory lists accounts at the node. */
  hasAccounts(peer: string): boolean;
  /** Whether the time precedes the last restore, in which a registration may have been lost. */
  isBeforeRestore(at: number): boolean;
  signer: Signer;
  clock: Clock;
  log: Logger;
}

function nameFirst(names: readonly string[]): string {
  const others = names.length > NAMED_MEMBERS_MAX ? ` and ${names.length - NAMED_MEMBERS_MAX} more` : '';
  return names.slice(0, NAMED_MEMBERS_MAX).join(', ') + others;
}

export class DepartureTracker implements LifecycleService {
  private readonly background: BackgroundTasks;
  /** The members that have passed on all that they know of resumptions since this process started. */
  private readonly heard = new Set<string>();
  private readonly announcedBoots = new Map<string, number>();
  /** The members whose credentials say that they have left. */
  private readonly departed = new Set<string>();
  private unsubscribe: (() => void) | undefined;

  constructor(
    private readonly deps: DepartureTrackerDeps,
    private readonly options: { startGraceMs: number },
  ) {
    this.background = new BackgroundTasks(deps);
  }

  /** Must run before members register, so that an old record's departure is not signed into a newer credential. */
  async start(): Promise<void> {
    const { members, clock } = this.deps;
    this.noteCredentials(members.list().map(({ peerId }) => peerId));
    this.unsubscribe = members.onChange(({ peers }) => this.noteCredentials(peers));
    await this.review();
    this.background.repeat('review departures', {
      clock,
      firstDelayMs: REVIEW_INTERVAL_MS,
      pass: () => this.review().then(() => REVIEW_INTERVAL_MS),
    });
  }

  async stop(): Promise<void> {
    this.unsubscribe?.();
    await this.background.stop();
  }

  /** Durably updates the departure in a member's credential, after its receipt or registration. */
  async publish(peer: string): Promise<void> {
    const { members, signer, log } = this.deps;
    const credential = members.get(peer)?.credential;
    const decision = this.decide(peer);
    if (credential === undefined || decision.action !== 'sign') return;
    const { departure } = decision;
    // The smallest step replaces this credential, but no later one that a restored coordinator has yet to learn of.
    const { token } = issueMemberCredential(signer, { ...credential, departure }, credential.issuedAt + 1);
    const { refused } = await members.merge([token]);
    if (refused[0] !== undefined) throw refused[0];
    if ((this.announcedBoots.get(peer) ?? 0) > departure.boot && departure.isVoid)
      log.warn(
        { peer, name: credential.name, receipt: departure.receipt },
        'a receipt is void, because members saw a later start of the node or of a copy of its folder; drain it again, or revoke it if it is gone',
      );
  }

  /** Takes the announcements of resumed nodes from the heartbeat of a member whose member list has been merged. */
  hear(peer: string, resumptions: readonly string[]): void {
    const { members, log } = this.deps;
    // A member repeats an announcement until it has the credential that voids the departure.
    if (resumptions.length === 0) this.heard.add(peer);
    else this.heard.delete(peer);
    for (const token of resumptions) {
      try {
        const { peer: resumed, boot } = verifyMemberAnnouncement(token, members.network);
        if (this.departed.has(resumed) && boot > (this.announcedBoots.get(resumed) ?? 0))
          this.announcedBoots.set(resumed, boot);
      } catch (error) {
        log.debug({ peer, reason: describeError(error) }, 'member reported an invalid resumption');
      }
    }
  }

  /** Whether the member may know that a departed node has resumed. Its write reports must not count meanwhile. */
  isAwaited(peer: string): boolean {
    return this.departed.size > 0 && !this.heard.has(peer);
  }

  /** Explains why a node that seems to have left still counts as a member. Returns null for any other node. */
  describeDoubt(peer: string): string | null {
    const awaited = this.decide(peer).action === 'recover' ? this.listAwaited() : [];
    if (awaited.length === 0) return null;
    return `it was drained, but counts as a member until these nodes reconnect or are revoked: ${nameFirst(awaited)}`;
  }

  /**
   * Returns what the members have said about a node's departure. `doubt` is set while the coordinator may have missed a
   * start of the node, and a member that could have seen it has not been heard.
   */
  getEvidence(peer: string): {
    departure: MemberDeparture | undefined;
    announcedBoot: number;
    doubt: string | undefined;
  } {
    const { members, registry, clock, isBeforeRestore } = this.deps;
    const departure = members.get(peer)?.credential.departure;
    const leftAt = registry.get(peer)?.record.leftAt ?? departure?.leftAt ?? 0;
    const runningMs = clock.monotonic() - registry.startedAtMs;
    // Any start may be from an old copy of the coordinator's folder, which only the members can reveal.
    const awaited = leftAt < clock.now() - runningMs || isBeforeRestore(leftAt) ? this.listAwaited() : [];
    const doubt =
      awaited.length > 0
        ? `the coordinator has been restarted since, and waits until these nodes reconnect or are revoked: ${nameFirst(awaited)}`
        : undefined;
    return { departure, announcedBoot: this.announcedBoots.get(peer) ?? 0, doubt };
  }

  private async review(): Promise<void> {
    const { registry, clock } = this.deps;
    for (const { record } of registry.list()) {
      if (record.stop && this.deps.isBeforeRestore(record.stop.at)) registry.forgetStop(record.peerId);
      if (record.state === 'drained' || this.departed.has(record.peerId)) await this.publish(record.peerId);
    }
    const isStarting = clock.monotonic() - registry.startedAtMs < this.options.startGraceMs;
    let isUndisputed: boolean | undefined;
    for (const peer of this.departed) {
      const decision = this.decide(peer);
      // A drained node's accounts fail over at once, so their present homes first get time to report them.
      if (decision.action !== 'recover' || (isStarting && this.deps.hasAccounts(peer))) continue;
      isUndisputed ??= this.heard.size > 0 && this.listAwaited().length === 0;
      if (decision.isConfirmed || isUndisputed) registry.recoverDeparture(peer, decision.departure);
    }
  }

  private decide(peerId: string): DepartureDecision {
    const peer = this.deps.registry.get(peerId);
    const credential = this.deps.members.get(peerId)?.credential;
    if (peer === undefined || credential === undefined) return { action: 'none' };
    return decideDeparture(peer, credential.departure, this.announcedBoots.get(peerId) ?? 0);
  }

  /** Returns the names of the remaining members that have not been heard. */
  private listAwaited(): string[] {
    const { members, registry, isBeforeRestore } = this.deps;
    return members
      .list()
      .filter(({ peerId }) => !this.heard.has(peerId) && !this.departed.has(peerId))
      .filter(({ peerId, issuedAt }) => registry.get(peerId)?.record.state !== 'joined' || isBeforeRestore(issuedAt))
      .map(({ name }) => name);
  }

  private noteCredentials(peers: readonly string[]): void {
    for (const peer of peers) {
      const credential = this.deps.members.get(peer)?.credential;
      if (credential?.departure !== undefined) this.deps.noteReceipt(credential.departure.receipt);
      if (getValidDeparture(credential) === undefined) this.departed.delete(peer);
      else this.departed.add(peer);
    }
  }
}
