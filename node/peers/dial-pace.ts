/**
 * Pure decisions on when a node dials its contacts. A handshake costs both ends much processor time, so a node that has
 * enough connections for gossip opens the others only as fast as it can afford.
 */
import { getPatienceMs } from '../../protocol/runtime/waiting/loop-lag.js';

/** Connections that gossip and failure detection need. In a network with no more contacts, no dial waits. */
export const URGENT_CONTACTS = 4;
/** The range of the time left to an arriving member, for each contact that it has to dial. */
const YIELD_MS_PER_CONTACT = { least: 100, most: 500 };
/** From this lag on, a process cannot afford many handshakes at once. */
export const BUSY_LAG_MS = 2000;

export interface DialPaceInput {
  contacts: number;
  /** Contacts that are connected or being dialled. */
  engaged: number;
  /** Whether the contact to dial is believed to be running. */
  isWell: boolean;
  /** Whether this node has just started, and has no response from the coordinator yet. */
  isRegistering: boolean;
  lagMs: number;
  sinceLastDialMs: number;
  /** The rest of the time in which the contact is expected to dial this node. */
  yieldMs: number;
}

/** Returns how long a due dial should wait: 0 for none, and infinity until the registration has ended. */
export function getDialWaitMs(input: DialPaceInput): number {
  if (input.contacts <= URGENT_CONTACTS) return 0;
  if (input.isRegistering) return Number.POSITIVE_INFINITY;
  if (input.isWell && input.engaged < URGENT_CONTACTS) return 0;
  return Math.max(0, input.yieldMs, getPatienceMs(input.lagMs) - input.sinceLastDialMs);
}

/** Whether a caller may dial a postponed contact beside `dialling` others. One search would otherwise dial them all. */
export function mayDialOnDemand(dialling: number, lagMs: number): boolean {
  return dialling < URGENT_CONTACTS || lagMs < BUSY_LAG_MS;
}

/**
 * Returns how long to leave the dialling to a member that has arrived. It dials its contacts itself, and would
 * otherwise get all their handshakes at once. `jitter` is from 0 to 1.
 */
export function getDialYieldMs(contacts: number, jitter: number): number {
  const { least, most } = YIELD_MS_PER_CONTACT;
  return contacts * (least + jitter * (most - least));
}
