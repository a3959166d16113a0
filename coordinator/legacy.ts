/** Exports that only programs written against earlier releases use. No source file imports this one. */
import { Turns } from '../protocol/runtime/waiting/turns.js';

/** The earlier name of `Turns`, whose `take` was called `hold`. */
export class Locks extends Turns {
  hold<T>(names: readonly string[], work: () => Promise<T>): Promise<T> {
    return this.take(names, work);
  }
}
