/** Common interface of the clusters that the failure detection benchmark compares. */
import { systemClock } from '../../../protocol/runtime/clock.js';
import { pollUntilTrue } from '../transfer/programs.js';

export type ObservedLiveness = 'alive' | 'dead' | 'left';

export interface FailureDetectionCluster {
  /** Member names, in start order. */
  readonly members: readonly string[];
  readonly sightings: LivenessObservations;
  start(count: number): Promise<void>;
  /** Kills the member with SIGKILL. */
  crash(member: string): Promise<void>;
  /** Shuts the member down gracefully. Resolves when its process has exited. */
  leave(member: string): Promise<void>;
  revive(member: string): Promise<void>;
  /** Suspends or resumes the member's process. */
  signal(member: string, signal: 'SIGSTOP' | 'SIGCONT'): void;
  stop(): Promise<void>;
}

/** Tracks the liveness that each member reports for each other member, and when it last changed. */
export class LivenessObservations {
  private readonly last = new Map<string, { seen: ObservedLiveness; at: number }>();
  /** Every occasion on which one member (`by`) declared another (`about`) dead. */
  readonly deaths: { by: string; about: string }[] = [];

  constructor(private readonly signal: AbortSignal) {}

  note(by: string, about: string, seen: ObservedLiveness): void {
    const key = `${by} ${about}`;
    if (this.last.get(key)?.seen === seen) return;
    this.last.set(key, { seen, at: systemClock.monotonic() });
    if (seen === 'dead') this.deaths.push({ by, about });
  }

  /**
   * Waits until all observers report one of the states. Returns the ms from `since` to the first and to the last
   * report.
   */
  async seenBy(
    observers: readonly string[],
    about: string,
    seen: readonly ObservedLiveness[],
    since: number,
    limitMs: number,
  ) {
    const of = (by: string) => this.last.get(`${by} ${about}`);
    const all = async () => {
      this.signal.throwIfAborted();
      return observers.every((by) => seen.includes(of(by)?.seen ?? 'alive') && of(by) !== undefined);
    };
    await pollUntilTrue(`all members reporting ${about} as ${seen.join(' or ')}`, all, limitMs);
    const times = observers.map((by) => Math.max(0, (of(by)?.at ?? since) - since));
    return { first: Math.min(...times), all: Math.max(...times) };
  }
}
