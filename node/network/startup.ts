/**
 * When a starting node may serve requests and run jobs. Accounts may have moved while the node was off, so it first asks
 * the coordinator; otherwise users could see a stale account, and that account's jobs could start here.
 */

import type { Clock } from '../../protocol/runtime/clock.js';
import { waitAtMost } from '../../protocol/runtime/waiting/deadline.js';
import type { Current, NetworkStartup } from './neighbours.js';

/** How long the first try to register may keep users waiting. */
const FIRST_TRY_MS = 8000;

interface StartupDeps {
  neighbours: Current<NetworkStartup>;
  clock: Clock;
  /** Background work, which waits until the home of every account is known. */
  queues: { open(): void }[];
  /** Lets requests in. Requests for an unconfirmed account still wait (homes/homes.ts). */
  openRequests(): void;
}

export async function openWhenChecked({ neighbours, clock, queues, openRequests }: StartupDeps): Promise<void> {
  await waitAtMost(clock, FIRST_TRY_MS, neighbours.now.tried);
  void neighbours.now.whenChecked().then(() => {
    for (const queue of queues) queue.open();
  });
  openRequests();
}
