/**
 * Decides which node may write an account's epoch 0 entries. An epoch 0 lease is self-signed, so any member could issue
 * one. The directory's record of the account's creator therefore decides.
 */

/**
 * Returns why log entries under a self-signed (epoch 0) lease must be rejected, or undefined to accept them. `known` is
 * the account's directory entry, if any.
 */
export function findSelfSignedLeaseProblem(
  run: { node: string; pusher: string },
  known: { origin?: string | undefined } | undefined,
): string | undefined {
  if (known === undefined) {
    // The directory lacks the account (not registered yet, or a name conflict). Accept its entries from the node that
    // wrote them, or that node's replication would stall.
    return run.node === run.pusher
      ? undefined
      : 'the account is not in the directory, and the sender is not the node that wrote the entries';
  }
  // An account without `origin` was registered before the directory recorded which node created each account.
  if (known.origin === undefined || known.origin === run.node) return undefined;
  return "the entries were written without the coordinator's lease, by a node that did not create the account";
}
