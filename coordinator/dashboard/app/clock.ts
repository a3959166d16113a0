/** The one place where real time comes into the page. */
import { type Clock, systemClock } from '../../../protocol/runtime/clock.js';

export const clock: Clock = systemClock;
