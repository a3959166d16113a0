/**
 * Tracks this machine's role, its entry (`seat`) in the signed coordinator list, and the newest list that it knows
 * (docs/design/decisions/081-standby.md).
 * - active → standby: when it sees a higher term, or starts from a backup
 * - standby → active: only through `promote`
 * A coordinator that never had a standby is always active; a higher term means that it was restored (terms.ts).
 */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { standbyErrors } from '../../protocol/calls/standby.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import type { DataFolderIdentity } from '../../protocol/runtime/data-folder.js';
import type { Random } from '../../protocol/runtime/random.js';
import { randomHex } from '../../protocol/runtime/random.js';
import { DATABASE_KEY_NAMESPACE_SEPARATOR } from '../../protocol/runtime/store/level-db.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { parseStoredJson } from '../../protocol/runtime/store/store.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import type {
  CoordinatorListContent,
  CoordinatorListEntry,
  SignedCoordinatorList,
} from '../../protocol/trust/coordinator-list.js';
import {
  isNewerCoordinatorList,
  issueCoordinatorList,
  REMOVED_STANDBYS_LISTED_MAX,
  SOLE_COORDINATOR_MACHINE_NUMBER,
  verifyCoordinatorList,
} from '../../protocol/trust/coordinator-list.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { NodeKey } from '../../protocol/trust/identity.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { getCoordinatorSerialNumberOffset, getNextCoordinatorSerialNumber } from './counters.js';

const KEY = 'seat';

const storedSeat = z.object({
  seat: z.number(),
  machine: z.string().optional(),
  isActive: z.boolean(),
  /** Whether the store has ever held a complete copy of the directory. */
  hasCopy: z.boolean(),
  /** The data folder's storeId, which changes with a restore. */
  storeId: z.string(),
  /** The latest term of this machine that at least half of the members have stored. */
  acceptedTerm: z.number().optional(),
  roster: z.string().optional(),
});
type StoredSeat = z.output<typeof storedSeat>;
export type CoordinatorMachineAddresses = Pick<CoordinatorListEntry, 'addresses' | 'lobby'>;

export interface CoordinatorRoleAndListTrackerDeps {
  store: Pick<KeyValueStore, 'get' | 'commit'>;
  signer: Signer;
  clock: Clock;
  random: Random;
}

export class CoordinatorRoleAndListTracker {
  roster: SignedCoordinatorList | undefined;
  private readonly mutex = new Semaphore(1);
  private readonly listeners = new Listeners();

  private constructor(
    private readonly deps: CoordinatorRoleAndListTrackerDeps,
    private state: StoredSeat,
  ) {
    this.roster = state.roster === undefined ? undefined : this.check(state.roster);
  }

  static async open(
    deps: CoordinatorRoleAndListTrackerDeps,
    { storeId, enrolment }: Pick<DataFolderIdentity, 'storeId' | 'enrolment'>,
  ): Promise<CoordinatorRoleAndListTracker> {
    const found = storedSeat
      .optional()
      .parse(parseStoredJson(await deps.store.get(COORDINATOR_STORE_NAMESPACES.meta, KEY)));
    const seat = new CoordinatorRoleAndListTracker(
      deps,
      found ?? { seat: SOLE_COORDINATOR_MACHINE_NUMBER, isActive: true, hasCopy: true, storeId },
    );
    if (found === undefined && enrolment !== undefined) {
      const roster = seat.check(enrolment);
      const machine = randomHex(deps.random, 16);
      await seat.save({ seat: roster.lastSeat, machine, isActive: false, hasCopy: false }, roster);
    } else if (seat.state.storeId !== storeId) {
      // After a restore, start as the standby: the other machine has newer data than the backup.
      await seat.save({ storeId, isActive: seat.isActive && seat.partner === undefined });
    }
    return seat;
  }

  get number(): number {
    return this.state.seat;
  }

  get isSole(): boolean {
    return this.number === SOLE_COORDINATOR_MACHINE_NUMBER;
  }

  get isActive(): boolean {
    return this.state.isActive;
  }

  get hasCopy(): boolean {
    return this.state.hasCopy;
  }

