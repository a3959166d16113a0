import { chmod, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { checkEmail, checkUsername, validateNewPassword } from '../../../../node/accounts/account-rules.js';
import { accountOfApiKey, loadSecretCipher, newApiKey, SecretCipher } from '../../../../node/accounts/auth/api-keys.js';
import { SignInThrottle } from '../../../../node/accounts/auth/attempts.js';
import { PasswordHashingService } from '../../../../node/accounts/auth/passwords.js';
import { SessionTokenService, type TrustedSessionTokenIssuers } from '../../../../node/accounts/auth/session.js';
import { StandaloneUserDirectory } from '../../../../node/accounts/local-directory.js';
import { StandaloneLeases } from '../../../../node/accounts/local-leases.js';
import type { AccountLogWriteLeaseSource } from '../../../../protocol/log/account-log.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { type KeyValueStore, openStore } from '../../../../protocol/runtime/store/store.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { checkLease, issueLease } from '../../../../protocol/trust/lease.js';
import { ManualClock } from '../../../support/manual-clock.js';

const ACCOUNT = '0123456789abcdef';
const random = systemRandom;

let folder: string;
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'galaxy-accounts-'));
});
afterEach(() => rm(folder, { recursive: true, force: true }));

describe('the rules for e-mail addresses, names and passwords', () => {
  it('accept what Galaxy accepts and return the trimmed value', () => {
    expect(checkEmail(' Ada.Lovelace+x@mail.example.org ')).toBe('Ada.Lovelace+x@mail.example.org');
    expect(checkUsername('ada_l-1.2')).toBe('ada_l-1.2');
    expect(validateNewPassword('123456', '123456')).toBe('123456');
  });

  it.each(['', 'a', 'a@b', '@b.c', 'a b@c.de', 'a@b@c.de', `${'a'.repeat(251)}@b.cd`, '"<x>"@b.cd'])(
    'reject the address %s',
    (email) => expect(() => checkEmail(email)).toThrow(/email address/i),
  );

  it.each(['', ' ', 'Ada', 'a b c', 'ada/x', 'ädä', 'a'.repeat(256)])('reject the name %s', (name) =>
    expect(() => checkUsername(name)).toThrow(/Public name/),
  );
});

describe('SecretCipher', () => {
  it('decrypts a secret only for the same owner, and only if it is unaltered', async () => {
    const cipher = new SecretCipher(random.bytes(32), { random });
    await fc.assert(
      fc.property(fc.string({ unit: 'grapheme', maxLength: 100 }), fc.nat(), (text, at) => {
        const sealed = cipher.seal(text, ACCOUNT);
        expect(cipher.open(sealed, ACCOUNT)).toBe(text);
        expect(cipher.open(sealed, 'fedcba9876543210')).toBeUndefined();
        const bytes = Buffer.from(sealed.slice(3), 'base64url');
        const index = at % bytes.length;
        bytes[index] = (bytes[index] as number) ^ 1;
        expect(cipher.open(`v1.${bytes.toString('base64url')}`, ACCOUNT)).toBeUndefined();
      }),
      { numRuns: 50 },
    );
    for (const text of ['', 'v1.', 'v1.AAAA', 'v2.x', 'nonsense']) expect(cipher.open(text, ACCOUNT)).toBeUndefined();
  });

  it('stores its key in a file that only the owner can read, and loads it again', async () => {
    const file = join(folder, 'sealing.key');
    const sealed = (await loadSecretCipher(file, { random })).seal('a key', ACCOUNT);
    expect((await stat(file)).mode % 0o1000).toBe(0o600);
    expect((await loadSecretCipher(file, { random })).open(sealed, ACCOUNT)).toBe('a key');
  });

  it('creates a single key when several processes start concurrently', async () => {
    const file = join(folder, 'sealing.key');
    const opened = await Promise.all([1, 2, 3].map(() => loadSecretCipher(file, { random })));
    const again = await loadSecretCipher(file, { random });
    for (const cipher of opened) expect(again.open(cipher.seal('x', ACCOUNT), ACCOUNT)).toBe('x');
    expect(await readdir(folder)).toEqual(['sealing.key']);
  });

  it('rejects a key file that is malformed or readable by others', async () => {
    const file = join(folder, 'sealing.key');
    await loadSecretCipher(file, { random });
    await chmod(file, 0o644);
    await expect(loadSecretCipher(file, { random })).rejects.toMatchObject({ code: 'accounts/key-file' });
    await rm(file);
    await writeFile(file, 'nonsense', { mode: 0o600 });
    await expect(loadSecretCipher(file, { random })).rejects.toMatchObject({ code: 'accounts/key-file' });
    expect(await readFile(file, 'utf8')).toBe('nonsense');
  });
});

