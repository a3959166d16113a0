/** Errors of the key-value store, and their translation from LevelDB errors. */
import { DomainError, defineErrors, getErrorMessage } from '../errors.js';

export const keyValueStoreErrors = defineErrors('store', {
  corrupt: {
    kind: 'corrupt',
    say: 'The store in {folder} is damaged and was not opened: {reason}.',
    mend: 'Nothing was changed. Restore the folder from a backup, or start with an empty data folder and rejoin.',
  },
  damaged: {
    kind: 'corrupt',
    say: 'A part of the store in {folder} cannot be read: {reason}.',
    mend: 'Stop the program and restore the folder from a backup; in a network, start with an empty data folder and rejoin.',
  },
  locked: {
    kind: 'conflict',
    say: 'The store in {folder} is open in another process.',
    mend: 'Stop the other process, or choose another data folder.',
  },
  full: {
    kind: 'no-space',
    say: 'The disk that holds {folder} is full; the change was not saved.',
    mend: 'Free up disk space, on a node for example with `galaxy-node storage reclaim`. The node then resumes automatically.',
  },
  failed: {
    kind: 'unavailable',
    say: 'The store in {folder} could not be written: {reason}.',
    mend: 'Check the disk; the change was not saved and can be repeated.',
  },
  unknown: {
    kind: 'doubtful',
    say: 'The disk that holds {folder} failed while a change was being saved ({reason}); whether it was saved is not known.',
    mend: 'Check the disk, and check whether the change was saved before you repeat it.',
  },
});

/** Returns the LevelDB error code of an error or of its cause. */
export function getLevelDbErrorCode(error: unknown): unknown {
  const { code, cause } = error as { code?: unknown; cause?: { code?: unknown } };
  return cause?.code ?? code;
}

export function toStoreWriteError(folder: string, cause: unknown) {
  // Unwrap an error from `openLevel` to get the underlying disk error.
  if (cause instanceof DomainError && cause.cause !== undefined) return toStoreWriteError(folder, getRootCause(cause));
  const reason = getErrorMessage(cause);
  if (/no space left|ENOSPC|disk quota/i.test(reason)) return keyValueStoreErrors('full', { folder }, { cause });
  return keyValueStoreErrors('failed', { folder, reason }, { cause });
}

export function getRootCause(error: unknown): unknown {
  let inner: unknown = error;
  while (inner instanceof Error && inner.cause instanceof Error) inner = inner.cause;
  return inner;
}
