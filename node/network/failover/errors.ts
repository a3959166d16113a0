/** The errors that users get when fallback routing fails. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const fallbackUserRoutingErrors = defineErrors('detour', {
  'no-way': {
    kind: 'unavailable',
    say: "The network's coordinator is unavailable, and your account cannot be reached from this node: {reason}.",
    mend: 'Try again in a minute, or use another node of the network.',
  },
  broken: {
    kind: 'unavailable',
    say: 'The connection to {node} was lost while it was handling this request.',
    mend: 'Check whether your change was applied before you repeat it.',
  },
  busy: {
    kind: 'too-many',
    say: "The network's coordinator is unavailable, and this node is handling too many account lookups.",
    mend: 'Try again in a few seconds.',
  },
});
