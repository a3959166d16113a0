import { describe, expect, it, vi } from 'vitest';
import { ProxySignIn } from '../../../../../node/accounts/vouching/proxy-sign-in.js';
import { createPasswordSignInRule } from '../../../../../node/import/accounts/password-sign-in.js';
import { formatUserMapping, readUserMapping } from '../../../../../node/import/accounts/user-mapping.js';
import { parseXml } from '../../../../../node/toolbox/wrapper/wrapper-xml.js';
import { openAccountHarness } from '../../../../fixtures/node/import/account-harness.js';

/** Hashes of "first password" and "second password": by Galaxy's `hash_password` with 10 iterations, and unsalted. */
const PBKDF2 = [
  'PBKDF2$sha256$10$EVZ3Im6tl8bmd3f5$HuhoOykR1mjrNKbQR9jVG8HCsTgAVuUQ',
  'PBKDF2$sha256$10$sVPeBdiWHE7DGDUd$nf+34uABDPVyzaHMXquq+XGgU6IAji6A',
];
const SHA1 = ['2da82dff206bf306f25bd1eb4d9061e52da08009', 'c12e125c96c558ec9656bb7b30539c5868c20f15'];
const [KEY_A, KEY_B, KEY_C] = ['a', 'b', 'c'].map((digit) => digit.repeat(32)) as [string, string, string];
const ISSUER = 'https://login.example.org';
const WRONG = 'accounts/wrong-login';

const idToken = (iss: string, sub: string) =>
  `e30.${Buffer.from(JSON.stringify({ iss, sub })).toString('base64url')}.x`;

describe('passwords', () => {
  it('work, are hashed again only when they change, and become plain argon2 after the finish', async () => {
    const { galaxy, api, accounts, deps, run, signIn, accountOf, finish } = await openAccountHarness();
    await galaxy.addUser('ada', { password: PBKDF2[0] });
    await galaxy.addUser('bo', { password: SHA1[0] });
    const [ada, bo] = [accountOf(1), accountOf(2)];
    await run();
    expect([await signIn('ada', 'first password'), await signIn('bo@example.org', 'first password')]).toEqual([
      ada,
      bo,
    ]);
    expect(await signIn('bo', SHA1[0] as string)).toBe(WRONG);
    for (const ns of ['import.users', 'directory.account'])
      for await (const [, value] of api.core.store.iterate(ns))
        expect(Buffer.from(value).toString()).not.toMatch(/HuhoOykR|2da82dff/);

    const hashing = vi.spyOn(deps.passwords, 'hash');
    await galaxy.update('galaxy_user', {}, { update_time: Date.UTC(2025, 0) });
    expect((await run()).appended).toEqual([]);
    expect(hashing).not.toHaveBeenCalled();

    const { token } = await accounts.openSession(ada);
    await galaxy.update('galaxy_user', 1, { password: PBKDF2[1] });
    await galaxy.update('galaxy_user', 2, { password: SHA1[1], last_password_change: Date.UTC(2025, 1) });
    await run();
    expect([await signIn('ada', 'first password'), await signIn('bo', 'first password')]).toEqual([WRONG, WRONG]);
    expect([await signIn('ada', 'second password'), await signIn('bo', 'second password')]).toEqual([ada, bo]);
    expect(await accounts.sessionOf(token)).toBeUndefined();

    expect((await accounts.record(bo)).passwordHash).toMatch(/^\$galaxy\$sha1\$argon2id\$/);
    await finish(bo);
    expect(await signIn('bo', 'second password')).toBe(bo);
    expect((await accounts.record(bo)).passwordHash).toMatch(/^\$argon2id\$/);
    expect(await signIn('bo', 'second password')).toBe(bo);
  });

  it('are left out where the old server ignored them, and nobody becomes an administrator', async () => {
    const settings = { admin_users: 'x@example.org, ada@example.org\n', user_activation_on: true };
    const { galaxy, accounts, run, signIn, accountOf } = await openAccountHarness({ settings });
    const ldap = `<authenticator><type>ldap</type><filter>'{email}'.endswith('@ldap.org')</filter></authenticator>`;
    galaxy.writeFile('config/auth_conf.xml', `<auth>${ldap}<authenticator><type>localdb</type></authenticator></auth>`);
    await galaxy.addUser('ada');
    await galaxy.addUser('proxied', { external: true });
    await galaxy.addUser('listed', { email: 'listed@ldap.org' });
    await galaxy.addUser('damaged', { password: 'x' });
    await galaxy.addUser('new', { active: false });
    const { rowsOf } = await run();
    const results = await Promise.all(['ada', 'proxied', 'listed'].map((name) => signIn(name, 'password')));
    expect(results).toEqual([accountOf(1), WRONG, WRONG]);
    const rules = ['user-administrator', 'password-external', 'password-unreadable', 'user-inactive'];
    expect(rules.map(rowsOf)).toEqual([[1], [2, 3], [4], [5]]);
    expect(accounts.isAdmin(accountOf(1))).toBe(false);
    expect(accounts.admission.pendingStep(await accounts.record(accountOf(5)))).toBe('verify-email');
    await galaxy.update('galaxy_user', 5, { active: true });
    await run();
    expect(accounts.admission.pendingStep(await accounts.record(accountOf(5)))).toBeUndefined();
  });

  it.each([
    ['<type>PAM</type>', false],
    ['<type>ldap</type>', false],
    ['<type>ldap</type><options><continue-on-failure>True</continue-on-failure></options>', true],
    [`<type>ldap</type><filter>not '{email}'.endswith('.org')</filter>`, true],
    [`<type>ldap</type><filter>len('{username}') == 3</filter>`, false],
  ])('behind the authenticator %s are accepted: %s', async (first, expected) => {
    const xml = `<auth><authenticator>${first}</authenticator><authenticator><type>localdb</type></authenticator></auth>`;
    const rule = await createPasswordSignInRule(parseXml(xml, 'auth_conf.xml'));
    expect(rule({ email: 'ada@example.org', username: 'ada' }).isLocal).toBe(expected);
  });
});

