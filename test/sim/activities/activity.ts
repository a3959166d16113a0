import type { Researcher } from '../researcher.js';

/** A kind of user activity in a random simulation, together with its invariant checks. */
export interface Activity {
  /** Performs one action for a user during the fault phase. */
  act(user: Researcher): Promise<void>;
  /** Checks the activity's invariants after the network has settled, and reports violations to the monitor. */
  check(user: Researcher): Promise<void>;
}
