/**
 * This folder applies the rules by which an institution purges its users' deleted data and expires their unused
 * histories. See docs/design/decisions/128-cleanup.md.
 *
 * This file advances the node's running time, and decides when each account whose home is this node is reviewed.
 */
import { isAccountReadOnly } from '../../../protocol/account/read-only.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { StoredAccountSummary } from '../../../protocol/log/account-summaries.js';
import { describeError, throwIfUnexpected } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { isRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import type { HeldAccountLeases } from '../held-leases.js';
import type { InstitutionRoleGroupQuotaLogs } from '../institution/institutions.js';
import { getCountedMs, isReadingOf, type RunningTime } from './counted-time.js';
import type { HistoryUse } from './history-use.js';
import type { NoticeMailer } from './notice-mail.js';
import { AccountReview, type AccountReviewDeps, type NextReview, NO_REVIEW } from './review.js';
import { type CleanupRules, findCleanupRules, getReviewIntervalMs, isRuleSuspended } from './rules.js';

/** What a member must know about its network before it applies a rule. */
export interface CleanupNetwork {
  isRegistered(): boolean;
  /** Lists the members that are unreachable without having announced it. */
  listSilentMembers(): { peerId: string; name: string }[];
  hasReachableNode(institutionLog: string): boolean;
  /** Fetches an institution's log. Returns whether a holder has confirmed the local copy just now. */
  confirmRules(institutionLog: string): Promise<boolean>;
  /** Fetches an account's entries from other nodes. Returns whether this node is its home and has them all. */
  confirm(account: string): Promise<boolean>;
}

export interface CleanupDeps extends Pick<AccountReviewDeps, 'readWorkflow' | 'ids' | 'clock'> {
  identity: { node: string; storeId: string; olderRun: number };
  log: Pick<AccountLog, 'append' | 'view' | 'census' | 'onApplied'>;
  /** Without the leases of a temporary home, which applies no rule. */
  leases: Pick<HeldAccountLeases, 'current' | 'accounts' | 'onChange'>;
  institutions: Pick<InstitutionRoleGroupQuotaLogs, 'id' | 'idOf' | 'loaded' | 'refresh' | 'isFetched'>;
  time: RunningTime;
  use: Pick<HistoryUse, 'flush' | 'restore' | 'hasUnsaved'>;
  mailer: Pick<NoticeMailer, 'send' | 'isDue'>;
  /** Undefined on a standalone node. */
  network(): CleanupNetwork | undefined;
  isMember(): boolean;
  /** Whether the node is draining, or has not connected to its network yet. */
  isPaused(): boolean;
  /** Whether the account is served here, with no move or bulk change in progress. */
  isSettled(account: string): boolean;
  logger: Logger;
}

interface LastReview extends NextReview {
  /** The rules, lease and network under which the account was reviewed. */
  conditions: string;
  changedUntil: number;
  /** A running time before which a changed account is not reviewed again. */
  restsUntilMs: number;
}

/** Lets a starting node connect, and gathers the accounts that arrive together. */
const SETTLE_MS = 3000;
/** The longest intervals at which the running time is saved, and at which rules and accounts are checked. */
const TICK_MS = 60_000;
const SWEEP_MS = 600_000;

export class Cleanup implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly reviews = new Map<string, LastReview>();
  /** The logs of the institutions that had users here at the last sweep. */
  private followed = new Set<string>();
  private readonly arrivals = new Set<string>();
  /** The shortest review interval of those institutions' rules. Undefined while none is on. */
  private intervalMs: number | undefined;
  /** The monotonic time of the next sweep. */
  private sweepAt = 0;

  constructor(private readonly deps: CleanupDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { time, clock, log, leases } = this.deps;
    await time.load();
    this.background.repeat('applying clean-up rules', {
      clock,
      wakeup: this.wakeup,
      firstDelayMs: SETTLE_MS,
      wakeOn: [
        (wake) =>
          log.onApplied(({ account, entries }) => {
            if (!isRoleGroupQuotaLogId(account) || !entries.some(({ type }) => type === 'cleanup_rule.set')) return;
            this.sweepAt = 0;
            wake();
          }),
        (wake) =>
          leases.onChange((account) => {
            if (this.arrivals.size === 0) wake();
            this.arrivals.add(account);
          }),
      ],
      pass: (signal) => this.pass(signal),
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Whether time counts towards the periods of this node's accounts. */
  get isCounting(): boolean {
    return !this.deps.isPaused() && (this.deps.network()?.isRegistered() ?? true);
  }

  /** Undefined on a member. */
  get standaloneStoreId(): string | undefined {
    return this.deps.isMember() ? undefined : this.deps.identity.storeId;
  }

  /** Returns an account's counted time. If its home is another node, that is the time of the last reading. */
  getCountedMs(view: AccountView): number {
    const { leases, identity, time } = this.deps;
    const reading = view.get('cleanupClock', view.account)?.reading;
    const home = { ...identity, epoch: leases.current(view.account)?.epoch ?? -1 };
    return reading && isReadingOf(reading, home) ? getCountedMs(reading, time.currentMs) : (reading?.countedMs ?? 0);
  }

  /** Returns the least time until the histories of a notice expire, or undefined if the rule is not known here. */
  getNoticeRemainingMs(view: AccountView, notice: string): number | undefined {
    const noticeMs = this.findRules(view.account)?.['expire-unused']?.noticeMs;
    const startMs = view.get('cleanupNotice', notice)?.startMs;
    if (noticeMs === undefined || startMs === undefined) return noticeMs;
    return Math.max(0, startMs + noticeMs - this.getCountedMs(view));
  }

  private async pass(signal: AbortSignal): Promise<number> {
    const { clock, institutions, leases, time } = this.deps;
    for (const account of this.arrivals) {
      this.reviews.delete(account);
      const id = leases.current(account) && institutions.idOf(account);
      if (id && !this.followed.has(id)) this.sweepAt = Math.min(this.sweepAt, clock.monotonic() + SETTLE_MS);
    }
    this.arrivals.clear();
    if (!this.isCounting) {
      time.pause();
      return SETTLE_MS;
    }
    if (clock.monotonic() < this.sweepAt) await this.tick();
    else {
      // A rule that changes during the sweep sets an earlier time.
      this.sweepAt = Number.POSITIVE_INFINITY;
      await this.sweep(signal).finally(() => {
        this.sweepAt = Math.min(this.sweepAt, clock.monotonic() + Math.min(SWEEP_MS, this.intervalMs ?? SWEEP_MS));
      });
    }
    const waitMs = Math.max(1, Math.ceil(this.sweepAt - clock.monotonic()));
    return this.intervalMs === undefined ? waitMs : Math.min(waitMs, TICK_MS);
  }

  private async tick(): Promise<void> {
    const { time, network } = this.deps;
    if (this.intervalMs === undefined || !this.isCounting) return time.pause();
    const silent = (network()?.listSilentMembers() ?? []).map(({ peerId }) => peerId);
    await time.advance(Math.min(TICK_MS, this.intervalMs) + SETTLE_MS, silent);
  }

  private async sweep(signal: AbortSignal): Promise<void> {
    const { log, time, logger } = this.deps;
    const hasRules = await this.refreshRules();
    await this.tick();
    if (!hasRules) return;
    const errors: unknown[] = [];
    for await (const summary of log.census.all()) {
      signal.throwIfAborted();
      if (time.currentMs - time.savedMs >= TICK_MS) await this.tick();
      // An account that is damaged or has just moved must not hold up the others.
      await this.visit(summary, signal).catch((error: unknown) => {
        errors.push(error);
        logger.warn({ account: summary.account, reason: describeError(error) }, 'failed to apply the clean-up rules');
      });
    }
    throwIfUnexpected(errors);
  }

  /** Fetches the rules of the institutions that have users here. Returns whether any of them has ever set one. */
  private async refreshRules(): Promise<boolean> {
    const { institutions, leases } = this.deps;
    const followed = new Set([institutions.id]);
    await new EventLoopYielder('applying clean-up rules').each(leases.accounts(), (account) =>
      followed.add(institutions.idOf(account) ?? institutions.id),
    );
    await Promise.all([...followed].map((id) => institutions.refresh(id)));
    this.followed = followed;
    const records = [...followed].flatMap((id) => [...(institutions.loaded(id)?.list('cleanupRule') ?? [])]);
    const settings = records
      .flatMap(({ setting }) => setting ?? [])
      .filter((one) => !isRuleSuspended(one, this.standaloneStoreId));
    this.intervalMs = settings.length > 0 ? getReviewIntervalMs(settings) : undefined;
    return records.length > 0;
  }

  /** Returns the rules of the user's own institution, or undefined if they are not known here. */
  private findRules(account: string): CleanupRules | undefined {
    const { institutions } = this.deps;
    const id = institutions.idOf(account);
    return id && institutions.isFetched(id)
      ? findCleanupRules(institutions.loaded(id), account, this.standaloneStoreId)
      : undefined;
  }

  /** Whether only the user's institution can sign the user in, and none of its nodes is up. */
  private isLockedOut(account: string): boolean {
    const { institutions, network } = this.deps;
    const id = institutions.idOf(account) ?? institutions.id;
    const { state = 'released' } = institutions.loaded(id)?.get('vouchedUser', account) ?? {};
    return id !== institutions.id && state !== 'released' && state !== 'optional' && !network()?.hasReachableNode(id);
  }

  private async visit({ account, changedUntil }: StoredAccountSummary, signal: AbortSignal) {
    const { log, leases, time, identity, use, isSettled } = this.deps;
    const epoch = isRoleGroupQuotaLogId(account) ? undefined : leases.current(account)?.epoch;
    const rules = epoch === undefined ? undefined : this.findRules(account);
    if (epoch === undefined || rules === undefined) return;
    const describeConditions = () => {
      const versions = Object.values(this.findRules(account) ?? {}).map(({ version }) => version);
      return [...versions, leases.current(account)?.epoch, this.isLockedOut(account)].join();
    };
    const conditions = describeConditions();
    // A review that has skipped one write must skip the later ones, which build on it.
    let isUnchanged = true;
    const isCurrent = () => {
      isUnchanged &&= !signal.aborted && this.isCounting && isSettled(account) && conditions === describeConditions();
      return isUnchanged;
    };
    const last = this.reviews.get(account);
    if ((last?.conditions === conditions && !this.isReviewDue(last, changedUntil)) || !isCurrent()) return;

    const settings = Object.values(rules);
    const excerpt = await log.view(account, { inPassing: true, kinds: ['cleanupClock'] });
    const reading = excerpt.get('cleanupClock', account)?.reading;
    let next = NO_REVIEW;
    // Without rules, a review only withdraws notices and ends the tracking of use.
    if ((settings.length > 0 || reading?.tracksUse) && !isAccountReadOnly(excerpt) && (reading?.epoch ?? 0) <= epoch) {
      await use.flush(account);
      const deps = { ...this.deps, isCurrent, confirm: () => this.confirm(account) };
      const home = {
        ...identity,
        epoch,
        tracksUse: 'expire-unused' in rules,
        isLockedOut: settings.length > 0 && this.isLockedOut(account),
      };
      next = await new AccountReview(deps, await log.view(account, { inPassing: true }), { rules, home }).run();
    }
    const restsUntilMs = time.savedMs + getReviewIntervalMs(settings);
    if (isCurrent()) this.reviews.set(account, { ...next, conditions, changedUntil, restsUntilMs });
  }

  private isReviewDue(last: LastReview, changedUntil: number): boolean {
    const { savedMs, unconfirmedMs } = this.deps.time;
    if (savedMs >= last.atMs || savedMs - unconfirmedMs >= last.removalAtMs) return true;
    if (last.undelivered.some((notice) => this.deps.mailer.isDue(notice))) return true;
    return changedUntil !== last.changedUntil && savedMs >= last.restsUntilMs;
  }

  private async confirm(account: string): Promise<boolean> {
    const { institutions, leases, network } = this.deps;
    if ((await network()?.confirmRules(institutions.idOf(account) ?? institutions.id)) === false) return false;
    // An account with epoch 0 was never given to the network.
    if (leases.current(account)?.epoch !== 0 && !(await network()?.confirm(account))) return false;
    await this.tick();
    return true;
  }
}
