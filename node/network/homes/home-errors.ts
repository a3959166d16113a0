/** The errors for an account that this node is not currently serving or could not take over. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const accountHomeErrors = defineErrors('homes', {
  moved: {
    kind: 'moved',
    say: 'Your account is at another node.',
    mend: "Open the network's address, which takes you to the node that has your account.",
  },
  arriving: {
    kind: 'unavailable',
    say: 'Your account is being moved to this node.',
    mend: 'Try again in a few seconds.',
  },
  checking: {
    kind: 'unavailable',
    say: 'This node has just reconnected and is checking whether it still hosts your account.',
    mend: 'Try again in a few seconds.',
  },
  leaving: {
    kind: 'unavailable',
    say: 'Your account is being moved to another node.',
    mend: 'Try again in a few seconds.',
  },
  'waits-elsewhere': {
    kind: 'unavailable',
    say: 'The item {id} was not found on this node. If you created it at {node}, it is still stored there, but {node} is unavailable.',
    mend: 'Try again when that node is back.',
  },
  incomplete: {
    kind: 'unavailable',
    say: 'Cannot take over account {account} yet, because part of its log has not been fetched from other nodes.',
    mend: 'The node retries automatically.',
  },
  'no-holder': {
    kind: 'unavailable',
    say: 'Cannot take over account {account}, because no node with a copy of its log is reachable.',
    mend: 'The node retries automatically until a holder is reachable.',
  },
  stays: {
    kind: 'conflict',
    say: 'The coordinator assigned {home} as the new home of account {account}, but with a lease epoch that is not newer than the current one.',
    mend: "The node retries the handover. If the error persists, check the coordinator's log.",
  },
  superseded: {
    kind: 'conflict',
    say: 'The lease of account {account} with epoch {epoch} is not newer than the lease that this node already knows.',
    mend: 'Nothing was changed. If the coordinator was restored from a backup, see its log.',
  },
});
