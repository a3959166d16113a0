/** The dashboard's only source of real time. */
import { type Clock, systemClock } from '../../../protocol/runtime/clock.js';

export const clock: Clock = systemClock;
