/** Why a user cannot be served while the coordinator is away. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const detourErrors = defineErrors('detour', {
  'no-way': {
    kind: 'unavailable',
    say: "The network's coordinator is away, and your Galaxy cannot be reached from this node: {reason}.",
    mend: 'Try again in a minute, or at another node of the network.',
  },
  broken: {
    kind: 'unavailable',
    say: 'The line to {node} broke while it worked on this request.',
    mend: 'Look whether the change was made before you repeat it.',
  },
  busy: {
    kind: 'too-many',
    say: "The network's coordinator is away, and this node is looking for too many accounts.",
    mend: 'Try again in a few seconds.',
  },
});