it("lets the proxy's user into the imported account, instead of creating another", async () => {
  const { galaxy, accounts, run, accountOf } = await openAccountHarness({ settings: { use_remote_user: true } });
  await galaxy.addUser('ada', { external: true });
  await run();
  expect(accounts.vouched.get(accountOf(1) ?? '')?.lapsesAt).toEqual(expect.any(Number));
  const proxy = new ProxySignIn(
    { vouched: accounts.vouched, secret: 'x', clock: { now: () => 0 } },
    { secretFile: '/x', header: 'Remote-User', lapseDays: null },
  );
  expect(await proxy.signIn('ada@example.org')).toMatchObject({ account: accountOf(1) });
});

it('does not trust an address that the old server never confirmed, on a node that confirms them', async () => {
  const { galaxy, accounts, run, ownerOfKey, accountOf, finish } = await openAccountHarness();
  for (const name of ['ada', 'bo']) await galaxy.addUser(name);
  await galaxy.insert('api_keys', { user_id: 1, key: KEY_A });
  await run();
  const [ada, bo] = [accountOf(1), accountOf(2)];
  const rules = { ...accounts.admission.rules, 'accounts.verifyEmail': true, 'mail.server': 'smtp://127.0.0.1' };
  Object.assign(accounts.admission, { rules });
  expect(accounts.admission.pendingStep(await accounts.record(ada))).toBeUndefined();
  await accounts.admission.setVerified(bo);
  await galaxy.update('galaxy_user', 2, { email: 'head@example.org' });
  await run();
  for (const account of [ada, bo])
    await expect(accounts.grantAdmin(account)).rejects.toMatchObject({ code: 'accounts/unverified-admin' });
  await accounts.admission.setVerified(bo);
  await accounts.grantAdmin(bo);
  await finish(ada);
  expect(await ownerOfKey(KEY_A)).toBe(ada);
  await accounts.changePassword(ada, { password: 'a new password' });
  expect(await ownerOfKey(KEY_A)).toBeUndefined();
});

