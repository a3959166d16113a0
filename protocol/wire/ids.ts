/**
 * Entity ids: strings of 16 lower-case hex digits, unique in the network without coordination. They hold 41 bits of
 * milliseconds since 2024-01-01, an 18-bit node number and a 5-bit sequence. UUIDs were rejected, because Galaxy's
 * clients expect 16 hex digits.
 * Ids are issued synchronously below a persisted upper limit, the horizon, which is some seconds ahead. A new process
 * starts above it, so neither a crash nor a clock reset repeats an id. The horizon is renewed in the background, even
 * when idle, so that ids carry the current time. Bursts borrow future milliseconds, from a reserve that lasts through
 * slow disk writes.
 */

import { hash } from 'node:crypto';
import { z } from 'zod';
import type { Clock } from '../runtime/clock.js';
import { BackgroundTasks } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Random } from '../runtime/random.js';
import { type KeyValueStore, parseStoredJson } from '../runtime/store/store.js';
import type { NextPass } from '../runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../runtime/waiting/wakeup.js';
import { wireErrors } from './errors.js';

export type EntityId = string;

export const entityIdSchema = z.string().regex(/^[0-9a-f]{16}$/, 'must be 16 lower-case hex digits');

export const ID_EPOCH_MS = Date.UTC(2024, 0, 1);
const NODE_NUMBERS = 2 ** 18;
const SEQUENCES = 32;
const HORIZON_MS = 10_000;
/** Extra milliseconds of id timestamps that are reserved ahead for bursts, enough for 160,000 ids. */
const RESERVE_MS = 5000;
const RETRY_MS = 1000;

export interface EntityIdGeneratorDeps {
  clock: Clock;
  random: Random;
  store: Pick<KeyValueStore, 'get' | 'commit'>;
  log: Logger;
}

export interface EntityIdGeneratorOptions {
  /** The store namespace in which the reserved id range is saved. */
  namespace: string;
  /** The node number assigned on joining a network. Undefined for a standalone node. */
  nodeNumber: number | undefined;
}

interface Persisted {
  /** The upper limit of the timestamps in all issued ids. */
  horizonMs: number;
  /** A random node number, used until the network assigns one. */
  drawnNumber: number;
}

const KEY = 'horizon';
const LAST_DIGITS = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

export class EntityIdGenerator {
  /** The timestamp of the last id, in milliseconds since `ID_EPOCH_MS`. */
  private lastMs = 0;
  private sequence = SEQUENCES - 1;
  private horizonMs = -1;
  private drawnNumber = 0;
  private number: number;
  /** The first 14 digits of the last id, which all ids of its millisecond share. */
  private prefix: string | undefined;
  private readonly wakeup: WakeupSignal;
  private background: BackgroundTasks;

  constructor(
    private readonly deps: EntityIdGeneratorDeps,
    private readonly options: EntityIdGeneratorOptions,
  ) {
    this.number = options.nodeNumber ?? -1;
    this.background = new BackgroundTasks({ log: deps.log });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const before = parseStoredJson<Persisted>(await this.deps.store.get(this.options.namespace, KEY));
    this.drawnNumber =
      before?.drawnNumber ?? NODE_NUMBERS / 2 + Math.floor(this.deps.random.float() * (NODE_NUMBERS / 2));
    if (this.number < 0) this.number = this.drawnNumber;
    // Start above any id that an earlier process may have issued, and not before the current time.
    this.lastMs = Math.max(before?.horizonMs ?? 0, this.nowMs() - 1, 0);
    this.sequence = SEQUENCES - 1;
    await this.persist(this.wantedHorizon());
    this.background.repeat('reserve the next id range', {
      clock: this.deps.clock,
      wakeup: this.wakeup,
      retryMs: () => RETRY_MS,
      failureMessage: 'failed to save the reserved id range',
      pass: () => this.renew(),
    });
  }

  /** Releases the unused id range, so that quick restarts do not run ahead of the clock. */
  async stop(): Promise<void> {
    await this.background.stop();
    if (this.horizonMs < 0) return;
    const last = this.lastMs;
    this.horizonMs = -1;
    await this.write(last);
  }