describe('API keys', () => {
  it('contain their account id', () => {
    expect(accountOfApiKey(newApiKey(ACCOUNT, random))).toBe(ACCOUNT);
    for (const text of ['', ACCOUNT, 'z'.repeat(48), 'A'.repeat(48)]) expect(accountOfApiKey(text)).toBeUndefined();
  });
});

describe('passwords', () => {
  const passwords = new PasswordHashingService({ memoryKiB: 8, iterations: 1, parallelism: 1 });

  it('are stored as salted argon2id hashes with their cost parameters', async () => {
    const [one, two] = await Promise.all([passwords.hash('secret'), passwords.hash('secret')]);
    expect(one).toMatch(/^\$argon2id\$v=19\$m=8,t=1,p=1\$/);
    expect(one).not.toBe(two);
    expect(await passwords.verify(one, 'secret')).toBe(true);
    expect(await passwords.verify(one, 'Secret')).toBe(false);
    expect(await passwords.verify('nonsense', 'secret')).toBe(false);
    expect(await passwords.verifyNobody('nobody has this password')).toBe(false);
  });

  it('are hashed through a bounded queue that rejects the excess', async () => {
    const results = await Promise.allSettled(Array.from({ length: 200 }, () => passwords.hash('secret')));
    const rejected = results.filter((result) => result.status === 'rejected');
    expect(rejected).toHaveLength(70);
    for (const { reason } of rejected) expect(reason).toMatchObject({ code: 'accounts/busy' });
    expect(await passwords.verify(await passwords.hash('again'), 'again')).toBe(true);
  });
});

describe('failed sign-ins', () => {
  it('temporarily block one login from an address, and the whole address after many logins', () => {
    const clock = new ManualClock();
    const attempts = new SignInThrottle({ clock });
    for (let n = 0; n < 10; n++) attempts.failed('ada', '10.0.0.1');
    expect(attempts.allowed('ADA', '10.0.0.1')).toBe(false);
    expect(attempts.allowed('ada', '10.0.0.2')).toBe(true);
    expect(attempts.allowed('bob', '10.0.0.1')).toBe(true);
    for (let n = 0; n < 50; n++) attempts.failed(`user${n}`, '10.0.0.1');
    expect(attempts.allowed('bob', '10.0.0.1')).toBe(false);
    clock.advance(5 * 60_000);
    expect(attempts.allowed('ada', '10.0.0.1')).toBe(true);
  });

  it('are cleared by a successful sign-in, and use bounded memory', () => {
    const attempts = new SignInThrottle({ clock: new ManualClock() });
    for (let n = 0; n < 9; n++) attempts.failed('ada', 'a');
    attempts.succeeded('ada', 'a');
    attempts.failed('ada', 'a');
    expect(attempts.allowed('ada', 'a')).toBe(true);
    // Successful sign-ins do not count against an address, and do not clear its failures for other logins.
    for (let n = 0; n < 100; n++) attempts.succeeded('bob', 'b');
    expect(attempts.allowed('eve', 'b')).toBe(true);
    for (let n = 0; n < 60; n++) attempts.failed(`guess${n}`, 'b');
    attempts.succeeded('bob', 'b');
    attempts.failed('bob', 'b');
    expect(attempts.allowed('eve', 'b')).toBe(false);
    for (let n = 0; n < 30_000; n++) attempts.failed(`user${n}`, `10.${n}`);
    expect((attempts as unknown as { failures: Map<string, object> }).failures.size).toBeLessThanOrEqual(10_000);
  });
});

