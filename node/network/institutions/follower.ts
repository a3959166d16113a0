/**
 * Keeps this node's copies of institutions' logs current while they are in use. Requests drive it, so an idle node sends nothing.
 *
 * A round asks the institution's nodes and the repository, and the log partners of each node that does not answer. If nobody
 * answers, the last known rights stay in force, because a node must serve its users while it is cut off. After an hour of that,
 * another institution's log counts as unconfirmed, and no longer opens data.
 */
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Vector } from '../../../protocol/log/segment.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { defineErrors, describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { waitAtMost, within } from '../../../protocol/runtime/waiting/deadline.js';
import type { LogCourier } from '../homes/gathering.js';
import { canReach, type Holders, holderOf } from '../replication/holders.js';
import { likelyHolders } from '../replication/placement.js';

export const followerErrors = defineErrors('institution', {
  'log-unavailable': {
    kind: 'unavailable',
    say: "The roles and quotas of the user's institution (log {id}) have not arrived at this node.",
    mend: 'The node tries again. Check that it can reach the coordinator or a node of that institution.',
  },
});

/** After this, a request starts a round in the background. So a busy node has no request that waits. */
const REFRESH_AFTER_MS = 3000;
/** After this, a request waits for a round. */
const AGE_MAX_MS = 8000;
const UNCONFIRMED_AFTER_MS = 60 * 60_000;
/** Each of a round's two stages waits this long. A slower pull continues in the background. */
const STAGE_MS = 2000;
const PULL_MS = 30_000;
const NODES_MAX = 16;
/** A node has two partners by default, and the choice may have changed since it wrote. */
const PARTNERS_PER_NODE = 4;

export interface FollowerDeps {
  self: string;
  coordinator: string;
  /** The PeerIds of an institution's nodes, including those that have left. */
  nodesOf: (id: string) => readonly string[];
  /** Whether a node was drained or revoked. */
  hasLeft: (peer: string) => boolean;
  log: Pick<AccountLog, 'vector'>;
  courier: Pick<LogCourier, 'pull'>;
  holders: Pick<Holders, 'list' | 'get'>;
  isFrozen: () => boolean;
  clock: Clock;
  logger: Logger;
}

interface Copy {
  /** When the last finished round began, monotonic. */
  checkedAt: number;
  round: { startedAt: number; ended: Promise<void> } | undefined;
  /** The pulls under way, by peer. Each resolves with whether the peer answered. */
  pulls: Map<string, Promise<boolean>>;
  /** The log positions of the peers of those pulls. */
  announced: Map<string, Vector>;
  /** Whether any peer has answered since this node started. */
  isAnswered: boolean;
  /** When the first round since the last answer began, monotonic. */
  silentSince: number | undefined;
}

export class InstitutionFollower implements Part {
  /** By log id. The ids come from the member list, which bounds them. */
  private readonly copies = new Map<string, Copy>();
  private readonly background: Background;

  constructor(private readonly deps: FollowerDeps) {
    this.background = new Background({ log: deps.logger });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Resolves when a round has ended that began at most `maxAgeMs` ago. */
  async refresh(id: string, maxAgeMs = AGE_MAX_MS): Promise<void> {
    const { self, clock, nodesOf, isFrozen } = this.deps;
    const nodes = nodesOf(id);
    if (nodes.length === 0 || isFrozen() || this.background.signal.aborted) return;
    const copy = this.copyOf(id);
    // The only writer asks once, without waiting, in case its data folder was restored from a backup.
    const isOnlyWriter = nodes.every((peer) => peer === self);
    if (isOnlyWriter && copy.isAnswered) return;
    const now = clock.monotonic();
    if (now - (copy.round?.startedAt ?? Number.NEGATIVE_INFINITY) > Math.min(REFRESH_AFTER_MS, maxAgeMs)) {
      copy.silentSince ??= now;
      const ended = this.round(id, copy).then(() => {
        copy.checkedAt = Math.max(copy.checkedAt, now);
      });
      copy.round = { startedAt: now, ended };
      this.background.run("follow an institution's log", () => ended);
    }
    if (!isOnlyWriter && now - copy.checkedAt > maxAgeMs) await copy.round?.ended;
  }

  /** The log of this node's institution is exempt, because its administrators can change it here. So is a log without a writer. */
  isUnconfirmed(id: string): boolean {
    const { self, clock, nodesOf, hasLeft } = this.deps;
    const since = this.copies.get(id)?.silentSince;
    if (since === undefined || clock.monotonic() - since < UNCONFIRMED_AFTER_MS) return false;
    const nodes = nodesOf(id);
    return !nodes.includes(self) && !nodes.every(hasLeft);
  }

  /** Fetches the log before a user of the institution is served here. Error: `institution/log-unavailable`. */
  async require(id: string): Promise<void> {
    const { self, nodesOf, log } = this.deps;
    await this.refresh(id, 0);
    if (nodesOf(id).every((peer) => peer === self)) return;
    const copy = this.copyOf(id);
    const ours = await log.vector(id);
    const announced = [...copy.announced.values()].flatMap((vector) => Object.entries(vector));
    const isBehind = announced.some(([segment, { seq }]) => (ours[segment]?.seq ?? 0) < seq);
    const isUnknown = !copy.isAnswered && Object.keys(ours).length === 0;
    if (isBehind || isUnknown) throw followerErrors('log-unavailable', { id });
  }

  private copyOf(id: string): Copy {
    const copy = this.copies.get(id) ?? {
      checkedAt: Number.NEGATIVE_INFINITY,
      round: undefined,
      pulls: new Map(),
      announced: new Map(),
      isAnswered: false,
      silentSince: undefined,
    };
    this.copies.set(id, copy);
    return copy;
  }

  private async round(id: string, copy: Copy): Promise<void> {
    const { self, coordinator, holders, nodesOf } = this.deps;
    const others = nodesOf(id).filter((peer) => peer !== self);
    const first = [coordinator, ...others].filter((peer) => this.canReach(peer)).slice(0, NODES_MAX + 1);
    const answered = await this.ask(id, copy, first);
    const silent = others.filter((peer) => !answered.has(peer)).slice(-NODES_MAX);
    if (silent.length === 0) return;
    const rest = holders.list().filter(({ peer }) => !first.includes(peer));
    const partners = silent.flatMap((node) => likelyHolders(node, rest, PARTNERS_PER_NODE).map(({ peer }) => peer));
    await this.ask(id, copy, [...new Set(partners)].slice(0, NODES_MAX));
  }

  private canReach(peer: string): boolean {
    const holder = holderOf(this.deps.holders, peer);
    return holder !== undefined && canReach(holder);
  }

  /** Resolves with the peers that answered in time. */
  private async ask(id: string, copy: Copy, peers: readonly string[]): Promise<Set<string>> {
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

  private async pull(id: string, copy: Copy, peer: string): Promise<boolean> {
    const { courier, clock, logger } = this.deps;
    try {
      await within(clock, PULL_MS, this.background.signal, (limit) =>
        courier.pull(peer, id, limit, (theirs) => copy.announced.set(peer, theirs)),
      );
      copy.isAnswered = true;
      copy.silentSince = undefined;
      return true;
    } catch (error) {
      // A refusal is final, so waiting would lock the user out. An older repository serves this log to nobody.
      if (isDomainError(error) && ['forbidden', 'untrusted'].includes(error.kind)) copy.isAnswered = true;
      logger.debug({ peer, log: id, reason: describeError(error) }, "an institution's log could not be pulled");
      return false;
    } finally {
      copy.announced.delete(peer);
    }
  }
}
