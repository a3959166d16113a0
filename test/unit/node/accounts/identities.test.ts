/** Tests how accounts are looked up in the directory by their OpenID Connect identities. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { LinkedIdentities } from '../../../../node/accounts/auth/identities.js';
import { StandaloneUserDirectory } from '../../../../node/accounts/local-directory.js';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import { type KeyValueStore, openStore } from '../../../../protocol/runtime/store/store.js';
import { ManualClock } from '../../../support/manual-clock.js';

const ACCOUNT = '0123456789abcdef';
const NORA = { provider: 'institute', issuer: 'https://id.example.org', subject: 'n-1', email: 'nora@example.org' };

let folder: string;
let store: KeyValueStore;
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'galaxy-identities-'));
  store = await openStore(join(folder, 'store'));
});
afterEach(async () => {
  await store.close();
  await rm(folder, { recursive: true, force: true });
});

it('an identity lookup takes one directory query, plus one for each time the identity was unlinked', async () => {
  const directory = new StandaloneUserDirectory({ store, peerId: 'me' });
  await directory.claim({ account: ACCOUNT, email: 'nora@example.org', username: 'nora', passwordHash: 'hash' });
  let queries = 0;
  const linked = new Map<unknown, object>();
  const view = { get: () => undefined, list: () => linked.values() } as unknown as AccountView;
  const identities = new LinkedIdentities({
    accountLog: {
      view: async () => view,
      append: async (_account, decide) => {
        for (const { type, payload } of decide(view) as DraftLogEntry[]) {
          linked.set(payload.id, { ...linked.get(payload.id), ...payload, revoked: type === 'identity.unlinked' });
        }
        return { entries: [], view };
      },
    },
    directory: {
      putKey: (key) => directory.putKey(key),
      byKeyHash: (hash) => {
        queries += 1;
        return directory.byKeyHash(hash);
      },
    },
    ids: { next: () => `${linked.size}` },
    clock: new ManualClock(),
  });
  const lookUp = async () => {
    queries = 0;
    return [await identities.accountOf(NORA), queries];
  };
  expect(await lookUp()).toEqual([undefined, 1]);
  await identities.link(ACCOUNT, NORA);
  expect(await lookUp()).toEqual([ACCOUNT, 1]);
  await identities.unlink(ACCOUNT);
  expect(await lookUp()).toEqual([undefined, 2]);
  await identities.link(ACCOUNT, NORA);
  expect(await lookUp()).toEqual([ACCOUNT, 2]);
});
