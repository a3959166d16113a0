/** What leaving for a while refuses. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const awayErrors = defineErrors('away', {
  draining: {
    kind: 'conflict',
    say: 'This node leaves for good: a drain is under way.',
    mend: 'Let it end, call it off with `galaxy-node drain --cancel`, or stop the node: the drain goes on at its next start.',
  },
  'bad-arguments': {
    kind: 'bad-request',
    say: 'Leaving for a while was asked for in a way that is not understood: {reason}.',
    mend: 'See `galaxy-node away --help`.',
  },
});
