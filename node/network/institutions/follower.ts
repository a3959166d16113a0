/**
 * This folder gives a member access to institutions' logs (roles, groups, quotas, libraries) and to its users on other
 * nodes. This file keeps the local copies of those logs current while they are in use. Requests drive it, so an idle
 * node sends nothing.
 * A refresh round queries the institution's nodes and the repository, then the log partners of each node that did not
 * respond. If no holder responds, the last known rights still apply, because a partitioned node must serve its users.
 * An hour after its institution or the repository last responded, another institution's log no longer grants access.
 */

import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { VersionVector } from '../../../protocol/log/segment.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { defineErrors, describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { runWithTimeout, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import type { AccountLogTransport } from '../homes/log-collector.js';
import { findHolder, isHolderReachable, type ReplicaHolderList } from '../replication/holders.js';
import { rankLikelyHolders } from '../replication/placement.js';
import { LogConfirmations, type LogConfirmationsDeps } from './confirmations.js';

export const institutionLogSyncErrors = defineErrors('institution', {
  'log-unavailable': {
    kind: 'unavailable',
    say: "This node has not received the roles and quotas of the user's institution (log {id}).",
    mend: 'The node retries automatically. Check that it can reach the coordinator or a node of that institution.',
  },
});

/**
 * Age of a log copy after which a request triggers a background refresh, so that requests on a busy node never wait.
 */
const REFRESH_AFTER_MS = 3000;
/** Age of a log copy after which a request waits for a refresh. */
const AGE_MAX_MS = 8000;
const UNCONFIRMED_AFTER_MS = 60 * 60_000;
/** Time limit for each of the two stages of a refresh round. A slower pull continues in the background. */
const STAGE_MS = 2000;
const PULL_MS = 30_000;
const NODES_MAX = 16;
/**
 * Number of likely log partners to query per node. A node has two by default, but they may have changed since it wrote.
 */
const PARTNERS_PER_NODE = 4;

export interface InstitutionLogFollowerDeps {
  self: string;
  coordinator: string;
  /** The PeerIds of an institution's nodes, including those that have left. */
  nodesOf: (id: string) => readonly string[];
  /** Whether a node was drained or revoked. */
  hasLeft: (peer: string) => boolean;
  log: Pick<AccountLog, 'vector'>;
  courier: Pick<AccountLogTransport, 'pull'>;
  holders: Pick<ReplicaHolderList, 'list' | 'get'>;
  isFrozen: () => boolean;
  store: LogConfirmationsDeps['store'];
  clock: Clock;
  logger: Logger;
}

interface LogCopyState {
  /** When the last completed refresh round started, on the monotonic clock. */
  checkedAt: number;
  round: { startedAt: number; ended: Promise<void> } | undefined;
  /** The log pulls in progress, by peer. Each resolves to whether the peer responded. */
  pulls: Map<string, Promise<boolean>>;
  /** The version vectors announced by the peers with a pull in progress. */
  announced: Map<string, VersionVector>;
  /** Whether any peer has responded to a request for this institution's log since this node started. */
  isAnswered: boolean;
  /** Whether one of those peers was a holder of the log. */
  isAnsweredByHolder: boolean;
  /** Whether no holder has responded since the last refresh round began. */
  isSilent: boolean;
  /** How often the institution or the repository has responded. */
  confirmations: number;
  /** Whether a round has ended without such a response since the last one. An unused copy is refreshed before use. */
  hasMissedConfirmation: boolean;
}

export class InstitutionLogFollower implements LifecycleService {
  /** The refresh state of each institution log, by log id. The member list limits its size. */
  private readonly copies = new Map<string, LogCopyState>();
  private readonly background: BackgroundTasks;
  private readonly confirmations: LogConfirmations;

