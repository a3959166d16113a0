/** Errors of tool credentials. No message contains a stored value. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const toolCredentialErrors = defineErrors('tool-credentials', {
  unknown: {
    kind: 'not-found',
    say: 'You have no such credentials with the id {id}.',
    mend: 'List your credentials with GET /api/users/current/credentials.',
  },
  'unknown-service': {
    kind: 'not-found',
    say: 'Version {toolVersion} of the tool {tool} does not use the service "{service}" (version {serviceVersion}).',
    mend: "The tool's form lists the services that it uses.",
  },
  invalid: { kind: 'bad-request', say: 'The credentials cannot be saved: {reason}.', mend: 'Correct them and retry.' },
  'name-taken': {
    kind: 'conflict',
    say: 'You already have credentials named "{name}" for this service.',
    mend: 'Choose another name, or edit the existing credentials.',
  },
  many: {
    kind: 'bad-request',
    say: 'You have reached the limit of {max} groups of credentials.',
    mend: 'Delete those that you no longer need.',
  },
  missing: {
    kind: 'bad-request',
    say: '{tool} needs your credentials for {service}, but {reason}.',
    mend: "Enter and select them in the tool's form, then run the tool again.",
  },
});
