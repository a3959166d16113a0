/** What can go wrong between a user and her interactive tool. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const interactiveErrors = defineErrors('interactive', {
  batch: {
    kind: 'bad-request',
    say: 'The rules of this node send {tool} to {system}, and an interactive tool runs only on the machine of its node.',
    mend: 'Ask the administrator to give the tool an environment whose runner is local (docs/ROUTING.md).',
  },
  unknown: {
    kind: 'not-found',
    say: 'You have no interactive tool at this address, or it has ended.',
    mend: 'Open one of those under Interactive Tools, or run the tool again.',
  },
  'not-ready': {
    kind: 'unavailable',
    say: 'The interactive tool does not answer: {reason}.',
    mend: 'Try again in a moment; if it stays so, look at the output of its job.',
  },
  elsewhere: {
    kind: 'conflict',
    say: 'The interactive tool runs at the node that was your home when it began, and cannot be stopped from here with its outputs.',
    mend: 'Choose that node as your home again, or delete the job if you do not need what it has made.',
  },
  'owner-only': {
    kind: 'forbidden',
    say: "An interactive tool opens only with its owner's own session or API key.",
    mend: 'Ask its owner; an administrator may stop its job.',
  },
  busy: {
    kind: 'too-many',
    say: 'The interactive tool has {max} open connections, which is as many as are possible.',
    mend: 'Close some of its pages.',
  },
});
