/**
 * This folder implements the standby coordinator: replication, quorum, election and takeover.
 * This file runs the machine's role, active or standby, and switches between them. Each role is a full set of services
 * on the same open store. The old set stops before the new one is built, so a switch is an in-process restart, and a
 * crash in between is harmless.
 */

import { standbyErrors } from '../../protocol/calls/standby.js';
import type { Cancel } from '../../protocol/runtime/clock.js';
import { sleep } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { BackgroundTasks, type ServiceLifecycleManager } from '../../protocol/runtime/lifecycle.js';
import { deleteRows } from '../../protocol/runtime/store/delete-rows.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { CoordinatorSerialNumberCounters } from '../directory/counters.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { FORWARD_ACCOUNT_LOGS_ON_START_DB_OP } from '../repository/forwarding.js';
import type { StandbyStatus } from './status.js';
import type { CoordinatorListPollDeps } from './survey.js';
import { pollCoordinatorLists, readVotingMembers } from './survey.js';

const RETRY_MS = 5000;
/** A standby that has just started, or has just decided against a takeover, does not consider one for this long. */
const TAKEOVER_DELAY_MS = 5000;

export interface RunningCoordinatorRole {
  lifecycle: ServiceLifecycleManager;
  /** Returns the standby's status. Undefined for the active role. */
  standbyStatus: (() => StandbyStatus) | undefined;
}

export interface StandbyPromotionResult {
  /** Whether the machine was promoted. False if it was already active. */
  promoted: boolean;
  term: number;
}

export interface CoordinatorRoleSwitcherDeps<R> extends CoordinatorListPollDeps {
  store: KeyValueStore;
  build(): Promise<R>;
}

export class CoordinatorRoleSwitcher<R extends RunningCoordinatorRole> implements LifecycleService {
  private role: R | undefined;
  private isRunning = false;
  private noTakeoverUntilMs = 0;
  private readonly mutex = new Semaphore(1);
  private readonly background: BackgroundTasks;
  private release: Cancel | undefined;

  constructor(private readonly deps: CoordinatorRoleSwitcherDeps<R>) {
    this.background = new BackgroundTasks(deps);
  }

  get current(): R {
    if (this.role === undefined) throw new Error('the coordinator has not been opened');
    return this.role;
  }

  /**
   * Builds the services for this machine's initial role, active or standby. A machine that was active checks beforehand
   * whether its standby has taken over.
   */
  async open(): Promise<void> {
    const { seat, store } = this.deps;
    if (seat.isActive && seat.partner !== undefined)
      await pollCoordinatorLists(this.deps, await readVotingMembers(store));
    this.role = await this.deps.build();
  }

  async start(): Promise<void> {
    await this.run();
    this.release = this.deps.seat.onChange(() => this.followSeat());
    this.followSeat();
  }

  async stop(): Promise<void> {
    this.release?.();
    await this.background.stop();
    await this.mutex.run(() => this.halt());
  }

  /** Resolves when no role switch is in progress. */
  settled(): Promise<void> {
    return this.mutex.run(async () => {});
  }

  /**
   * Promotes this machine to active coordinator.
   * @throws `standby/not-enrolled`, `standby/no-copy`, `standby/superseded`
   */
  async promote(): Promise<StandbyPromotionResult> {
    const { seat } = this.deps;
    // Query the members even if this machine considers itself the active coordinator, because the standby may have
    // taken over without its knowledge.
    if (!seat.isActive || seat.partner !== undefined) await this.survey(this.background.signal);
    const promoted = !seat.isActive;
    if (promoted) this.requirePromotable();
    await this.takeOver();
    seat.requireActive();
    return { promoted, term: seat.term };
  }

  /**
   * Whether the standby should acquire the vacant leader key.
   * @throws The same errors as `promote`.
   */
  async shouldTakeOver(signal: AbortSignal): Promise<boolean> {
    const { clock } = this.deps;
    const status = this.isRunning ? this.current.standbyStatus : undefined;
    if (status === undefined || status().hasAuthority) return false;
    await sleep(clock, Math.max(0, this.noTakeoverUntilMs - clock.monotonic()), signal);
    const { members, silent, hasPartner } = await this.survey(signal);
    this.noTakeoverUntilMs = clock.monotonic() + TAKEOVER_DELAY_MS;
    const { hasAuthority, isConnected } = status();
    if (hasAuthority) return false;
    this.requirePromotable();
    // Replace a running coordinator only if it reports having no quorum and this machine reaches at least half of the
    // members.
    return hasPartner ? isConnected && 2 * silent <= members : true;
  }

  async takeOver(): Promise<void> {
    const { seat, store } = this.deps;
    try {
      await this.mutex.run(async () => {
        this.background.signal.throwIfAborted();
        if (seat.isActive) return;
        await this.halt();
        // Discard the state of drains, which nodes announce again. All accounts' logs are then marked for forwarding to
        // their home nodes, since this machine does not know which were forwarded.
        for (const ns of [
          COORDINATOR_STORE_NAMESPACES.drains,
          COORDINATOR_STORE_NAMESPACES.inventories,
          COORDINATOR_STORE_NAMESPACES.comparisons,
        ])
          await deleteRows(store, ns, {});
        // Discard operator sessions from an earlier term, which may have been signed out on the other machine.
        await deleteRows(store, COORDINATOR_STORE_NAMESPACES.operators, {});
        await store.commit([FORWARD_ACCOUNT_LOGS_ON_START_DB_OP]);
        const counters = new CoordinatorSerialNumberCounters({ store, seat: undefined });
        await counters.start();
        await seat.promote(counters.term);
        await this.restart();
      });
    } finally {
      this.followSeat();
    }
  }

  private async survey(signal: AbortSignal) {
    const voters = await readVotingMembers(this.deps.store);
    const answered = await pollCoordinatorLists(this.deps, voters, signal);
    const silent = voters.filter(({ peerId }) => !answered.has(peerId)).length;
    return { members: voters.length, silent, hasPartner: answered.has(this.deps.key.peerId) };
  }

  private requirePromotable(): void {
    if (this.deps.seat.own === undefined) throw standbyErrors('not-enrolled');
    if (!this.deps.seat.hasCopy) throw standbyErrors('no-copy');
  }

  private get isInRole(): boolean {
    return this.isRunning && this.deps.seat.isActive === (this.current.standbyStatus === undefined);
  }

  private followSeat(): void {
    if (this.isInRole) return;
    this.background.repeat('change the role', {
      clock: this.deps.clock,
      retryMs: () => RETRY_MS,
      failureMessage: 'failed to start the coordinator in its new role; will retry',
      pass: async (signal) => {
        await this.mutex.run(async () => (this.isInRole || signal.aborted ? undefined : this.restart()));
        return this.isInRole ? 'done' : 'again';
      },
    });
  }

  private async restart(): Promise<void> {
    const { seat, log } = this.deps;
    await this.halt();
    this.role = await this.deps.build();
    await this.run();
    log.warn({ term: seat.term, role: this.role.standbyStatus ? 'standby' : 'active' }, 'coordinator role changed');
  }

  private async run(): Promise<void> {
    await this.current.lifecycle.start();
    this.isRunning = true;
    this.noTakeoverUntilMs = this.deps.clock.monotonic() + TAKEOVER_DELAY_MS;
  }

  private async halt(): Promise<void> {
    this.isRunning = false;
    await this.current.lifecycle.stop();
  }
}
