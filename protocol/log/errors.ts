/** Errors of the account log. */
import { defineErrors } from '../runtime/errors.js';

export const accountLogErrors = defineErrors('log', {
  'not-home': {
    kind: 'unavailable',
    say: 'Account {account} cannot be changed here, because this node is not its current home node.',
    mend: "Repeat the change through the network's address, which leads to the account's home node.",
  },
  'home-only': {
    kind: 'unavailable',
    say: 'Sign-in details and API keys cannot be changed while this node is only a temporary home for the account.',
    mend: 'The change was not saved. Repeat it when the home node or the coordinator is available again.',
  },
  sealed: {
    kind: 'unavailable',
    say: 'Account {account} is read-only on this node because it is being handed over (epoch {epoch}).',
    mend: 'Repeat the change on the account’s new home node.',
  },
  'read-only': {
    kind: 'forbidden',
    say: 'This account is read-only, because it is still being imported from the previous Galaxy server.',
    mend: 'Nothing was changed. Work on the previous server until its administrator has finished the move.',
  },
  'invalid-entry': {
    kind: 'bad-request',
    say: 'Cannot save a change of type "{type}": {reason}.',
    mend: 'The change was not saved. Correct the invalid value and try again.',
  },
  'too-large': {
    kind: 'too-large',
    say: 'A change of type "{type}" is too large to save: {bytes} bytes, and the limit is {bytesMax}.',
    mend: 'The change was not saved. Shorten large values, or upload them as a dataset.',
  },
  untrusted: {
    kind: 'untrusted',
    say: 'Entries of log segment {segment} were rejected: {reason}.',
    mend: 'The entries were not stored. Check the node that sent them and the node that wrote them.',
  },
  'chain-broken': {
    kind: 'untrusted',
    say: 'Log segment {segment} exists in two versions that differ at or before entry {seq}.',
    mend: 'Nothing was stored. A data folder was probably copied or restored. Set that node up again in an empty folder, with a new invitation.',
  },
  gap: {
    kind: 'conflict',
    say: 'The received entries of log segment {segment} start at {from}, but the local copy ends at {has}.',
    mend: 'Resend the segment, starting with the first missing entry.',
  },
  'wrong-lease': {
    kind: 'untrusted',
    say: 'The lease does not match account {account} and epoch {epoch}.',
    mend: 'Nothing was accepted. Check the node that sent the wrong lease.',
  },
  'other-origin': {
    kind: 'untrusted',
    say: 'The epoch 0 lease for account {account} is not from the node that created the account.',
    mend: 'Nothing was accepted. Check the node that issued the lease.',
  },
  'not-folded': {
    kind: 'unavailable',
    say: 'The index of the files that account {account} uses could not be saved.',
    mend: 'No files are deleted until the index is saved. Free up disk space; saving is retried automatically.',
  },
  stopped: {
    kind: 'unavailable',
    say: 'The account log has been shut down.',
    mend: 'Repeat the change after the node has restarted.',
  },
  corrupt: {
    kind: 'corrupt',
    say: 'The store in {folder} is damaged at {key}: {reason}.',
    mend: 'Nothing was changed. Restore the folder from a backup, or start with an empty data folder and rejoin.',
  },
});
