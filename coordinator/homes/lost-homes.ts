/**
 * Fails over the accounts of permanently lost nodes in the background. Only a home node repairs an account's copies, so
 * even an inactive user's account needs a new one. Accounts move one at a time under the usual rules (rehome.ts), and
 * keep their preferred node for failback.
 */
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import type { CoordinatorPeerView, PeerRecord } from '../members/peer.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { IndirectNodeProber } from '../members/witnesses.js';
import type { HomeNodeAssigner } from './homes.js';

export interface LostNodeFailoverDeps {
  directory: Pick<CoordinatorAccountDirectory, 'homes' | 'homedAt' | 'byId'>;
  registry: Pick<MemberNodeRegistry, 'list' | 'get'>;
  homes: Pick<HomeNodeAssigner, 'resolve'>;
  witnesses: Pick<IndirectNodeProber, 'about'>;
  clock: Clock;
  log: Logger;
}

export interface LostNodeCheckInput {
  home: Pick<CoordinatorPeerView, 'lostAtMs'> & { record: Pick<PeerRecord, 'state' | 'awayUntil'> };
  /**
   * Monotonic time since which the coordinator has continuously reached at least one node. Undefined if it reaches
   * none.
   */
  hearsSinceMs: number | undefined;
  /** Whether another node can reach the home node, which means that only its link to the coordinator is down. */
  isReached?: boolean;
  nowMs: number;
  /** The current wall-clock time, for comparison with an announced absence. */
  now: number;
  graceMs: number;
}

const POLL_INTERVAL_MS = 10_000;
/**
 * Pause between failing over a lost node's accounts. Each makes a node read a whole account log, and no user is
 * waiting.
 */
const PAUSE_MS = 500;

/**
 * Whether a lost home node's grace period has expired. Time during which the coordinator reached no node does not
 * count.
 */
export function isLostNodeGraceExpired({
  home,
  hearsSinceMs,
  isReached,
  nowMs,
  now,
  graceMs,
}: LostNodeCheckInput): boolean {
  const { state, awayUntil } = home.record;
  if (hearsSinceMs === undefined || nowMs - hearsSinceMs < graceMs) return false;
  if (state === 'revoked') return true;
  if (isReached) return false;
  if (awayUntil !== undefined && now - awayUntil < graceMs) return false;
  return home.lostAtMs !== undefined && nowMs - home.lostAtMs >= graceMs;
}

export class LostNodeFailover implements LifecycleService {
  private readonly background: BackgroundTasks;
  private hearsSinceMs: number | undefined;

  constructor(
    private readonly deps: LostNodeFailoverDeps,
    private readonly options: { graceMs: number },
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  async start(): Promise<void> {
    this.background.repeat('find homes for the accounts of lost nodes', {
      clock: this.deps.clock,
      firstDelayMs: POLL_INTERVAL_MS,
      retryMs: POLL_INTERVAL_MS,
      failureMessage: 'failed to move accounts off lost nodes; will retry',
      pass: (signal) => this.poll(signal).then(() => POLL_INTERVAL_MS),
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  private async poll(signal: AbortSignal): Promise<void> {
    const { registry, directory, clock } = this.deps;
    const peers = registry.list();
    this.hearsSinceMs = peers.some(({ routable }) => routable) ? (this.hearsSinceMs ?? clock.monotonic()) : undefined;
    for (const { record } of peers) {
      if (directory.homes(record.peerId) > 0 && this.isGivenUp(record.peerId)) await this.vacate(record.peerId, signal);
    }
  }

  private async vacate(peer: string, signal: AbortSignal): Promise<void> {
    const { registry, directory, homes, clock } = this.deps;
    for await (const id of directory.homedAt(peer)) {
      const account = await directory.byId(id);
      if (account?.home !== peer) continue;
      const resolved = await homes.resolve(account, registry.get(peer)?.location, () => this.isGivenUp(peer));
      if (resolved.isForbidden) continue;
      // If this account did not move, neither will the others: the home is back, or no node can accept them.
      if (resolved.account.home === peer) return;
      await sleep(clock, PAUSE_MS, signal);
    }
  }

  private isGivenUp(peer: string): boolean {
    const { registry, witnesses, clock } = this.deps;
    // Query on every poll whether other nodes can reach the lost node, which keeps their reports up to date.
    const isReached = witnesses.about(peer).reach.length > 0;
    const home = registry.get(peer);
    const times = { hearsSinceMs: this.hearsSinceMs, nowMs: clock.monotonic(), now: clock.now() };
    return home !== undefined && isLostNodeGraceExpired({ home, isReached, ...times, ...this.options });
  }
}
