/** The errors of `galaxy-node away`. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const plannedNodeDowntimeErrors = defineErrors('away', {
  draining: {
    kind: 'conflict',
    say: 'Cannot take this node offline temporarily, because a drain is in progress.',
    mend: 'Let the drain finish, cancel it with `galaxy-node drain --cancel`, or stop the node; the drain then resumes at the next start.',
  },
  stopping: {
    kind: 'conflict',
    say: 'Cannot run `galaxy-node {command}`, because the node is already stopping.',
    mend: 'Start the node again, and repeat the command.',
  },
  'bad-arguments': {
    kind: 'bad-request',
    say: 'Invalid arguments for `galaxy-node away`: {reason}.',
    mend: 'See `galaxy-node away --help`.',
  },
});
