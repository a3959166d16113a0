/**
 * Decides when a starting node may serve requests and run jobs. Accounts may have moved while the node was off, so it
 * first queries the coordinator; otherwise it could serve a stale account and start that account's jobs.
 */

import type { Clock } from '../../protocol/runtime/clock.js';
import { waitAtMost } from '../../protocol/runtime/waiting/deadline.js';
import type { NetworkClientRef, NetworkStartupSignals } from './network-client.js';

/** Maximum time that requests wait for the first attempt to register with the coordinator. */
const FIRST_REGISTRATION_WAIT_MS = 8000;

interface StartupDeps {
  neighbours: NetworkClientRef<NetworkStartupSignals>;
  clock: Clock;
  /** The background work queues, which are opened once the home of every account is known. */
  queues: { open(): void }[];
  /** Starts accepting HTTP requests. Requests for an unconfirmed account still wait (homes/homes.ts). */
  openRequests(): void;
}

export async function startServingAfterHomeCheck({
  neighbours,
  clock,
  queues,
  openRequests,
}: StartupDeps): Promise<void> {
  await waitAtMost(clock, FIRST_REGISTRATION_WAIT_MS, neighbours.now.tried);
  void neighbours.now.whenChecked().then(() => {
    for (const queue of queues) queue.open();
  });
  openRequests();
}
