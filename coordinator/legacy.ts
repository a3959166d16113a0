/** Exports that only programs written against earlier releases use. No source file imports this one. */
import { KeyedMutex } from '../protocol/runtime/waiting/keyed-mutex.js';

/** The earlier name of `KeyedMutex`, whose `take` was called `hold`. */
export class Locks extends KeyedMutex {
  hold<T>(names: readonly string[], work: () => Promise<T>): Promise<T> {
    return this.take(names, work);
  }
}