  get machine(): string {
    return this.state.machine ?? '';
  }

  get term(): number {
    return this.roster?.term ?? 1;
  }

  get isTermAccepted(): boolean {
    return this.state.acceptedTerm === this.term;
  }

  /** This machine's entry in the coordinator list. Undefined if the machine was removed or replaced. */
  get own(): CoordinatorListEntry | undefined {
    return this.roster?.seats.find(
      ({ seat, machine = this.machine }) => seat === this.number && machine === this.machine,
    );
  }

  /** The entry of the other coordinator machine, if there is one. */
  get partner(): CoordinatorListEntry | undefined {
    return this.roster?.seats.find(({ seat }) => seat !== this.number);
  }

  /** The signed coordinator list, which exists from the coordinator's first start. */
  get token(): string {
    return this.current.token;
  }

  /**
   * Returns the signed coordinator list that proves this machine's term. Throws if another machine has taken over.
   * @throws `standby/superseded`
   */
  activeToken(): string {
    this.requireActive();
    return this.token;
  }

  /** Derives a machine's key from the coordinator's key, so that there is no second secret to back up. */
  key(seat = this.number): Promise<NodeKey> {
    const signature = this.deps.signer.sign(Buffer.from(`derives the key of seat ${seat}`));
    return NodeKey.fromSeed(createHash('sha256').update(signature).digest());
  }

  onChange(listener: () => void): Cancel {
    return this.listeners.add(listener);
  }

  /**
   * Verifies and parses a signed coordinator list.
   * @throws The errors of `verifyCoordinatorList`.
   */
  check(token: string): SignedCoordinatorList {
    if (token === this.roster?.token) return this.roster;
    return verifyCoordinatorList(token, { network: this.roster?.network, coordinator: this.deps.signer.peerId });
  }

  /**
   * Adopts a peer's coordinator list if it is newer, and steps down if its term is higher.
   * @throws The errors of `verifyCoordinatorList`.
   */
  hear(token: string): Promise<void> {
    return this.mutex.run(async () => {
      const received = this.check(token);
      if (!isNewerCoordinatorList(received, this.roster)) return;
      // Without a standby, receiving a newer coordinator list means that this coordinator was restored from a backup.
      // Reissue the list with the current addresses.
      if (this.isSole) return received.term === this.term ? this.issue({ serial: received.serial }) : undefined;
      await this.save({ isActive: this.isActive && received.term === this.term }, received);
    });
  }

  /** Signs a new coordinator list if the active coordinator's term or addresses have changed. */
  publish(network: string, term: number, where?: CoordinatorMachineAddresses): Promise<void> {
    return this.mutex.run(async () => {
      if (!this.isActive) return;
      if (this.roster !== undefined) return this.update(this.number, where ?? {}, Math.max(term, this.term));
      const seats = [{ seat: SOLE_COORDINATOR_MACHINE_NUMBER, addresses: [], lobby: [], ...where }];
      const serial = Math.floor(this.deps.clock.now());
      await this.save(
        {},
        issueCoordinatorList(this.deps.signer, {
          network,
          term,
          serial,
          active: SOLE_COORDINATOR_MACHINE_NUMBER,
          lastSeat: 0,
          seats,
        }),
      );
    });
  }

  /**
   * Adds a standby to the coordinator list.
   * @throws `standby/exists`
   */
  addStandby(institution: string): Promise<void> {
    return this.mutex.run(async () => {
      this.requireActive();
      if (this.partner !== undefined) throw standbyErrors('exists');
      const active = this.isSole ? 1 : this.number;
      let seat = Math.max(active, this.current.lastSeat) + 1;
      if (getCoordinatorSerialNumberOffset(seat) === getCoordinatorSerialNumberOffset(active)) seat += 1;
      const machine = this.state.machine ?? randomHex(this.deps.random, 16);
      const noAddresses = { addresses: [], lobby: [] };
      const seats = [
        { ...noAddresses, ...this.own, seat: active, machine, peerId: (await this.key(active)).peerId },
        { ...noAddresses, seat, institution, peerId: (await this.key(seat)).peerId },
      ];
      await this.issue({ active, lastSeat: seat, seats }, { seat: active, machine, acceptedTerm: this.term });
    });
  }