describe('credentials', () => {
  it('include only the newest undeleted key, and follow its replacement', async () => {
    const { galaxy, accounts, run, get, ownerOfKey, accountOf } = await openAccountHarness();
    for (const name of ['ada', 'bo', 'cy']) await galaxy.addUser(name);
    await galaxy.insert('api_keys', { user_id: 1, key: KEY_B, create_time: 2000 });
    await galaxy.insert('api_keys', { user_id: 1, key: KEY_A, create_time: 1000 });
    await galaxy.insert('api_keys', { user_id: 1, key: KEY_C, deleted: true });
    await galaxy.insert('api_keys', { user_id: 2, key: 'fakekey' });
    expect((await run()).rowsOf('key-unusable')).toEqual([4]);
    expect(await Promise.all([KEY_A, KEY_B, KEY_C].map(ownerOfKey))).toEqual([undefined, accountOf(1), undefined]);
    expect((await get('/api/users/current', KEY_B)).body).toMatchObject({ email: 'ada@example.org' });
    expect((await accounts.keys.newest(accountOf(1)))?.key).toBe(KEY_B);

    await galaxy.update('api_keys', 1, { deleted: true });
    await galaxy.insert('api_keys', { user_id: 3, key: KEY_B });
    await run();
    expect(await Promise.all([KEY_A, KEY_B].map(ownerOfKey))).toEqual([accountOf(1), undefined]);
    await galaxy.update('api_keys', { user_id: 3 }, { key: KEY_A });
    expect((await run()).rowsOf('key-taken')).toEqual([3]);
    expect(await ownerOfKey(KEY_A)).toBe(accountOf(1));
  });

  it('include the identities that an ID token proves, never the uid', async () => {
    const { galaxy, accounts, run, accountOf } = await openAccountHarness();
    for (const name of ['ada', 'bo']) await galaxy.addUser(name);
    const google = { provider: 'google-openidconnect', uid: 'ada@example.org' };
    const extra = { id_token: idToken('accounts.google.com', '1234') };
    await galaxy.insert('oidc_user_authnz_tokens', { user_id: 1, ...google, extra_data: extra });
    await galaxy.insert('oidc_user_authnz_tokens', { user_id: 2, provider: 'oidc', uid: 'no-token', extra_data: {} });
    const keycloak = { provider: 'keycloak', external_user_id: 's1', id_token: idToken(ISSUER, 's1') };
    await galaxy.insert('custos_authnz_token', { user_id: 1, ...keycloak });
    const ownerOf = (issuer: string, subject: string) => accounts.identities.accountOf({ issuer, subject });
    const { rowsOf, findings } = await run();
    expect(await ownerOf('https://accounts.google.com', '1234')).toBe(accountOf(1));
    expect(await ownerOf('https://accounts.google.com', 'ada@example.org')).toBeUndefined();
    expect(await accounts.identities.opens(accountOf(1), { issuer: ISSUER, subject: 's1' })).toBe(true);
    expect(rowsOf('identity-unproven')).toEqual([2]);
    expect(findings.filter(({ rule }) => rule === 'identity-provider')).toMatchObject([
      { detail: 'https://accounts.google.com' },
    ]);

    await galaxy.insert('custos_authnz_token', { user_id: 2, ...keycloak });
    await galaxy.remove('oidc_user_authnz_tokens', 1);
    expect((await run()).rowsOf('identity-taken')).toEqual([2]);
    expect([await ownerOf('https://accounts.google.com', '1234'), await ownerOf(ISSUER, 's1')]).toEqual([
      undefined,
      accountOf(1),
    ]);

    await galaxy.remove('custos_authnz_token', { user_id: 2 });
    await accounts.identities.unlink(accountOf(1));
    await galaxy.insert('api_keys', { user_id: 1, key: KEY_A });
    expect([(await run()).rowsOf('identity-unlinked'), await ownerOf(ISSUER, 's1')]).toEqual([[1], undefined]);
  });
});

