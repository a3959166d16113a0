/** Errors of the clean-up commands. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const cleanupErrors = defineErrors('cleanup', {
  'bad-period': {
    kind: 'bad-request',
    say: '"{text}" is not a period between 5 seconds and 36500 days.',
    mend: 'Give a number of days, such as 30, or a number with one of the units d, h, min and s.',
  },
  'bad-notice': {
    kind: 'bad-request',
    say: 'The notice is the last part of the period of --expire-unused, so it needs that flag and a shorter period.',
    mend: 'For example, use --expire-unused 180 --notice 14.',
  },
  'no-rule': {
    kind: 'bad-request',
    say: 'No clean-up rule was given.',
    mend: 'Add --purge-deleted DAYS, --expire-unused DAYS, or both.',
  },
  'too-short': {
    kind: 'bad-request',
    say: 'A period or notice of less than a day would apply to all users of this institution.',
    mend: 'Add --user to try the rule on one user, or --force if you mean all of them.',
  },
});
