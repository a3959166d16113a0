/** Tests concurrent sign-ins: correct passwords are queued, and concurrency gives an attacker no extra guesses. */
import { expect, it } from 'vitest';
import { LoginVerifier, type LoginVerifierDeps } from '../../../../node/accounts/auth/logins.js';
import { accountDirectoryErrors } from '../../../../protocol/calls/directory-errors.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { ManualClock } from '../../../support/manual-clock.js';

function open(work: () => Promise<void> = yieldToEventLoop) {
  const clock = new ManualClock();
  const checks = { running: 0, most: 0 };
  const signIn = async (_login: string, password: string) => {
    checks.most = Math.max(checks.most, ++checks.running);
    await work();
    checks.running--;
    if (password !== 'right') throw accountDirectoryErrors(password === 'unlucky' ? 'busy' : 'wrong-password');
    return {};
  };
  const hasher = { hash: () => yieldToEventLoop().then(() => 'hash'), verify: async () => true };
  const deps = { directory: { signIn }, clock, hasher } as unknown as LoginVerifierDeps;
  const logins = new LoginVerifier(deps, { memoryKiB: 8, iterations: 1, parallelism: 1 });
  /** Runs `size` sign-ins concurrently and counts them by outcome. */
  const signInMany = async (
    size: number,
    password: string,
    login = (n: number) => `user${n}`,
    from = (_n: number) => '192.0.2.1',
  ) => {
    const outcomes: Record<string, number> = {};
    const one = async (n: number) => {
      const outcome: string = await logins.check({ login: login(n), password, from: from(n) }).then(
        () => 'in',
        ({ code }) => code,
      );
      outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
    };
    await Promise.all(Array.from({ length: size }, (_, n) => one(n)));
    return outcomes;
  };
  return { clock, checks, logins, signInMany };
}

it('hundreds of users can sign up and sign in concurrently from one address, even with a shared login', async () => {
  const { clock, checks, logins, signInMany } = open();
  await Promise.all(Array.from({ length: 300 }, () => logins.hash('right')));
  expect(await signInMany(300, 'right')).toEqual({ in: 300 });
  expect(await signInMany(300, 'right', () => 'course')).toEqual({ in: 300 });
  expect(checks.most).toBe(8);
  expect(await signInMany(300, 'right', undefined, (n) => `peer ${n}`)).toEqual({ in: 300 });
  expect([checks.most, clock.timersLeft]).toEqual([16, 0]);
});

it('limits concurrent guesses per normalised login and per IPv6 /64', async () => {
  expect(await open().signInMany(100, 'wrong', (n) => `Ada${' '.repeat(n)}`)).toEqual({
    'accounts/wrong-login': 10,
    'accounts/too-many-attempts': 90,
  });
  expect(await open().signInMany(100, 'wrong', undefined, (n) => `2001:db8::${n}`)).toEqual({
    'accounts/wrong-login': 60,
    'accounts/too-many-attempts': 40,
  });
});

it('corrected typing errors and a busy directory do not count against the address', async () => {
  const { signInMany } = open();
  expect(await signInMany(100, 'unlucky')).toEqual({ 'accounts/busy': 100 });
  for (let round = 0; round < 3; round++) {
    expect(await signInMany(50, 'wrong')).toEqual({ 'accounts/wrong-login': 50 });
    expect(await signInMany(50, 'right')).toEqual({ in: 50 });
  }
});

it('the owner of one of two accounts with the same name gets only limited guesses at the other', async () => {
  const { signInMany } = open();
  let guesses = 0;
  for (let round = 0; round < 20; round++) {
    guesses += (await signInMany(9, 'wrong', () => 'ada'))['accounts/wrong-login'] ?? 0;
    await signInMany(1, 'right', () => 'ada');
  }
  expect(guesses).toBe(60 + 10);
});

it('the queue has a size limit and a timeout, and one address cannot fill it', async () => {
  let resume = () => {};
  const stuck = new Promise<void>((resolve) => {
    resume = resolve;
  });
  const { clock, signInMany } = open(() => stuck);
  const waiting = signInMany(8 + 512, 'right');
  expect(await signInMany(1, 'right')).toEqual({ 'accounts/busy': 1 });
  const other = signInMany(1, 'right', undefined, () => '192.0.2.2');
  clock.advance(60_000);
  resume();
  expect([await waiting, await other]).toEqual([{ in: 8, 'accounts/busy': 512 }, { in: 1 }]);
});