  /**
   * Removes the standby from the coordinator list.
   * @throws `standby/none`
   */
  removeStandby(): Promise<void> {
    return this.mutex.run(async () => {
      this.requireActive();
      const peerId = this.partner?.peerId;
      if (peerId === undefined) throw standbyErrors('none');
      const removed = [...(this.current.removed ?? []), peerId].slice(-REMOVED_STANDBYS_LISTED_MAX);
      await this.issue({ removed, seats: this.current.seats.filter(({ seat }) => seat === this.number) });
    });
  }

  /**
   * Records the standby's addresses. The first machine to connect becomes the standby.
   * @throws `standby/not-enrolled`
   */
  attach(standby: CoordinatorMachineAddresses & { machine: string }): Promise<void> {
    return this.mutex.run(async () => {
      this.requireActive();
      const { partner } = this;
      if (!partner || (partner.machine ?? standby.machine) !== standby.machine) throw standbyErrors('not-enrolled');
      await this.update(partner.seat, standby, this.term);
    });
  }

  /** Makes this machine active, in a new term above both `highestTerm` and the term of its coordinator list. */
  promote(highestTerm: number): Promise<void> {
    return this.mutex.run(() => {
      const term = getNextCoordinatorSerialNumber(Math.max(highestTerm, this.term), this.number);
      return this.issue({ term, active: this.number }, { isActive: true });
    });
  }

  note(change: Partial<Pick<StoredSeat, 'hasCopy' | 'acceptedTerm'>>): Promise<void> {
    return this.mutex.run(() => this.save(change));
  }

  /**
   * Checks that this machine is the active coordinator.
   * @throws `standby/superseded`
   */
  requireActive(): void {
    if (!this.isActive) throw standbyErrors('superseded', { term: this.term });
  }

  private get current(): SignedCoordinatorList {
    if (this.roster === undefined) throw new Error('the coordinator has not started');
    return this.roster;
  }

  private async update(seat: number, change: Partial<CoordinatorListEntry>, term: number): Promise<void> {
    const seats = this.current.seats.map((one) => (one.seat === seat ? { ...one, ...change } : one));
    if (term !== this.term || JSON.stringify(seats) !== JSON.stringify(this.current.seats))
      await this.issue({ term, seats });
  }

  private issue(change: Partial<CoordinatorListContent>, state: Partial<StoredSeat> = {}): Promise<void> {
    const next = { ...this.current, ...change };
    const serial = Math.max(next.serial + 1, Math.floor(this.deps.clock.now()));
    return this.save(state, issueCoordinatorList(this.deps.signer, { ...next, serial }));
  }

  private async save(change: Partial<StoredSeat>, roster = this.roster): Promise<void> {
    const state = { ...this.state, ...change, roster: roster?.token };
    await this.deps.store.commit([{ ns: COORDINATOR_STORE_NAMESPACES.meta, key: KEY, value: JSON.stringify(state) }]);
    this.state = state;
    this.roster = roster;
    this.listeners.tell();
  }
}

/** Whether this row of the backup of `coordinator` makes the restored machine start as the standby; see `open`. */
export function isRestoredAsStandby(coordinator: string, key: string, value: Uint8Array): boolean {
  if (key !== COORDINATOR_STORE_NAMESPACES.meta + DATABASE_KEY_NAMESPACE_SEPARATOR + KEY) return false;
  const { seat, isActive, roster } = storedSeat.parse(parseStoredJson(value));
  const seats = roster === undefined ? [] : verifyCoordinatorList(roster, { coordinator }).seats;
  return !isActive || seats.some((one) => one.seat !== seat);
}

/** Whether the store of a stopped, active coordinator names a standby. */
export async function hasStoredStandby(store: KeyValueStore, coordinator: string): Promise<boolean> {
  const found = storedSeat.optional().parse(parseStoredJson(await store.get(COORDINATOR_STORE_NAMESPACES.meta, KEY)));
  if (!found?.isActive || found.roster === undefined) return false;
  return verifyCoordinatorList(found.roster, { coordinator }).seats.some(({ seat }) => seat !== found.seat);
}