describe('the local directory', () => {
  let store: KeyValueStore;
  let directory: StandaloneUserDirectory;
  const claim = { account: ACCOUNT, email: 'Ada@Example.org', username: 'ada', passwordHash: 'hash' };

  beforeEach(async () => {
    store = await openStore(join(folder, 'store'));
    directory = new StandaloneUserDirectory({ store, peerId: 'me' });
  });
  afterEach(() => store.close());

  it('claims a name idempotently for one account only, and finds it case-insensitively', async () => {
    const first = await directory.claim(claim);
    expect(first).toEqual({ ...claim, home: 'me', epoch: 0 });
    expect(await directory.claim(claim)).toEqual(first);
    expect(await directory.find('ada@example.ORG')).toEqual(first);
    expect(await directory.find('ADA')).toEqual(first);
    const other = { ...claim, account: 'f'.repeat(16) };
    await expect(directory.claim({ ...other, username: 'bob' })).rejects.toMatchObject({
      code: 'directory/email-taken',
    });
    await expect(directory.claim({ ...other, email: 'b@b.cd' })).rejects.toMatchObject({
      code: 'directory/username-taken',
    });
    expect(await directory.byId(other.account)).toBeUndefined();
  });

  it('grants a name to exactly one of many concurrent claims', async () => {
    const claims = Array.from({ length: 20 }, (_, n) => ({ ...claim, account: n.toString(16).padStart(16, '0') }));
    const results = await Promise.allSettled(claims.map((one) => directory.claim(one)));
    expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
  });

  it('releases a name only after its owner has changed it', async () => {
    await directory.claim(claim);
    await directory.update(ACCOUNT, { email: 'new@example.org' });
    expect(await directory.find('ada@example.org')).toBeUndefined();
    await directory.claim({ ...claim, account: 'f'.repeat(16), username: 'bob' });
    await expect(directory.update(ACCOUNT, { username: 'BOB' })).rejects.toMatchObject({
      code: 'directory/username-taken',
    });
    await directory.update(ACCOUNT, { email: 'NEW@example.org' });
    expect((await directory.byId(ACCOUNT))?.email).toBe('NEW@example.org');
  });

  it('does not accept a revoked key again', async () => {
    await directory.claim(claim);
    const key = { account: ACCOUNT, hash: 'h', revoked: false };
    await directory.putKey(key);
    expect(await directory.byKeyHash('h')).toMatchObject({ account: ACCOUNT });
    await directory.putKey({ ...key, revoked: true });
    expect([await directory.byKeyHash('h'), await directory.byKeyHash('g')]).toEqual(['revoked', undefined]);
    await expect(directory.putKey(key)).rejects.toMatchObject({ code: 'directory/key-revoked' });
  });
});

