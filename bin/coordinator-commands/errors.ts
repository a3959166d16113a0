/** What can be wrong with the arguments of the coordinator's commands. */
import { defineErrors } from '../../protocol/runtime/errors.js';

export const commandErrors = defineErrors('coordinator-command', {
  'bad-arguments': { kind: 'bad-request', say: 'The command was called wrongly: {reason}.', mend: 'See --help.' },
  'bad-lifetime': {
    kind: 'bad-request',
    say: '"{text}" is not a length of time between a second and ten years.',
    mend: 'For example 7d, 12h or 30m.',
  },
  unreadable: { kind: 'bad-request', say: '{file} cannot be read: {reason}.', mend: 'Check the path.' },
});
