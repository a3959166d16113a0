/**
 * Hands over accounts for which this node lacks a tool or reference data, without waiting until their users are
 * idle. The coordinator decides whether and where they go (coordinator/homes/moves.ts).
 */
import type { Need } from '../../../protocol/account/needs.js';
import { ACCOUNTS_PER_CALL_MAX } from '../../../protocol/calls/catalog.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Wakeup } from '../../../protocol/runtime/waiting/wakeup.js';
import type { Homecoming } from '../homes/failback.js';
import { homeErrors } from '../homes/home-errors.js';

export interface UrgentMovesDeps {
  homecoming: Pick<Homecoming, 'isHosted' | 'move' | 'moveForWork'>;
  coordinator: {
    isAvailable(): boolean;
    moves(accounts: string[], signal: AbortSignal): Promise<{ now: string[]; later: string[] }>;
    requested(account: string, needs: readonly Need[], signal: AbortSignal): Promise<boolean>;
  };
  /** Whether the account has work that is ready, and this node can run none of it. */
  isBlocked(account: string): boolean;
  /** Whether a request of the account is under way. */
  isAsking(account: string): boolean;
  /** False while the account arrives, an interactive tool runs for it, or this node leaves. */
  mayMove(account: string): boolean;
  /** A workflow step can begin to wait without a log entry, so an account that stays is reported again. */
  reportAgain(account: string): void;
  clock: Clock;
  logger: Logger;
}

const ROUND_MS = 2000;
/** A move waits this many rounds for a moment without a request. A busy script may never leave one. */
const DEFERRALS_MAX = 3;
/** An account leaves its preferred node only after this many rounds, in which a lender may take the work. */
const OWN_NODE_ROUNDS = 5;

export class UrgentMoves implements Part {
  /** The accounts to ask about, the next ones first, each with the number of rounds that its move was deferred. */
  private readonly queue = new Map<string, number>();
  private readonly background: Background;
  private readonly wakeup: Wakeup;

  constructor(private readonly deps: UrgentMovesDeps) {
    this.background = new Background({ log: deps.logger });
    this.wakeup = new Wakeup(deps.clock);
  }

  async start(): Promise<void> {
    const { clock, coordinator } = this.deps;
    this.background.run('moving accounts to their tools', async (signal) => {
      while (!signal.aborted) {
        if (this.queue.size === 0) await this.wakeup.wait(signal);
        await sleep(clock, ROUND_MS, signal);
        if (this.queue.size > 0 && coordinator.isAvailable()) await this.round(signal);
      }
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  consider(accounts: readonly string[]): void {
    for (const account of accounts) {
      if (this.queue.has(account) || !this.isCandidate(account)) continue;
      this.queue.set(account, 0);
      this.wakeup.wake();
    }
  }

  /** See `NetworkTools.seekTools`. */
  async seek(account: string, needs: readonly Need[]): Promise<void> {
    const { homecoming, coordinator, mayMove } = this.deps;
    const { signal } = this.background;
    if (!homecoming.isHosted(account) || !coordinator.isAvailable()) return;
    const moves = await coordinator.requested(account, needs, signal).catch((error: unknown) => this.failed(error));
    this.consider([account]);
    if (moves && mayMove(account)) await homecoming.move(account, signal);
    if (!homecoming.isHosted(account)) throw homeErrors('moved');
  }

  private async round(signal: AbortSignal): Promise<void> {
    const { coordinator, homecoming, isAsking, mayMove } = this.deps;
    const asked = new Map([...this.queue].slice(0, ACCOUNTS_PER_CALL_MAX));
    const accounts = [...asked.keys()];
    for (const account of accounts) this.queue.delete(account);
    const answer = await coordinator.moves(accounts, signal).catch((error: unknown) => this.failed(error));
    this.consider(answer?.later ?? accounts);
    for (const account of answer?.later ?? []) this.deps.reportAgain(account);
    for (const account of answer?.now ?? []) {
      const deferrals = asked.get(account) ?? 0;
      const waited = homecoming.isHosted(account) ? deferrals : deferrals - OWN_NODE_ROUNDS;
      const isDue = waited >= (isAsking(account) ? DEFERRALS_MAX : 0);
      if (isDue && mayMove(account) && this.isCandidate(account)) await homecoming.moveForWork(account, signal);
      if (this.isCandidate(account)) this.queue.set(account, deferrals + 1);
    }
  }

  private isCandidate(account: string): boolean {
    return this.deps.homecoming.isHosted(account) || this.deps.isBlocked(account);
  }

  private failed(error: unknown): undefined {
    this.deps.logger.debug(
      { reason: describeError(error) },
      'the coordinator could not say which accounts should move',
    );
  }
}
