/** Errors of interactive tools. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const interactiveToolErrors = defineErrors('interactive', {
  batch: {
    kind: 'bad-request',
    say: "This node's routing rules send {tool} to {system}, but interactive tools can only run on the node's own machine.",
    mend: 'Ask the administrator to give the tool an environment whose runner is local (docs/tools/routing.md).',
  },
  unknown: {
    kind: 'not-found',
    say: 'You have no running interactive tool at this address.',
    mend: 'Open a tool listed under Interactive Tools, or run the tool again.',
  },
  'not-ready': {
    kind: 'unavailable',
    say: 'The interactive tool is not responding: {reason}.',
    mend: "Try again in a moment. If the problem persists, check the output of the tool's job.",
  },
  elsewhere: {
    kind: 'conflict',
    say: 'The interactive tool is running on your former home node, so this node cannot stop it and save its outputs.',
    mend: 'Choose that node as your home again, or delete the job if you do not need its outputs.',
  },
  'owner-only': {
    kind: 'forbidden',
    say: "An interactive tool opens only with its owner's own session or API key.",
    mend: "Sign in as the user who started the tool. An administrator can only stop the tool's job.",
  },
  busy: {
    kind: 'too-many',
    say: 'The interactive tool has reached its limit of {max} open connections.',
    mend: 'Close some of the browser tabs in which the tool is open.',
  },
});
