/** Errors of users' own file sources. No message contains a secret. */
import { defineErrors } from '../../../../protocol/runtime/errors.js';

export const userSourceErrors = defineErrors('user-sources', {
  unknown: {
    kind: 'not-found',
    say: 'You have no file source with the UUID {uuid}.',
    mend: 'Your sources are listed under Preferences, "Manage Your Repositories".',
  },
  'unknown-template': {
    kind: 'not-found',
    say: 'This server does not offer you version {version} of the template "{id}".',
    mend: 'Choose another template, or ask an administrator.',
  },
  invalid: { kind: 'bad-request', say: 'These settings cannot be used: {reason}.', mend: '' },
  many: {
    kind: 'bad-request',
    say: 'You have reached the limit of {max} file sources, including hidden ones.',
    mend: 'Remove those that you no longer need. Scripts use DELETE /api/file_source_instances/UUID.',
  },
  purged: { kind: 'conflict', say: 'This file source was purged, with its secrets.', mend: 'Add it again.' },
  inactive: { kind: 'conflict', say: 'This file source is deactivated.', mend: 'Activate it, or add it again.' },
  elsewhere: {
    kind: 'conflict',
    say: "Its secrets stay within your institution, and your account is now at another institution's server.",
    mend: 'The source works again when your account is back. To use it anywhere, then turn on "{label}" in its settings, and enter its secrets again.',
  },
  'key-missing': {
    kind: 'conflict',
    say: 'This server has not received the key to its secrets from the server at which you entered them.',
    mend: 'Try again when that server is running. If it is gone for good, add the source again.',
  },
  'consent-needed': {
    kind: 'conflict',
    say: "Your account is now at another institution's server, so what you enter here cannot stay within your institution.",
    mend: 'Turn on "{label}", or wait until your account is back. You can turn it off here only without other changes.',
  },
  impersonated: {
    kind: 'forbidden',
    say: "Only its owner can change the settings of a file source, because they decide where the owner's secrets are sent.",
    mend: '',
  },
  'secrets-reset': {
    kind: 'conflict',
    say: 'Another server, or turning on "{label}", would give your secrets to somebody new, so this change deletes them.',
    mend: 'Send them with the change, or enter them afterwards under "Secrets".',
  },
  'bad-template': { kind: 'bad-request', say: 'The template cannot be used: {reason}.', mend: '' },
  'bad-file': {
    kind: 'bad-request',
    say: 'The file source templates in {file} cannot be read: {reason}.',
    mend: 'Correct the file, or the option uploads.fileSourceTemplates.',
  },
});

export const invalidSettingsError = (reason: string) => userSourceErrors('invalid', { reason });
export const badTemplateError = (reason: string) => userSourceErrors('bad-template', { reason });
