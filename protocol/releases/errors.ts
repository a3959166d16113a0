/**
 * Errors of the release check and the release gate. A program that does not know a code shows only the first 300
 * characters of its text, so the refusals of older peers are no longer than that.
 */
import { defineErrors } from '../runtime/errors.js';

export const releaseErrors = defineErrors('release', {
  'too-old': {
    kind: 'conflict',
    say: '{name} runs version {version}, but the network needs {needed} or later.',
    mend: 'It keeps its data. Either upgrade every older machine to 0.6.0, or back up, stop all nodes, and upgrade the coordinator, its standby and then the nodes to 0.7.0.',
  },
  'gate-open': {
    kind: 'conflict',
    say: "{name} runs version {version}, but the network's release gate has opened, so it needs {needed} or later.",
    mend: 'It keeps its data, and is admitted as soon as it is upgraded.',
  },
  'gate-shut': {
    kind: 'conflict',
    say: "{name} has stored data that needs version {needed} everywhere, but the network's release gate is shut.",
    mend: 'Ask the network operator to upgrade the machines that `galaxy-coordinator gate` lists, and try again.',
  },
  'not-stored': {
    kind: 'unavailable',
    say: '{name} cannot take part in the network until it has stored the opening of the release gate: {reason}',
    mend: 'Fix the cause on that machine. It then connects by itself.',
  },
  unstated: {
    kind: 'unavailable',
    say: '{name} does not state its version.',
    mend: 'Wait until it has joined the network and started.',
  },
  'needs-gate': {
    kind: 'conflict',
    say: '{feature} is not available until the whole network runs version {needed}.',
    mend: 'Ask the network operator. `galaxy-coordinator gate` lists the machines that must still be upgraded.',
  },
  'still-running': {
    kind: 'conflict',
    say: 'The release gate cannot open while an older version is running on: {names}.',
    mend: 'Upgrade those machines to {needed}, or stop them.',
    isList: true,
  },
});
