import { describe, expect, it } from 'vitest';
import type { UserDirectoryAccount } from '../../../../../node/accounts/directory.js';
import { registerPreJoinAccounts } from '../../../../../node/network/homes/claims.js';
import { accountDirectoryErrors } from '../../../../../protocol/calls/directory-errors.js';
import { type Logger, silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { MemoryStore } from '../../../../support/memory-store.js';

const NONE = new Set<string>();

function createFixture(accounts: string[]) {
  const store = new MemoryStore();
  const claimed: string[] = [];
  const keys: string[] = [];
  const warnings: object[] = [];
  const state = { away: false, keysFail: false, taken: NONE, gone: NONE };
  const logger: Logger = { ...silentLogger, warn: (data) => warnings.push(data) };
  const record = (account: string): UserDirectoryAccount => ({
    account,
    email: `${account}@b.se`,
    username: account,
    passwordHash: 'h',
    home: 'me',
    epoch: 0,
  });
  const view = { list: (kind: string) => [{ hash: kind === 'key' ? 'k1' : 'i1', revoked: false }] };
  const run = (held: ReadonlySet<string> = NONE) =>
    registerPreJoinAccounts(
      {
        store,
        own: {
          accounts: async function* () {
            yield* accounts;
          },
          byId: async (account) => record(account),
        },
        network: {
          claim: async (claim) => {
            if (state.away) throw accountDirectoryErrors('away');
            if (state.taken.has(claim.account)) throw accountDirectoryErrors('email-taken');
            claimed.push(claim.account);
            return record(claim.account);
          },
          putKey: async ({ account, hash }) => {
            if (state.keysFail) throw accountDirectoryErrors('away');
            keys.push(`${account} ${hash}`);
          },
        },
        leases: { movedTo: (account) => (state.gone.has(account) ? { epoch: 9, home: 'b' } : undefined) },
        log: { view: async () => view as never },
        logger,
      },
      held,
    );
  return { run, claimed, keys, warnings, state };
}

describe('accounts created before joining', () => {
  it('claim their names and register their keys and identities once', async () => {
    const { run, claimed, keys } = createFixture(['a', 'b']);
    await run();
    await run(new Set(['a', 'b']));
    expect(claimed).toEqual(['a', 'b']);
    expect(keys).toEqual(['a k1', 'a i1', 'b k1', 'b i1']);
  });

  it('register their keys later if the directory became unreachable after the claim', async () => {
    const { run, claimed, keys, state } = createFixture(['a']);
    state.keysFail = true;
    await run();
    state.keysFail = false;
    await run(new Set(['a']));
    expect(claimed).toEqual(['a']);
    expect(keys).toEqual(['a k1', 'a i1']);
  });

  it('stay local if their name is taken, without blocking other claims', async () => {
    const { run, claimed, warnings, state } = createFixture(['a', 'b']);
    state.taken = new Set(['a']);
    await run();
    expect(claimed).toEqual(['b']);
    expect(warnings).toHaveLength(1);
  });

  it('are not claimed again after moving to another node', async () => {
    const { run, claimed, state } = createFixture(['a']);
    state.gone = new Set(['a']);
    await run();
    expect(claimed).toEqual([]);
  });

  it('wait while the directory is unreachable', async () => {
    const { run, claimed, warnings, state } = createFixture(['a', 'b']);
    state.away = true;
    await run();
    expect([claimed, warnings]).toEqual([[], []]);
    state.away = false;
    await run();
    expect(claimed).toEqual(['a', 'b']);
  });
});
