/** The errors that reject a drain request or make a drain wait. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const drainErrors = defineErrors('drain', {
  away: {
    kind: 'unavailable',
    say: 'The drain cannot proceed, because the coordinator is unreachable.',
    mend: 'The node keeps serving and replicating. The drain resumes automatically when the coordinator is back.',
  },
  'not-draining': {
    kind: 'conflict',
    say: 'No drain is in progress.',
    mend: 'Start one with `galaxy-node drain`.',
  },
  'receipt-issued': {
    kind: 'conflict',
    say: 'Cannot cancel the drain, because its receipt has already been issued.',
    mend: 'Let the node exit, then start it again to resume serving.',
  },
  'receipt-pending': {
    kind: 'conflict',
    say: 'Cannot cancel the drain, because its receipt has been requested and may already have been issued.',
    mend: 'Wait until the coordinator responds, or stop the node and start it again.',
  },
  leftovers: {
    kind: 'conflict',
    say: 'The drain is blocked by what would become unreachable without this node: {leftovers}.',
    mend: '`galaxy-node drain --dry-run` says how to save it. To give it up, run `galaxy-node drain --accept {names}`.',
  },
  'accounts-stay': {
    kind: 'unavailable',
    say: '{count} account(s) could not be handed over to another node yet. First error: {reason}',
    mend: 'The drain retries automatically.',
  },
  'still-writing': {
    kind: 'conflict',
    say: 'The drain cannot proceed, because the account {account} is still writable on this node.',
    mend: 'The drain makes the account read-only and retries automatically.',
  },
  'bad-arguments': {
    kind: 'bad-request',
    say: 'Invalid arguments for `galaxy-node drain`: {reason}.',
    mend: 'See `galaxy-node drain --help`.',
    isList: true,
  },
  interrupted: {
    kind: 'conflict',
    say: 'The node was stopped before its drain finished. There is no receipt, and some of its data may not be safe elsewhere.',
    mend: 'Keep the data folder. Start the node again to resume the drain.',
  },
  abandoned: {
    kind: 'conflict',
    say: 'The drain was abandoned at its deadline. Not safe elsewhere: {objects} object(s), {bytes} bytes.',
    mend: 'Keep the data folder. Start the node again to resume the drain.',
  },
});
