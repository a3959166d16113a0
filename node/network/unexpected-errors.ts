/**
 * Separates the failures that are normal in a network from faults of this node. A background task handles the former
 * itself, and leaves the latter to its supervised loop, which counts and reports them.
 */
import { isDomainError } from '../../protocol/runtime/errors.js';

/** The names of a deadline's error, and of libp2p's errors for a stream or connection that ends during a call. */
const TRANSPORT_ERROR_NAME = /^(Timeout|Stream\w+|Connection\w+|MuxerClosed)Error$/;

/** Throws the first of `errors` that is a bug or a failure of the store, rather than a peer's absence or rejection. */
export function throwIfUnexpected(errors: readonly unknown[]): void {
  for (const error of errors) if (!isExpected(error)) throw error;
}

function isExpected(error: unknown): boolean {
  if (isDomainError(error)) return !error.code.startsWith('store/');
  return error instanceof Error && TRANSPORT_ERROR_NAME.test(error.name);
}
