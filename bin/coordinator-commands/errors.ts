/** Errors for invalid arguments to the coordinator's commands. */
import { defineErrors } from '../../protocol/runtime/errors.js';

export const coordinatorCliArgumentErrors = defineErrors('coordinator-command', {
  'bad-arguments': { kind: 'bad-request', say: 'Invalid arguments: {reason}.', mend: 'See --help.' },
  'bad-lifetime': {
    kind: 'bad-request',
    say: '"{text}" is not a duration between one second and ten years.',
    mend: 'Use a value such as 7d, 12h or 30m.',
  },
  unreadable: { kind: 'bad-request', say: '{file} cannot be read: {reason}.', mend: 'Check the path.' },
});
