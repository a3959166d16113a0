/**
 * Runs the role that the seat names, active or standby, and changes it. A role is a complete set of parts on the one open store.
 * The old set stops before the new one is built, so a change is a restart inside the process, and a crash in between is harmless.
 */

import { standbyErrors } from '../../protocol/calls/standby.js';
import type { Cancel } from '../../protocol/runtime/clock.js';
import { sleep } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Part } from '../../protocol/runtime/lifecycle.js';
import { Background, type Lifecycle } from '../../protocol/runtime/lifecycle.js';
import { deleteRows } from '../../protocol/runtime/store/delete-rows.js';
import type { Store } from '../../protocol/runtime/store/store.js';
import { Limit } from '../../protocol/runtime/waiting/limit.js';
import { Counters } from '../directory/counters.js';
import type { PeerRecord } from '../members/peer.js';
import { NAMESPACES } from '../namespaces.js';
import { FORWARD_ALL } from '../repository/forwarding.js';
import { requireUpgraded } from './authority.js';
import type { StandbyStatus } from './status.js';
import type { SurveyDeps } from './survey.js';
import { storedVoters, surveyRosters } from './survey.js';

const RETRY_MS = 5000;
/** A standby that has just started, or has just decided against a takeover, does not consider one for this long. */
const PATIENCE_MS = 5000;

export interface RunningRole {
  lifecycle: Lifecycle;
  /** Undefined for the active role. */
  standbyStatus: (() => StandbyStatus) | undefined;
}

export interface Promotion {
  /** False if this machine was active already. */
  promoted: boolean;
  term: number;
}

export interface RolesDeps<R> extends SurveyDeps {
  store: Store;
  build(): Promise<R>;
}

export class CoordinatorRoles<R extends RunningRole> implements Part {
  private role: R | undefined;
  private isRunning = false;
  private patientUntilMs = 0;
  private readonly turn = new Limit(1);
  private readonly background: Background;
  private release: Cancel | undefined;

  constructor(private readonly deps: RolesDeps<R>) {
    this.background = new Background(deps);
  }

  get current(): R {
    if (this.role === undefined) throw new Error('the coordinator was not opened');
    return this.role;
  }

  /** Builds the first role. A machine that was active first asks whether it has been replaced. */
  async open(): Promise<void> {
    const { seat, store } = this.deps;
    if (seat.isActive && seat.partner !== undefined) await surveyRosters(this.deps, await storedVoters(store));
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
    await this.turn.run(() => this.halt());
  }

  /** Resolves when no change of role is under way. */
  settled(): Promise<void> {
    return this.turn.run(async () => {});
  }

  /** Errors: `standby/not-enrolled`, `standby/no-copy`, `standby/older-members`, `standby/superseded`. */
  async promote(): Promise<Promotion> {
    const { seat } = this.deps;
    // An active machine asks too, because it may not know yet that it was replaced.
    const survey = seat.isActive && seat.partner === undefined ? undefined : await this.survey(this.background.signal);
    const promoted = !seat.isActive;
    if (promoted) this.requireFit(survey?.silent ?? []);
    await this.takeOver();
    seat.requireActive();
    return { promoted, term: seat.term };
  }

  /** Whether the standby should take the vacant leader key. Errors: as `promote`. */
  async shouldTakeOver(signal: AbortSignal): Promise<boolean> {
    const { clock } = this.deps;
    const status = this.isRunning ? this.current.standbyStatus : undefined;
    if (status === undefined || status().hasAuthority) return false;
    await sleep(clock, Math.max(0, this.patientUntilMs - clock.monotonic()), signal);
    const { members, silent, hasPartner } = await this.survey(signal);
    this.patientUntilMs = clock.monotonic() + PATIENCE_MS;
    const { hasAuthority, isConnected } = status();
    if (hasAuthority) return false;
    this.requireFit(silent);
    // A coordinator that runs is replaced only if it says that it cannot decide, and this machine could.
    return hasPartner ? isConnected && 2 * silent.length <= members : true;
  }

  async takeOver(): Promise<void> {
    const { seat, store } = this.deps;
    try {
      await this.turn.run(async () => {
        this.background.signal.throwIfAborted();
        if (seat.isActive) return;
        await this.halt();
        // A drain announces itself again, and which homes lack entries is not known here.
        for (const ns of [NAMESPACES.drains, NAMESPACES.inventories, NAMESPACES.comparisons])
          await deleteRows(store, ns, {});
        // Operators' sessions from an earlier term may have been ended at the other machine since.
        await deleteRows(store, NAMESPACES.operators, {});
        await store.commit([FORWARD_ALL]);
        const counters = new Counters({ store });
        await counters.start();
        await seat.promote(counters.term);
        await this.restart();
      });
    } finally {
      this.followSeat();
    }
  }

  private async survey(signal: AbortSignal) {
    const voters = await storedVoters(this.deps.store);
    const answered = await surveyRosters(this.deps, voters, signal);
    const silent = voters.filter(({ peerId }) => !answered.has(peerId));
    return { members: voters.length, silent, hasPartner: answered.has(this.deps.key.peerId) };
  }

  /** A member that has answered the survey runs a current version, whatever its record says. */
  private requireFit(silent: readonly PeerRecord[]): void {
    if (this.deps.seat.own === undefined) throw standbyErrors('not-enrolled');
    if (!this.deps.seat.hasCopy) throw standbyErrors('no-copy');
    requireUpgraded(silent);
  }

  private get isInRole(): boolean {
    return this.isRunning && this.deps.seat.isActive === (this.current.standbyStatus === undefined);
  }

  private followSeat(): void {
    const { clock, log } = this.deps;
    if (this.isInRole) return;
    this.background.run('change the role', async (signal) => {
      while (!signal.aborted && !this.isInRole) {
        try {
          await this.turn.run(async () => (this.isInRole || signal.aborted ? undefined : this.restart()));
        } catch (error) {
          log.error(
            { reason: describeError(error) },
            'the coordinator could not start in its new role, and tries again',
          );
          await sleep(clock, RETRY_MS, signal);
        }
      }
    });
  }

  private async restart(): Promise<void> {
    const { seat, log } = this.deps;
    await this.halt();
    this.role = await this.deps.build();
    await this.run();
    log.warn(
      { term: seat.term, role: this.role.standbyStatus ? 'standby' : 'active' },
      'the coordinator changed its role',
    );
  }

  private async run(): Promise<void> {
    await this.current.lifecycle.start();
    this.isRunning = true;
    this.patientUntilMs = this.deps.clock.monotonic() + PATIENCE_MS;
  }

  private async halt(): Promise<void> {
    this.isRunning = false;
    await this.current.lifecycle.stop();
  }
}
