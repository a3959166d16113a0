import type { SimResearcher } from '../researcher.js';

/** A kind of user activity in a random simulation, together with its invariant checks. */
export interface SimUserActivity {
  /** Performs one action for a user during the fault phase. */
  act(user: SimResearcher): Promise<void>;
  /** Checks the activity's invariants after the network has settled, and reports violations to the monitor. */
  check(user: SimResearcher): Promise<void>;
}
