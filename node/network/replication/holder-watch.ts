/**
 * Annotates each absent holder as away (it announced its absence), missing (unreachable, within the grace period) or
 * gone (beyond the grace period); see repair.ts. Time is measured on the monotonic clock from when this process noticed
 * the absence, so a clock change triggers no repair, and a restart resets the grace period.
 */

import type { PeerStatus } from '../../../protocol/calls/register.js';
import type { Liveness } from '../../../protocol/membership/liveness.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { findHolder, type HolderAbsence, type ReplicaHolder, type ReplicaHolderList } from './holders.js';
import { classifyHolderAbsence } from './repair.js';

export interface HolderAbsenceMonitorDeps {
  peers: ReplicaHolderList & {
    liveness(peer: string): Liveness | undefined;
    status(peer: string): Pick<PeerStatus, 'state' | 'awayUntil'> | undefined;
  };
  clock: Clock;
  log: Logger;
}

export interface UnreachableReplicaHolder {
  name: string;
  silentMs: number;
  /** Time until the missing holder's copies are replaced; 0 if the repair has started. */
  repairInMs: number;
}

interface Absent {
  name: string;
  sinceMs: number;
  absence: HolderAbsence | undefined;
}

const POLL_MS = 1000;

export class HolderAbsenceMonitor implements ReplicaHolderList, LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly listeners = new Listeners();
  private absent = new Map<string, Absent>();
  /**
   * When this node was last disconnected from all peers. Holders' absence before then does not count towards the grace
   * period.
   */
  private cutOffAtMs = Number.NEGATIVE_INFINITY;
  private isCutOff = false;
  /** Whether any peer's status has changed since all members were last checked. */
  private isStale = true;

  constructor(
    private readonly deps: HolderAbsenceMonitorDeps,
    private readonly options: { graceMs: number },
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  async start(): Promise<void> {
    const { peers, clock } = this.deps;
    this.background.repeat('watch holders', {
      clock,
      wakeOn: [
        (wake) =>
          peers.onChange(() => {
            this.isStale = true;
            wake();
          }),
      ],
      pass: (_signal, { failures }) => {
        if (failures > 0) this.isStale = true;
        this.update();
        return [...this.absent.values()].some(({ absence }) => absence !== 'gone') ? POLL_MS : 'idle';
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  get domain(): string | undefined {
    return this.deps.peers.domain;
  }

  list(): ReplicaHolder[] {
    return this.deps.peers.list().map((holder) => this.withAbsence(holder));
  }

  get(peer: string): ReplicaHolder | undefined {
    const holder = findHolder(this.deps.peers, peer);
    return holder && this.withAbsence(holder);
  }

  onChange(listener: () => void): () => void {
    const releases = [this.deps.peers.onChange(listener), this.listeners.add(listener)];
    return () => {
      for (const release of releases) release();
    };
  }

  /** Whether the peer is unreachable or revoked without having handed its data over. */
  isLost(peer: string): boolean {
    return isSilent(this.absent.get(peer)) || this.deps.peers.status(peer)?.state === 'revoked';
  }

  missing(): UnreachableReplicaHolder[] {
    const now = this.deps.clock.monotonic();
    return [...this.absent.values()].filter(isSilent).map(({ name, sinceMs }) => ({
      name,
      silentMs: Math.round(now - sinceMs),
      repairInMs: Math.max(0, Math.round(sinceMs + this.graceOf(sinceMs) - now)),
    }));
  }

  private withAbsence(holder: ReplicaHolder): ReplicaHolder {
    const absent = this.absent.get(holder.peer);
    if (absent === undefined) return holder;
    const { absence } = absent;
    return this.isReturning(holder.peer)
      ? { ...holder, absence, serving: true, reachable: false }
      : { ...holder, absence };
  }

  /**
   * Updates which holders are absent. Checks all of them after a peer status change, and otherwise only those already
   * absent.
   */
  private update(): void {
    const { peers, clock, log } = this.deps;
    const now = clock.monotonic();
    const holders = this.isStale
      ? peers.list()
      : [...this.absent.keys()].flatMap((peer) => findHolder(peers, peer) ?? []);
    if (this.isStale) this.isCutOff = !holders.some(({ connected }) => connected);
    this.isStale = false;
    if (this.isCutOff) this.cutOffAtMs = now;
    const next = new Map<string, Absent>();
    let isChanged = false;
    for (const holder of holders) {
      const absent = this.classify(holder, now);
      if (absent !== undefined) next.set(holder.peer, absent);
      if (absent?.absence === this.absent.get(holder.peer)?.absence) continue;
      isChanged = true;
      if (absent?.absence === 'gone')
        log.warn({ peer: holder.peer }, 'a holder is considered lost; replacing its copies');
    }
    this.absent = next;
    if (isChanged) this.listeners.tell();
  }

  private classify({ peer, domain: name, kind, serving, connected }: ReplicaHolder, now: number): Absent | undefined {
    const { peers, clock } = this.deps;
    const isReturning = this.isReturning(peer);
    if (!serving && !isReturning) return undefined;
    if ((peers.status(peer)?.awayUntil ?? 0) > clock.now()) return { name, sinceMs: now, absence: 'away' };
    const liveness = peers.liveness(peer);
    const isPresent = kind === 'repository' ? connected : liveness !== 'dead' && liveness !== 'left';
    if (isPresent && !isReturning) return undefined;
    const sinceMs = this.absent.get(peer)?.sinceMs ?? now;
    return { name, sinceMs, absence: classifyHolderAbsence(now - sinceMs, kind, this.graceOf(sinceMs)) };
  }

  private graceOf(sinceMs: number): number {
    return this.options.graceMs + Math.max(0, this.cutOffAtMs - sinceMs);
  }

  /**
   * Whether an absent node has restarted but is not serving yet. That counts as part of its absence, not as leaving the
   * network.
   */
  private isReturning(peer: string): boolean {
    return this.absent.has(peer) && this.deps.peers.status(peer)?.state === 'joining';
  }
}

function isSilent(absent: Absent | undefined): boolean {
  return absent?.absence === 'missing' || absent?.absence === 'gone';
}
