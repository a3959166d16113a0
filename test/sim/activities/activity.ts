import type { Researcher } from '../researcher.js';

/** Something that the users of a random world do, together with the promises about it. */
export interface Activity {
  /** One step of one user, while faults happen. */
  act(user: Researcher): Promise<void>;
  /** Runs when the network has settled, and reports broken promises to the watch. */
  check(user: Researcher): Promise<void>;
}