describe('sessions', () => {
  const none: AccountLogWriteLeaseSource = { current: () => undefined };

  async function setUp() {
    const [node, other, coordinator] = await Promise.all([NodeKey.generate(), NodeKey.generate(), NodeKey.generate()]);
    const clock = new ManualClock();
    const at = (
      signer: NodeKey,
      leases: AccountLogWriteLeaseSource,
      trust: Omit<TrustedSessionTokenIssuers, 'admits'> & Partial<TrustedSessionTokenIssuers>,
    ) =>
      new SessionTokenService(
        { clock, random, signer, leases, trust: () => ({ admits: () => true, ...trust }) },
        { sessionHours: 12 },
      );
    return { node, other, coordinator, clock, at };
  }

  it('are valid only from trusted issuers', async () => {
    const { node, other, coordinator, at } = await setUp();
    const sessions = at(node, none, { issuers: [node.peerId, coordinator.peerId], coordinator: coordinator.peerId });
    const session = sessions.issue(ACCOUNT);
    expect(sessions.open(session.token)).toEqual(session.session);
    const trusted = at(coordinator, none, { issuers: [], coordinator: undefined });
    expect(sessions.open(trusted.issue(ACCOUNT).token)?.account).toBe(ACCOUNT);
    const stranger = at(other, none, { issuers: [], coordinator: undefined });
    expect(sessions.open(stranger.issue(ACCOUNT).token)).toBeUndefined();
    for (const text of ['', 'a.b.c', session.token.slice(0, -2)]) expect(sessions.open(text)).toBeUndefined();
  });

  it('from another node are valid if they include its lease for the same account', async () => {
    const { node, other, coordinator, clock, at } = await setUp();
    const sessions = at(node, none, { issuers: [node.peerId], coordinator: coordinator.peerId });
    const leaseFor = (account: string, holder: NodeKey, signer: NodeKey): AccountLogWriteLeaseSource => ({
      current: () => ({
        account,
        epoch: 7,
        token: issueLease(signer, { account, epoch: 7, node: holder.peerId }, clock.now()),
      }),
    });
    const trust = { issuers: [], coordinator: coordinator.peerId };
    const good = at(other, leaseFor(ACCOUNT, other, coordinator), trust).issue(ACCOUNT);
    expect(sessions.open(good.token)?.account).toBe(ACCOUNT);
    const foreignAccount = at(other, leaseFor('f'.repeat(16), other, coordinator), trust).issue(ACCOUNT);
    const foreignHolder = at(other, leaseFor(ACCOUNT, node, coordinator), trust).issue(ACCOUNT);
    const selfSigned = at(other, leaseFor(ACCOUNT, other, other), trust).issue(ACCOUNT);
    for (const { token } of [foreignAccount, foreignHolder, selfSigned]) expect(sessions.open(token)).toBeUndefined();
  });

  it('from a former member are invalid, even with a lease', async () => {
    const { node, other, coordinator, clock, at } = await setUp();
    const members = new Set([other.peerId]);
    const sessions = at(node, none, {
      issuers: [node.peerId, coordinator.peerId],
      coordinator: coordinator.peerId,
      admits: (peer) => members.has(peer),
    });
    const token = issueLease(coordinator, { account: ACCOUNT, epoch: 7, node: other.peerId }, clock.now());
    const leases: AccountLogWriteLeaseSource = { current: () => ({ account: ACCOUNT, epoch: 7, token }) };
    const foreign = at(other, leases, { issuers: [], coordinator: coordinator.peerId }).issue(ACCOUNT);
    expect(sessions.open(foreign.token)?.account).toBe(ACCOUNT);
    members.clear();
    expect(sessions.open(foreign.token)).toBeUndefined();
    expect(sessions.open(sessions.issue(ACCOUNT).token)).toBeDefined();
  });

  it('expire after 12 hours, even if a longer lifetime is configured', async () => {
    const { node, clock, at } = await setUp();
    const sessions = at(node, none, { issuers: [node.peerId], coordinator: undefined });
    const { token, session } = sessions.issue(ACCOUNT);
    clock.advance(12 * 3_600_000 - 1);
    expect(sessions.open(token)).toBeDefined();
    expect(sessions.isDue(session)).toBe(true);
    clock.advance(1);
    expect(sessions.open(token)).toBeUndefined();
    const longLived = new SessionTokenService(
      {
        clock,
        random,
        signer: node,
        leases: none,
        trust: () => ({ issuers: [node.peerId], coordinator: undefined, admits: () => true }),
      },
      { sessionHours: 1000 },
    );
    expect(longLived.lifeMs).toBe(12 * 3_600_000);
  });

  it('retain their id and CSRF token when renewed, and expire later', async () => {
    const { node, clock, at } = await setUp();
    const sessions = at(node, none, { issuers: [node.peerId], coordinator: undefined });
    const { session } = sessions.issue(ACCOUNT);
    clock.advance(5 * 3_600_000);
    const renewed = sessions.issue(ACCOUNT, session).session;
    expect({ id: renewed.id, csrf: renewed.csrf }).toEqual({ id: session.id, csrf: session.csrf });
    expect(renewed.expiresAt - session.expiresAt).toBe(5 * 3_600_000);
  });
});

describe('local leases', () => {
  it('have epoch 0 and are signed by the node itself', async () => {
    const signer = await NodeKey.generate();
    const leases = new StandaloneLeases({ signer, clock: new ManualClock() });
    const lease = leases.current(ACCOUNT);
    expect(checkLease(lease.token, { coordinator: undefined })).toMatchObject({
      account: ACCOUNT,
      epoch: 0,
      node: signer.peerId,
    });
    expect(leases.current(ACCOUNT)).toBe(lease);
  });
});
