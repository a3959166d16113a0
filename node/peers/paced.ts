/**
 * Work that looks at every member whenever one of them changes. Both its cost and the number of changes grow with the network,
 * so beyond fifty members it pauses a millisecond for each of them, and is then done once for all that came meanwhile. Its share
 * of the processor is the same at any size, and the first change after a quiet time does not wait.
 */
import { CONTACTS } from '../../protocol/membership/contacts.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';

const PAUSE_PER_MEMBER_MS = 1;

export class Paced {
  private cancelPause: Cancel | undefined;
  private isDue = false;

  constructor(private readonly deps: { clock: Pick<Clock, 'after'>; members: () => number; work: () => void }) {}

  request(): void {
    this.isDue = this.cancelPause !== undefined;
    if (this.isDue) return;
    const members = this.deps.members();
    if (members > CONTACTS) {
      this.cancelPause = this.deps.clock.after(members * PAUSE_PER_MEMBER_MS, () => {
        this.cancelPause = undefined;
        if (this.isDue) this.request();
      });
    }
    this.deps.work();
  }

  /** Work that is due is dropped. */
  stop(): void {
    this.cancelPause?.();
    this.cancelPause = undefined;
  }
}