  /** Sets the node number for future ids, after the node has joined a network. */
  setNodeNumber(nodeNumber: number): void {
    if (!Number.isInteger(nodeNumber) || nodeNumber < 0 || nodeNumber >= NODE_NUMBERS) {
      throw new Error(`node number ${nodeNumber} does not fit in 18 bits`);
    }
    this.number = nodeNumber;
    this.prefix = undefined;
  }

  get nodeNumber(): number {
    return this.number;
  }

  /** Whether this node issued the id, before or after it joined a network. Meaningless for a derived id. */
  isOwn(id: EntityId): boolean {
    return [this.number, this.drawnNumber].includes(getNodeNumberFromId(id));
  }

  /**
   * Returns a new id. Ids with the same node number are strictly increasing.
   * @throws `wire/ids-exhausted` if the disk has been unresponsive for a long time
   */
  next(): EntityId {
    if (this.horizonMs < 0) throw new Error('ids can be issued only between start and stop');
    const now = this.nowMs();
    // If the clock went back or jumped past the reserved range (after a suspend), continue from the last id.
    let ms = now > this.lastMs && now <= this.horizonMs - RESERVE_MS ? now : this.lastMs;
    let sequence = ms === this.lastMs ? this.sequence + 1 : 0;
    if (sequence === SEQUENCES) {
      ms += 1;
      sequence = 0;
    }
    if (ms > this.horizonMs) {
      this.wakeup.wake();
      throw wireErrors('ids-exhausted');
    }
    if (ms !== this.lastMs || this.prefix === undefined) this.prefix = getIdPrefix(ms, this.number);
    this.lastMs = ms;
    this.sequence = sequence;
    if (this.isRenewalDue(now)) this.wakeup.wake();
    return this.prefix + LAST_DIGITS[(this.number % 8) * SEQUENCES + sequence];
  }

  private nowMs(): number {
    return this.deps.clock.now() - ID_EPOCH_MS;
  }

  private wantedHorizon(): number {
    return Math.max(this.nowMs(), this.lastMs) + HORIZON_MS + RESERVE_MS;
  }

  private isRenewalDue(now: number): boolean {
    return Math.max(this.lastMs, now) > this.horizonMs - RESERVE_MS - HORIZON_MS / 2;
  }

  private async renew(): Promise<NextPass> {
    if (!this.isRenewalDue(this.nowMs())) return HORIZON_MS / 4;
    await this.persist(this.wantedHorizon());
    // After a slow write or a suspend, the newly reserved id range may already need renewal.
    return 'again';
  }

  private async persist(horizonMs: number): Promise<void> {
    await this.write(horizonMs);
    this.horizonMs = horizonMs;
  }

  private async write(horizonMs: number): Promise<void> {
    const value: Persisted = { horizonMs, drawnNumber: this.drawnNumber };
    await this.deps.store.commit([{ ns: this.options.namespace, key: KEY, value: JSON.stringify(value) }]);
  }
}

/** Derives a deterministic id from a parent id and a position, so that all nodes compute the same one. */
export function deriveEntityId(parent: EntityId, ...position: (string | number)[]): EntityId {
  return hash('sha256', JSON.stringify([parent, ...position])).slice(0, 16);
}

/** Returns an id without its last byte, which holds the sequence and 3 bits of the node number. */
function getIdPrefix(ms: number, nodeNumber: number): string {
  return ((BigInt(ms) << 15n) | BigInt(nodeNumber >> 3)).toString(16).padStart(14, '0');
}

/** Returns the time at which an id was issued, in ms since 1970. Meaningless for a derived id. */
export function getTimeFromId(id: EntityId): number {
  return ID_EPOCH_MS + Math.floor(Number.parseInt(id.slice(0, 11), 16) / 8);
}

/** Returns the number of the node that issued an id. Meaningless for a derived id. */
export function getNodeNumberFromId(id: EntityId): number {
  return Number((BigInt(`0x${id}`) >> 5n) % BigInt(NODE_NUMBERS));
}