describe('conflicts', () => {
  it('are listed, decided in the mapping file, remembered, and final', async () => {
    const { galaxy, api, accounts, plan, run, accountOf } = await openAccountHarness();
    const existing = await api.user('taken');
    await galaxy.addUser('Ada', { email: 'Ada@example.org' });
    await galaxy.addUser('ada2', { email: 'ada@example.org' });
    await galaxy.addUser('taken', { email: 'other@example.org' });
    await galaxy.addUser('', { email: 'Jo.B@example.org', username: null });
    await galaxy.addUser('two words\n  9: {skip: true}', { email: 'admin@localhost' });
    await galaxy.addUser('gone', { deleted: true, purged: true });
    const first = await plan();
    expect(first.conflicts.map(({ row, reasons }) => [row, reasons])).toEqual([
      [2, { email: 'is also that of user 1' }],
      [3, { username: `belongs to the account ${existing.account}` }],
      [4, { username: 'is missing' }],
      [5, { email: 'is not valid here', username: 'is not valid here' }],
    ]);
    expect(await accounts.byLogin('ada')).toBeUndefined();
    const template = formatUserMapping(first);
    expect([...readUserMapping(template)]).toEqual([
      [3, { username: 'taken-3' }],
      [4, { username: 'jo.b-4' }],
    ]);

    const mapping = template
      .replace('  2:\n', '  2:\n    email: ada@lab.org\n')
      .replace('  5:\n', '  5:\n    skip: true\n');
    await run(mapping);
    const later = await run();
    expect([later.plan.conflicts, later.appended, later.rowsOf('user-skipped')]).toEqual([[], [], [5]]);
    expect([...later.plan.users.keys()]).toEqual([1, 2, 3, 4]);
    expect(await accounts.named('Ada')).toBe(accountOf(1));
    expect((await accounts.byLogin('ada@lab.org'))?.account).toBe(accountOf(2));
    expect((await run(mapping)).appended).toEqual([]);
    for (const change of ['2: {email: a@b.org}', '1: {skip: true}', '3: {merge: taken}'])
      await expect(plan(`users: {${change}}`)).rejects.toThrow(/already imported/);
    await expect(plan('users: {77: {skip: true}}')).rejects.toThrow(/user 77: the old server has no such user/);
    expect((await run('users: {5: {email: a@b.org, username: five}}')).plan.accountOf(5)).toBe(accountOf(5));
  });

  it.each([false, true])(
    'between addresses that differ in case get a suggestion that works (later run: %s)',
    async (isLater) => {
      const { galaxy, plan, run, signIn, accountOf } = await openAccountHarness();
      await galaxy.addUser('ada');
      if (isLater) await run();
      await galaxy.addUser('ada2', { email: 'Ada@example.org' });
      const template = formatUserMapping(await plan());
      expect(template).not.toContain('# merge:');
      await expect(plan('users: {2: {merge: Ada@example.org}}')).rejects.toThrow(/stay two accounts/);
      await run(template.replace('# email:', 'email:'));
      const logins = ['Ada@example.org', 'ada2', 'Ada+2@example.org'];
      expect(await Promise.all(logins.map((login) => signIn(login, 'password')))).toEqual([1, 2, 2].map(accountOf));
    },
  );

  it('end in a merge only if that is safe, and the existing account keeps its own credentials', async () => {
    const { galaxy, api, accounts, plan, run, signIn, ownerOfKey, get, encodeId } = await openAccountHarness();
    const existing = await api.user('ada');
    const before = await accounts.record(existing.account);
    await galaxy.addUser('lovelace', { email: before.email });
    await galaxy.addUser('bo', { deleted: true });
    await galaxy.addUser('cy');
    await galaxy.insert('api_keys', { user_id: 1, key: KEY_A });
    const merge = 'users: {1: {merge: ada, verified: true}}';
    expect(formatUserMapping(await plan())).toContain('Anybody could have typed this address');
    await expect(plan('users: {1: {merge: ada}}')).rejects.toThrow(/did not confirm addresses/);
    await expect(plan(merge, { isInNetwork: true })).rejects.toThrow(/local-only/);
    await expect(plan(merge, { isOwnUser: () => false })).rejects.toThrow(/another institution/);
    await expect(plan('users: {2: {merge: ada}}')).rejects.toThrow(/deleted/);
    await expect(plan('users: {1: {merge: nobody}}')).rejects.toThrow(/no such account/);
    await expect(plan('users: {1: {merge: ada, verified: true}, 3: {merge: ada}}')).rejects.toThrow(
      /user 3: .* already has a user/,
    );

    await run(merge);
    expect((await run()).plan.accountOf(1)).toBe(existing.account);
    const { email, username, passwordHash } = before;
    expect(await accounts.record(existing.account)).toMatchObject({ email, username, passwordHash });
    expect(await signIn(email, 'password')).toBe(WRONG);
    expect((await get(`/api/users/${encodeId(1)}`, KEY_A)).body).toMatchObject({ username: 'ada' });

    await galaxy.update('galaxy_user', 1, { deleted: true });
    await run();
    expect([await ownerOfKey(KEY_A), await ownerOfKey(existing.key)]).toEqual([undefined, existing.account]);
  });

  it("give an administrator's account no old key", async () => {
    const { galaxy, api, accounts, run, ownerOfKey } = await openAccountHarness();
    const existing = await api.user('ada');
    await accounts.grantAdmin(existing.account);
    await galaxy.addUser('lovelace');
    await galaxy.insert('api_keys', { user_id: 1, key: KEY_A });
    const { rowsOf } = await run('users: {1: {merge: ada, verified: true}}');
    expect([rowsOf('user-merged-administrator'), await ownerOfKey(KEY_A)]).toEqual([[1], undefined]);
  });

  it.each([
    ['', 'must contain only `users`'],
    ['users: [1]', 'must contain only `users`'],
    ['users: {1: {skip: true}', 'line 1'],
    ['users: {ada: {skip: true}}', 'user ada: this is not the number'],
    ['users: {1: {skip: true}, 1: {skip: true}}', 'two entries'],
    ['users: {1: {skipp: true}}', 'may only have'],
    ['users: {1: skip}', 'may only have'],
    ['users: {1: {skip: yes}}', '`skip` is "yes", but must be true or false'],
    ['users: {1: {username: 01957}}', '`username` is "01957", but must be an address or name in quotes'],
    ['users: {1: {email: }}', '`email` is empty'],
    ['users: {1: {merge: [a, b]}}', '`merge` is not a single value'],
    ['users: {1: {skip: true, merge: ada}}', 'only one of'],
    ['users: {1: {email: ""}}', 'email address is not correct'],
  ])('are not decided by the file "%s"', (text, message) => {
    expect(() => readUserMapping(text)).toThrow(message);
  });
});

