/** Tests the admission rules for sign-ups and e-mail addresses. */
import { expect, it } from 'vitest';
import {
  getSignUpOrSignInRuleError,
  needsEmailVerification,
  OPEN_SIGN_UP_AND_SIGN_IN_RULES,
} from '../../../../node/accounts/admission/policy.js';

const rules = {
  ...OPEN_SIGN_UP_AND_SIGN_IN_RULES,
  'accounts.emailDomains': ['Uni.example', '*.lab.example', 'bücher.example'],
};

it.each([
  ['ada@UNI.example', true],
  ['ada@a.b.lab.example', true],
  ['ada@xn--bcher-kva.example', true],
  ['ada@lab.example', false],
  ['ada@otherlab.example', false],
  ['ada@sub.uni.example', false],
  ['ada@uni.example.org', false],
  ['ada@uni.example/.other.example', false],
  ['uni.example@other.example', false],
  ['ada%other.example@uni.example', false],
  ['ada@un\u0456.example', false],
])('the domain list allows %s: %s', (email, isAllowed) => {
  for (const action of ['sign-up', 'change-email'] as const) {
    expect(getSignUpOrSignInRuleError(rules, { action, email, source: 'user' }, true) === undefined).toBe(isAllowed);
    expect(getSignUpOrSignInRuleError(rules, { action, email, source: 'admin' }, true)).toBeUndefined();
  }
});

it('requires a confirmation link for unverified addresses if mail is configured', () => {
  const sources = ['user', 'provider', 'verifying-provider', 'admin'] as const;
  const verified = (given: typeof OPEN_SIGN_UP_AND_SIGN_IN_RULES) =>
    sources.filter((source) => needsEmailVerification(given, source));
  const mail = { 'mail.server': '127.0.0.1:25' };
  expect(verified(rules)).toEqual([]);
  expect(verified({ ...OPEN_SIGN_UP_AND_SIGN_IN_RULES, ...mail })).toEqual(['user']);
  expect(verified({ ...rules, ...mail })).toEqual(['user', 'provider']);
  expect(verified({ ...rules, ...mail, 'accounts.verifyEmail': false })).toEqual([]);
});
