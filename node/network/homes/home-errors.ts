/** What is said of an account that is not served here at the moment, or could not be taken over. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const homeErrors = defineErrors('homes', {
  moved: {
    kind: 'moved',
    say: 'Your account is at home on another node now.',
    mend: "Open the network's address; it leads to your home.",
  },
  arriving: {
    kind: 'unavailable',
    say: 'Your account is just arriving on this node.',
    mend: 'Try again in a few seconds.',
  },
  checking: {
    kind: 'unavailable',
    say: 'This node has just come back, and asks whether your account is still at home here.',
    mend: 'Try again in a few seconds.',
  },
  leaving: {
    kind: 'unavailable',
    say: 'Your account is just moving to another node.',
    mend: 'Try again in a few seconds.',
  },
  'waits-elsewhere': {
    kind: 'unavailable',
    say: 'The item {id} was not found at this node. If you made it at {node}, it waits at {node}, which does not respond.',
    mend: 'Try again when that node is back.',
  },
  incomplete: {
    kind: 'unavailable',
    say: 'A part of the log of account {account} that exists could not be brought here yet.',
    mend: 'It is tried again by itself.',
  },
  'no-holder': {
    kind: 'unavailable',
    say: 'No holder of the log of account {account} can be reached now.',
    mend: 'It is tried again by itself as soon as one can.',
  },
  stays: {
    kind: 'conflict',
    say: 'The coordinator named {home} as the new home of account {account}, under an epoch that is not above the known one.',
    mend: 'It is asked again; if this stays, look at the log of the coordinator.',
  },
  superseded: {
    kind: 'conflict',
    say: 'The lease of account {account} with epoch {epoch} is not above what this node knows.',
    mend: 'Nothing was changed. If the coordinator was restored from a backup, see its log.',
  },
});
