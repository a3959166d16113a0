/**
 * Decides which node may write an account's epoch 0 entries. An epoch 0 lease is self-signed, so any member could issue
 * one. The directory's record of the account's creator therefore decides.
 */

/**
 * Returns why a node's epoch 0 entries must be rejected, if they must. `known` is the account's directory entry, if
 * any.
 */
export function findAccountOriginProblem(
  run: { node: string; pusher: string },
  known: { origin?: string | undefined } | undefined,
): string | undefined {
  if (known === undefined) {
    // Accept the sender's own accounts that are unclaimed or have a name conflict, so that they do not block its
    // journal.
    return run.node === run.pusher
      ? undefined
      : 'the account is not in the directory, and the sender is not the node that wrote the entries';
  }
  // An account without `origin` was claimed before the directory recorded creators.
  if (known.origin === undefined || known.origin === run.node) return undefined;
  return "the entries were written without the coordinator's lease, by a node that did not create the account";
}