  constructor(private readonly deps: InstitutionLogFollowerDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.confirmations = new LogConfirmations(deps);
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Refreshes an institution's log if needed, and resolves when the local copy is at most `maxAgeMs` old. */
  async refresh(id: string, maxAgeMs = AGE_MAX_MS): Promise<void> {
    const { self, clock, nodesOf, isFrozen } = this.deps;
    const nodes = nodesOf(id);
    if (nodes.length === 0 || isFrozen() || this.background.signal.aborted) return;
    const copy = this.copyOf(id);
    // If this node is the log's only writer, pull once in the background, in case its data folder was restored from a
    // backup.
    const isOnlyWriter = nodes.every((peer) => peer === self);
    if (isOnlyWriter && copy.isAnswered) return;
    const now = clock.monotonic();
    if (now - (copy.round?.startedAt ?? Number.NEGATIVE_INFINITY) > Math.min(REFRESH_AFTER_MS, maxAgeMs)) {
      copy.isSilent = true;
      const ended = this.round(id, copy).then(() => {
        copy.checkedAt = Math.max(copy.checkedAt, now);
      });
      copy.round = { startedAt: now, ended };
      this.background.run("follow an institution's log", () => ended);
    }
    if (!isOnlyWriter && now - copy.checkedAt > maxAgeMs) await copy.round?.ended;
  }

  /**
   * Whether an institution's log was last confirmed an hour ago, or never. Never true for this node's own institution, whose
   * administrators can change the log locally, or for one with no nodes left.
   */
  isUnconfirmed(id: string): boolean {
    const hasMissed = this.copies.get(id)?.hasMissedConfirmation ?? false;
    return hasMissed && this.confirmations.ageOf(id) >= UNCONFIRMED_AFTER_MS && this.isWrittenElsewhere(id);
  }

  /** Whether no holder has responded since this node started, with the exceptions of `isUnconfirmed`. */
  isUnanswered(id: string): boolean {
    return !this.copies.get(id)?.isAnsweredByHolder && this.isWrittenElsewhere(id);
  }

  isWrittenElsewhere(id: string): boolean {
    const { self, nodesOf, hasLeft } = this.deps;
    const nodes = nodesOf(id);
    return !nodes.includes(self) && !nodes.every(hasLeft);
  }

  /**
   * Fetches an institution's log before this node serves one of its users.
   * @throws `institution/log-unavailable`
   */
  async require(id: string): Promise<void> {
    const { self, nodesOf, log } = this.deps;
    await this.refresh(id, 0);
    if (nodesOf(id).every((peer) => peer === self)) return;
    const copy = this.copyOf(id);
    const ours = await log.vector(id);
    const isUnknown = !copy.isAnswered && Object.keys(ours).length === 0;
    if (isBehind(copy, ours) || isUnknown) throw institutionLogSyncErrors('log-unavailable', { id });
  }

  /** Fetches an institution's log, and returns whether a holder has responded, and none has announced more. */
  async confirm(id: string): Promise<boolean> {
    await this.refresh(id, 0);
    const copy = this.copyOf(id);
    const isOnlyWriter = this.deps.nodesOf(id).every((peer) => peer === this.deps.self);
    return (isOnlyWriter || !copy.isSilent) && !isBehind(copy, await this.deps.log.vector(id));
  }

  private copyOf(id: string): LogCopyState {
    const copy = this.copies.get(id) ?? {
      checkedAt: Number.NEGATIVE_INFINITY,
      round: undefined,
      pulls: new Map(),
      announced: new Map(),
      isAnswered: false,
      isAnsweredByHolder: false,
      isSilent: false,
      confirmations: 0,
      hasMissedConfirmation: false,
    };
    this.copies.set(id, copy);
    return copy;
  }

  private async round(id: string, copy: LogCopyState): Promise<void> {
    const { self, coordinator, holders, nodesOf } = this.deps;
    const { confirmations } = copy;
    const others = nodesOf(id).filter((peer) => peer !== self);
    const first = [coordinator, ...others].filter((peer) => this.canReach(peer)).slice(0, NODES_MAX + 1);
    const [answered] = await Promise.all([this.pullFromPeers(id, copy, first), this.confirmations.load(id)]);
    if (copy.confirmations === confirmations) copy.hasMissedConfirmation = true;
    const silent = others.filter((peer) => !answered.has(peer)).slice(-NODES_MAX);
    if (silent.length === 0) return;
    const rest = holders.list().filter(({ peer }) => !first.includes(peer));
    const partners = silent.flatMap((node) => rankLikelyHolders(node, rest, PARTNERS_PER_NODE).map(({ peer }) => peer));
    await this.pullFromPeers(id, copy, [...new Set(partners)].slice(0, NODES_MAX));
  }

  private canReach(peer: string): boolean {
    const holder = findHolder(this.deps.holders, peer);
    return holder !== undefined && isHolderReachable(holder);
  }

  /** Pulls the log from the peers, and returns those that responded in time. */
  private async pullFromPeers(id: string, copy: LogCopyState, peers: readonly string[]): Promise<Set<string>> {
    const answered = new Set<string>();
    const pulls = peers.map(async (peer) => {
      const pull = copy.pulls.get(peer) ?? this.pull(id, copy, peer).finally(() => copy.pulls.delete(peer));
      copy.pulls.set(peer, pull);
      if (await pull) answered.add(peer);
    });
    const all = Promise.all(pulls).then(() => {});
    this.background.run("pull an institution's log", () => all);
    await waitAtMost(this.deps.clock, STAGE_MS, all);
    return answered;
  }

  private async pull(id: string, copy: LogCopyState, peer: string): Promise<boolean> {
    const { courier, clock, logger } = this.deps;
    const began = { wall: clock.now(), monotonic: clock.monotonic() };
    try {
      await runWithTimeout(clock, PULL_MS, this.background.signal, (limit) =>
        courier.pull(peer, id, limit, (theirs) => copy.announced.set(peer, theirs)),
      );
      copy.isAnswered = true;
      if (this.isHolder(id, peer, copy.announced.get(peer))) {
        copy.isAnsweredByHolder = true;
        copy.isSilent = false;
      }
      if (await this.isAuthority(id, peer, copy.announced.get(peer))) {
        copy.confirmations += 1;
        copy.hasMissedConfirmation = false;
        if (this.isWrittenElsewhere(id)) await this.confirmations.note(id, began);
      }
      return true;
    } catch (error) {
      // Count a peer's refusal to send the institution's log as a response, or that institution's users would be locked
      // out.
      if (isDomainError(error) && ['forbidden', 'untrusted'].includes(error.kind)) {
        copy.isAnswered = true;
        copy.isAnsweredByHolder ||= this.isHolder(id, peer);
      }
      logger.debug({ peer, log: id, reason: describeError(error) }, "failed to pull an institution's log");
      return false;
    } finally {
      copy.announced.delete(peer);
    }
  }

  /** Whether a peer would know of a change. A repository that lacks a log which this node has would not. */
  private async isAuthority(id: string, peer: string, theirs: VersionVector = {}): Promise<boolean> {
    const { coordinator, nodesOf, log } = this.deps;
    if (peer !== coordinator) return nodesOf(id).includes(peer);
    return Object.keys(theirs).length > 0 || Object.keys(await log.vector(id)).length === 0;
  }

  /** Whether a peer has the log or is responsible for it. Any other peer's empty response proves nothing. */
  private isHolder(id: string, peer: string, theirs: VersionVector = {}): boolean {
    return Object.keys(theirs).length > 0 || peer === this.deps.coordinator || this.deps.nodesOf(id).includes(peer);
  }
}

function isBehind(copy: LogCopyState, ours: VersionVector): boolean {
  const announced = [...copy.announced.values()].flatMap((vector) => Object.entries(vector));
  return announced.some(([segment, { seq }]) => (ours[segment]?.seq ?? 0) < seq);
}