describe('a later run', () => {
  it('follows names and states, but never revives an account', async () => {
    const { galaxy, api, accounts, plan, run, signIn, ownerOfKey, accountOf } = await openAccountHarness();
    for (const name of ['ada', 'bo', 'cy', 'di', 'ed']) await galaxy.addUser(name, { deleted: name === 'ed' });
    await galaxy.insert('api_keys', { user_id: 3, key: KEY_A });
    await api.user('taken');
    await run();
    expect(await signIn('ed', 'password')).toBe('accounts/deleted');
    await galaxy.update('galaxy_user', 1, { email: 'new@example.org', username: 'taken' });
    await galaxy.update('galaxy_user', 2, { deleted: true });
    await galaxy.update('galaxy_user', 3, { deleted: true, purged: true, email: '1f3a', username: '1f3b' });
    await galaxy.remove('galaxy_user', 4);
    await galaxy.update('galaxy_user', 5, { deleted: false });
    await galaxy.addUser('ada2', { email: 'ada@example.org' });
    await galaxy.addUser('cy2', { email: 'cy@example.org' });
    const { rowsOf } = await run();
    const heirs = [await signIn('ada@example.org', 'password'), await signIn('cy@example.org', 'password')];
    expect(heirs).toEqual([accountOf(6), accountOf(7)]);
    expect(['user-name-kept', 'user-purged', 'user-removed'].map(rowsOf)).toEqual([[1], [3], [4]]);
    expect(await accounts.byLogin('new@example.org')).toMatchObject({ account: accountOf(1), username: 'ada' });
    const results = await Promise.all(['bo', 'cy', 'di', 'ed'].map((name) => signIn(name, 'password')));
    expect(results).toEqual(['accounts/deleted', WRONG, 'accounts/deleted', accountOf(5)]);
    expect([(await accounts.record(accountOf(3))).purged, await ownerOfKey(KEY_A)]).toEqual([true, undefined]);

    await accounts.setDeleted(accountOf(1), true);
    expect((await run()).appended).toEqual([]);
    const erased = await plan(undefined, { isErased: (account) => account === accountOf(5) });
    expect([erased.accountOf(5), erased.conflicts]).toEqual([undefined, []]);
  });

  it('enables an account again whose row has come back', async () => {
    const { galaxy, run, signIn, accountOf } = await openAccountHarness();
    await galaxy.addUser('ada');
    await run();
    await galaxy.execute('CREATE TABLE kept AS SELECT * FROM galaxy_user; DELETE FROM galaxy_user');
    await run();
    expect(await signIn('ada', 'password')).toBe('accounts/deleted');
    await galaxy.execute('INSERT INTO galaxy_user SELECT * FROM kept');
    await run();
    expect(await signIn('ada', 'password')).toBe(accountOf(1));
  });

  it('completes an account whose claim was interrupted', async () => {
    const { galaxy, deps, run, signIn, accountOf } = await openAccountHarness();
    await galaxy.addUser('Not Valid', { email: 'ada@example.org', password: PBKDF2[0] });
    const append = vi.spyOn(deps.log, 'append').mockRejectedValueOnce(new Error('killed'));
    await expect(run('users: {1: {username: ada}}')).rejects.toThrow('killed');
    await galaxy.update('galaxy_user', 1, { password: PBKDF2[1] });
    expect((await run()).appended).toContain('account.imported');
    expect(append.mock.calls.slice(0, 2).map(([account]) => account)).toEqual([accountOf(1), accountOf(1)]);
    expect(await signIn('ada', 'second password')).toBe(accountOf(1));
  });
});
