/** Many sign-ins at once: right passwords wait their turn, and wrong ones get no further than one after the other would. */
import { expect, it } from 'vitest';
import { LoginVerifier, type LoginVerifierDeps } from '../../../../node/accounts/auth/logins.js';
import { directoryErrors } from '../../../../protocol/calls/directory-errors.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { ManualClock } from '../../../support/manual-clock.js';

function open(work: () => Promise<void> = yieldToEventLoop) {
  const clock = new ManualClock();
  const checks = { running: 0, most: 0 };
  const signIn = async (_login: string, password: string) => {
    checks.most = Math.max(checks.most, ++checks.running);
    await work();
    checks.running--;
    if (password !== 'right') throw directoryErrors(password === 'unlucky' ? 'busy' : 'wrong-password');
    return {};
  };
  const hasher = { hash: () => yieldToEventLoop().then(() => 'hash'), verify: async () => true };
  const deps = { directory: { signIn }, clock, hasher } as unknown as LoginVerifierDeps;
  const logins = new LoginVerifier(deps, { memoryKiB: 8, iterations: 1, parallelism: 1 });
  /** How often each outcome came. */
  const crowd = async (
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
  return { clock, checks, logins, crowd };
}

it('a class from one address signs up and in at once, also under one name', async () => {
  const { clock, checks, logins, crowd } = open();
  await Promise.all(Array.from({ length: 300 }, () => logins.hash('right')));
  expect(await crowd(300, 'right')).toEqual({ in: 300 });
  expect(await crowd(300, 'right', () => 'course')).toEqual({ in: 300 });
  expect(checks.most).toBe(8);
  expect(await crowd(300, 'right', undefined, (n) => `peer ${n}`)).toEqual({ in: 300 });
  expect([checks.most, clock.timersLeft]).toEqual([16, 0]);
});

it('guesses at once are bounded for a name however it is written, and for a /64', async () => {
  expect(await open().crowd(100, 'wrong', (n) => `Ada${' '.repeat(n)}`)).toEqual({
    'accounts/wrong-login': 10,
    'accounts/too-many-attempts': 90,
  });
  expect(await open().crowd(100, 'wrong', undefined, (n) => `2001:db8::${n}`)).toEqual({
    'accounts/wrong-login': 60,
    'accounts/too-many-attempts': 40,
  });
});

it('neither a typing error that was put right nor a busy directory counts against the address', async () => {
  const { crowd } = open();
  expect(await crowd(100, 'unlucky')).toEqual({ 'accounts/busy': 100 });
  for (let round = 0; round < 3; round++) {
    expect(await crowd(50, 'wrong')).toEqual({ 'accounts/wrong-login': 50 });
    expect(await crowd(50, 'right')).toEqual({ in: 50 });
  }
});

it('who has one of two accounts with the same name cannot guess at the other without end', async () => {
  const { crowd } = open();
  let guesses = 0;
  for (let round = 0; round < 20; round++) {
    guesses += (await crowd(9, 'wrong', () => 'ada'))['accounts/wrong-login'] ?? 0;
    await crowd(1, 'right', () => 'ada');
  }
  expect(guesses).toBe(60 + 10);
});

it('the line has an end and a deadline, and one address does not fill it', async () => {
  let goOn = () => {};
  const stuck = new Promise<void>((resolve) => {
    goOn = resolve;
  });
  const { clock, crowd } = open(() => stuck);
  const waiting = crowd(8 + 512, 'right');
  expect(await crowd(1, 'right')).toEqual({ 'accounts/busy': 1 });
  const other = crowd(1, 'right', undefined, () => '192.0.2.2');
  clock.advance(60_000);
  goOn();
  expect([await waiting, await other]).toEqual([{ in: 8, 'accounts/busy': 512 }, { in: 1 }]);
});
