/**
 * Accounts that are at home here only because the node that their user prefers was away, and go back to it: when that has
 * been well for a while (the coordinator says so), and she is not at work, so that she notices nothing.
 */

import { GOING_HOME_MAX } from '../../../protocol/calls/handover.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Turns } from '../../../protocol/runtime/waiting/turns.js';
import { type HandOverDeps, handOver, type NewHome, stay } from './hand-over.js';

export interface HomecomingDeps extends HandOverDeps {
  log: Pick<AccountLog, 'onApplied'>;
  coordinator: {
    /** Errors: `drain/away`, and `wire/…` of one that does not know the question. */
    mayGoHome(accounts: string[], signal: AbortSignal): Promise<string[]>;
    /** Error: `handover/stays`. */
    goHome(account: string, signal: AbortSignal): Promise<NewHome>;
    reachable(): boolean;
  };
  /** Nobody is moved while the node leaves by itself. */
  isLeaving: () => boolean;
  /** A request of hers is under way. */
  isAsking: (account: string) => boolean;
  /** Called when the coordinator says that an account here prefers another node. */
  onHosted?: (account: string) => void;
  clock: Clock;
  logger: Logger;
}

/** An open page asks every few seconds. Its user has gone to bed when nothing else has happened for so many times the quiet that is wanted. */
const UNCHANGED_TIMES = 6;
const LOOKS_PER_QUIET = 4;

interface Lodger {
  askedAt: number;
  workedAt: number;
}

export class Homecoming implements Part {
  /** Accounts that are to go elsewhere some day; the one that was asked about last is the last one. */
  private readonly lodgers = new Map<string, Lodger>();
  private readonly turns = new Turns();
  private readonly background: Background;
  private release: (() => void) | undefined;

  constructor(
    private readonly deps: HomecomingDeps,
    /** Without a request for so long, a user is not at work. */
    private readonly options: { quietMs: number },
  ) {
    this.background = new Background({ log: deps.logger });
  }

  async start(): Promise<void> {
    this.release = this.deps.log.onApplied(({ account, own }) => {
      const lodger = own ? this.lodgers.get(account) : undefined;
      if (lodger !== undefined) lodger.workedAt = this.deps.clock.monotonic();
    });
    this.background.run('letting accounts go home', (signal) => this.look(signal));
  }

  async stop(): Promise<void> {
    this.release?.();
    await this.background.stop();
  }

  /** The coordinator's word on an account at home here; undefined: this is where it belongs, or it is here no more. */
  note(account: string, preferred: string | undefined): void {
    const now = this.deps.clock.monotonic();
    if (preferred === undefined) this.lodgers.delete(account);
    else if (!this.lodgers.has(account)) this.lodgers.set(account, { askedAt: now, workedAt: now });
    if (preferred !== undefined) this.deps.onHosted?.(account);
  }

  /** Whether the account is here although its user prefers another node. */
  isHosted(account: string): boolean {
    return this.lodgers.has(account);
  }

  /** Hands a hosted account over now, idle or not. It stays if the coordinator names no better home. */
  move(account: string, signal: AbortSignal): Promise<void> {
    return this.turns.take(account, async () => {
      if (this.isHosted(account)) await this.handOver(account, signal);
    });
  }

  /** As `move`, also for an account whose user prefers this node, because its work cannot run here. */
  moveForWork(account: string, signal: AbortSignal): Promise<void> {
    return this.turns.take(account, async () => {
      if (this.deps.leases.current(account) !== undefined) await this.handOver(account, signal);
    });
  }

  /** Somebody has asked for something in her name. `isWork`: it is not what an open page asks by itself. */
  asked(account: string, isWork = false): void {
    const lodger = this.lodgers.get(account);
    if (lodger === undefined) return;
    lodger.askedAt = this.deps.clock.monotonic();
    if (isWork) lodger.workedAt = lodger.askedAt;
  }

  private async look(signal: AbortSignal): Promise<void> {
    const { clock, coordinator, isLeaving, logger } = this.deps;
    while (!signal.aborted) {
      await sleep(clock, this.options.quietMs / LOOKS_PER_QUIET, signal).catch(() => {});
      if (signal.aborted || isLeaving() || !coordinator.reachable()) continue;
      const accounts = this.idle();
      if (accounts.length === 0) continue;
      try {
        for (const account of await coordinator.mayGoHome(accounts, signal)) await this.letGo(account, signal);
      } catch (error) {
        // An older coordinator moves nobody back.
        logger.debug({ reason: describeError(error) }, 'the coordinator could not say who may go home');
      }
    }
  }

  private idle(): string[] {
    const idle: string[] = [];
    for (const [account, lodger] of this.lodgers) {
      if (idle.length >= GOING_HOME_MAX) break;
      // It may be on its way here still.
      if (this.deps.leases.current(account) !== undefined && this.isIdle(account, lodger)) idle.push(account);
    }
    // The next ones have their turn, too.
    for (const account of idle) {
      const lodger = this.lodgers.get(account) as Lodger;
      this.lodgers.delete(account);
      this.lodgers.set(account, lodger);
    }
    return idle;
  }

  private isIdle(account: string, { askedAt, workedAt }: Lodger): boolean {
    if (this.deps.isAsking(account)) return false;
    const now = this.deps.clock.monotonic();
    const { quietMs } = this.options;
    return now - askedAt >= quietMs || now - workedAt >= quietMs * UNCHANGED_TIMES;
  }

  private async letGo(account: string, signal: AbortSignal): Promise<void> {
    const lodger = this.lodgers.get(account);
    // She may have come back while the coordinator was asked.
    if (lodger !== undefined && this.isIdle(account, lodger)) await this.move(account, signal);
  }

  private async handOver(account: string, signal: AbortSignal): Promise<void> {
    const { coordinator, logger } = this.deps;
    try {
      const goHome = (id: string, limit: AbortSignal) => coordinator.goHome(id, limit);
      const { home, name, epoch, reasons } = await handOver(this.deps, account, goHome, signal);
      this.lodgers.delete(account);
      logger.info({ account, home, name, epoch, reasons }, 'a hosted account was handed over');
    } catch (error) {
      stay(this.deps, account);
      if (signal.aborted) return;
      const level = isDomainError(error, 'handover/stays') ? 'debug' : 'warn';
      logger[level]({ account, reason: describeError(error) }, 'an account could not go back yet');
    }
  }
}
