/** Sign-in through a real OpenLDAP server, at a node in this process. */
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { LdapDirectory } from '../../../../node/accounts/ldap/directory.js';
import { LdapService } from '../../../../node/accounts/ldap/ldap.js';
import type { NodeCore } from '../../../../node/app/core.js';
import { createUserAdminHandlers } from '../../../../node/commands/user-admin.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';
import { openAccountHarness } from '../../../fixtures/node/import/account-harness.js';
import { createSetupFixture } from '../../../fixtures/node/import/setup-fixture.js';
import {
  getLdapGroupDn,
  LDAP_PEOPLE,
  LDAP_SERVICE_ACCOUNT,
  type LdapServer,
  LOCAL_AUTHENTICATOR,
  startLdapServer,
  writeAuthConf,
} from '../../../support/ldap-server.js';
import { scratchFolder } from '../../../support/processes.js';
import { programPath } from '../../../support/programs.js';

const PASSWORD = 'directory pässword';
const WRONG = 'accounts/wrong-login';
const ID = expect.stringMatching(/^[0-9a-f]{16}$/);
const GROUPS = { 'auto-create-roles': 'True', 'auto-register-roles': '{memberOf}' };

let scratch: ReturnType<typeof scratchFolder>;
let server: LdapServer;

async function openNode(options: Record<string, string | null> = {}, given?: NodeCore) {
  const core = given ?? (await openTestApi()).core;
  const { accounts } = core;
  const ldap = new LdapService(
    {
      accounts,
      namesOf: (account) => accounts.record(account),
      store: core.store,
      clock: systemClock,
      log: silentLogger,
    },
    { 'accounts.recheckSeconds': 3600 },
  );
  onTestFinished(() => ldap.stop());
  const use = async (...authenticators: string[]) =>
    (await ldap.prepare(writeAuthConf(join(scratch.path, 'auth_conf.xml'), ...authenticators), core.adminFiles))();
  await use(server.authenticator(options), LOCAL_AUTHENTICATOR);
  const attempt = (login: string, password = PASSWORD) => accounts.signIn({ login, password, from: '192.0.2.1' });
  /** Returns the account, or the error's code. */
  const signIn = (login: string, password?: string) =>
    attempt(login, password).then(
      ({ account }) => account,
      (error: { code: string }) => error.code,
    );
  /** Signs in, and returns a function that tells whether that session and a new key still work. */
  const enter = async (login: string) => {
    const { account } = await attempt(login);
    const [{ token }, key] = [await accounts.openSession(account), await accounts.keys.create(account)];
    return async () => [await accounts.sessionOf(token), await accounts.keys.accountOf(key)].map(Boolean);
  };
  return { core, accounts, ldap, use, attempt, signIn, enter, commands: createUserAdminHandlers({ accounts, ldap }) };
}

async function replaceServer(directives: string[], names: string[]): Promise<void> {
  await server.stop();
  server = await startLdapServer(join(scratch.path, 'second'), directives);
  for (const name of names) await server.addUser(name, PASSWORD);
}

describe.skipIf(programPath('ldapsearch') === undefined && process.env.CI !== 'true')('an LDAP directory', () => {
  beforeEach(async () => {
    scratch = scratchFolder();
    server = await startLdapServer(scratch.path);
    await server.addUser('ada', PASSWORD);
  });

  afterEach(async () => {
    await Promise.all([server.stop(), closeTestApis()]);
    scratch.remove();
  });

  it('creates an account once, under verified TLS, and never passes its password on', async () => {
    const { core, accounts, use, attempt, signIn } = await openNode();
    const passedOn = vi.spyOn(core.neighbours.directory, 'signIn');
    const ada = await signIn('ada');
    expect(await accounts.record(ada)).toMatchObject({ email: 'ada@example.org', username: 'ada' });
    expect(await accounts.logins.matchesHeld(ada, PASSWORD)).toBe(false);
    expect(await signIn('ADA@example.org')).toBe(ada);
    for (const password of ['', '\0', 'wrong']) expect(await signIn('ada', password)).toBe(WRONG);
    for (const login of ['a*', '*', 'x)(uid=ada', 'nobody']) expect(await signIn(login)).toBe(WRONG);
    for (const address of [server.ldapsUrl, server.ldapUrl]) {
      await use(server.authenticator({ server: `ldaps://127.0.0.1:1 ${address}` }, 'ldap3'));
      expect(await signIn('ada')).toBe(ada);
      await use(server.authenticator({ server: address, 'ldap-options': null }, 'ldap3'), LOCAL_AUTHENTICATOR);
      await expect(attempt('ada')).rejects.toThrow(/certificate is not trusted/);
    }
    const relayed = accounts.signIn({ login: 'ada', password: PASSWORD, from: '192.0.2.1', isRelayed: true });
    await expect(relayed).rejects.toMatchObject({ code: 'vouching/other-place' });
    expect(passedOn).not.toHaveBeenCalled();
  });

  it('binds without a search, with the name escaped in the DN', async () => {
    await server.addUser('lovelace, zoë', PASSWORD, { mail: 'zoe@example.org' });
    const { accounts, use, signIn } = await openNode();
    const zoe = await signIn('lovelace, zoë');
    expect(await accounts.record(zoe)).toMatchObject({ username: 'lovelace-zo-' });
    const bind = { 'bind-user': `uid={username},${LDAP_PEOPLE}`, 'auto-register-username': '{username}' };
    await use(
      server.authenticator({ ...bind, 'search-fields': null, 'auto-register-email': '{username}@example.org' }),
    );
    expect(await signIn('lovelace, zoë')).toBe(zoe);
    expect([await signIn('ada', ''), await signIn('ada')]).toEqual([WRONG, ID]);
  });

  it('gives the cause when it is down, slow, ambiguous or refuses the node, and revokes nobody', async () => {
    const { accounts, ldap, use, attempt, signIn, enter } = await openNode();
    const access = await enter('ada');
    const local = await accounts.signUp({ email: 'lo@example.org', username: 'lo', password: 'local password' });
    const expectCause = async (cause: RegExp) => {
      await expect(attempt('ada')).rejects.toThrow(cause);
      expect(await ldap.check(true)).toMatchObject({ revoked: [], problems: [expect.stringMatching(cause)] });
    };
    await use(server.authenticator({ 'search-password': 'outdated' }));
    await expectCause(/refuses this node's service account/);
    await use(server.authenticator({ 'search-base': 'ou=gone,dc=example,dc=org' }));
    await expectCause(/NoSuchObject/);
    await server.addUser('other', PASSWORD, { cn: 'ada' });
    await use(server.authenticator({ 'search-filter': '(cn={username})' }));
    expect(await signIn('ada')).toBe('ldap/ambiguous');
    server.freeze(true);
    await use(server.authenticator({ 'ldap-options': 'OPT_NETWORK_TIMEOUT=0.1' }), LOCAL_AUTHENTICATOR);
    await expectCause(/did not answer within 0.1 s/);
    // One attempt waits for the silent server. Others give up their place, and a Galaxy password does not ask it.
    const ended: string[] = [];
    const tryAs = (login: string) => signIn(login).then((code) => ended.push(`${login} ${code}`));
    const { authenticate } = LdapDirectory.prototype;
    const asked = vi.spyOn(LdapDirectory.prototype, 'authenticate');
    onTestFinished(() => asked.mockRestore());
    // The second attempt starts once the first has its place, because their lookups could overtake each other.
    asked.mockImplementationOnce(async function (this: LdapDirectory, ...request) {
      await tryAs('second');
      return authenticate.apply(this, request);
    });
    await tryAs('first');
    expect(ended).toEqual(['second ldap/away', 'first ldap/away']);
    expect(asked).toHaveBeenCalledOnce();
    asked.mockClear();
    expect([await signIn('lo', 'local password'), asked.mock.calls]).toEqual([local.account, []]);
    await use(server.authenticator({ 'search-base': 'dc=other,dc=org' }));
    expect((await ldap.check()).problems).toEqual([expect.stringContaining('1 user cannot be checked')]);
    await server.stop();
    await use(server.authenticator(), LOCAL_AUTHENTICATOR);
    await expectCause(/ECONNREFUSED/);
    expect(await signIn('lo', 'local password')).toBe(local.account);
    for (let n = 0; n < 10; n += 1) await signIn('lo', 'guess');
    expect(await signIn('lo', 'guess')).toBe('accounts/too-many-attempts');
    expect(await access()).toEqual([true, true]);
  });

  it('does not open a local account or that of a former person, until the administrator says so', async () => {
    const { accounts, signIn, commands } = await openNode();
    const { account } = await accounts.signUp({ email: 'ada@example.org', username: 'al', password: 'local password' });
    expect([await signIn('ada'), await signIn('al', 'local password')]).toEqual(['vouching/address-taken', account]);
    await commands['user-vouch']({ login: 'al', off: false });
    expect([await signIn('ada'), await signIn('al', 'local password')]).toEqual([account, WRONG]);
    await expect(accounts.changePassword(account, { password: 'a way round' })).rejects.toThrow(/no Galaxy password/);
    await server.removeUser('ada');
    await server.addUser('ada', PASSWORD);
    expect(await signIn('ada')).toBe('vouching/address-taken');
    await server.changeUser('ada', { mail: 'another.ada@example.org' });
    expect(await accounts.record(await signIn('ada'))).toMatchObject({ email: 'another.ada@example.org' });
    await commands['user-vouch']({ login: 'al', off: true });
    expect(await signIn('al', 'local password')).toBe(WRONG);
    await accounts.changePassword(account, { password: 'her own again' });
    expect(await signIn('al', 'her own again')).toBe(account);
  });

  it("never opens another person's account by a name that the directory has not confirmed", async () => {
    await server.addUser('eve', 'her password');
    const either = { 'search-filter': '(|(uid={username})(mail={email}))', 'allow-register': 'Challenge' };
    const { accounts, use, signIn } = await openNode(either);
    const [ada, eve] = [await signIn('ada'), await signIn('eve', 'her password')];
    await accounts.rename(ada, { username: 'lovelace' });
    await accounts.rename(eve, { username: 'ada' });
    expect([await signIn('ada'), await signIn('eve@example.org', 'her password')]).toEqual([ada, eve]);

    const signUp = (email: string, username: string, password: string) =>
      accounts.passwordRules.chain?.signUp({ email, username, password, from: '192.0.2.2' });
    const byName = { 'bind-user': `uid={username},${LDAP_PEOPLE}` };
    await expect(use(server.authenticator({ ...byName, 'search-filter': '(mail={email})' }))).rejects.toThrow(/{dn}/);
    // The filter excludes Eve, so only the address finds an entry.
    const withoutEve = `(&(!(sn=eve))${either['search-filter']})`;
    await use(server.authenticator({ ...either, ...byName, 'search-filter': withoutEve }));
    await expect(signUp('ada@example.org', 'eve', 'her password')).rejects.toMatchObject({ code: WRONG });

    await server.addUser('mallory', PASSWORD);
    const waiting = await accounts.signUp({ email: 'boss@example.org', username: 'boss', password: 'local password' });
    await accounts.vouched.expect(waiting.account, 'boss@example.org', 'ldap', 'optional');
    await use(server.authenticator({ 'allow-register': 'Challenge', 'auto-register-email': '{email}' }));
    await expect(signUp('boss@example.org', 'mallory', PASSWORD)).rejects.toThrow(/not connected/);

    await accounts.rename(waiting.account, { email: 'retired@example.org' });
    await server.addUser('boss', PASSWORD);
    await use(server.authenticator());
    expect(await accounts.record(await signIn('boss'))).toMatchObject({ username: 'boss-1' });
  });

  it('follows the rules for registration, and limits attempts', async () => {
    const { core, accounts, use, signIn } = await openNode();
    core.options['accounts.emailDomains'] = ['uni.example'];
    expect(await signIn('ada')).toBe('accounts/email-domain');
    core.options['accounts.emailDomains'] = null;
    const form = { email: 'ada@example.org', username: 'ada', from: '192.0.2.2' };
    const signUp = (password: string) => accounts.passwordRules.chain?.signUp({ ...form, password });
    await use(server.authenticator({ 'allow-register': 'False' }), LOCAL_AUTHENTICATOR);
    await expect(signUp(PASSWORD)).rejects.toMatchObject({ code: 'ldap/no-sign-up' });
    await use(server.authenticator({ 'auto-register': 'False', 'allow-register': 'Challenge' }));
    expect(await signIn('ada')).toBe('vouching/no-account');
    await expect(signUp('wrong')).rejects.toMatchObject({ code: WRONG });
    expect((await signUp(PASSWORD))?.account).toBe(await signIn('ada'));
    for (let n = 0; n < 10; n += 1) await signIn('ada', 'guess');
    expect(await signIn('ada')).toBe('accounts/too-many-attempts');
  });

  it('stops new sign-ins while a restriction is misspelt, and revokes nobody', async () => {
    const { accounts, ldap, use, signIn, enter } = await openNode();
    const access = await enter('ada');
    const local = await accounts.signUp({ email: 'lo@example.org', username: 'lo', password: 'local password' });
    for (const key of ['search-memberOf-filter', 'search_memberof_filter', 'serch-filter', 'starttls', 'filter']) {
      await use(server.authenticator({ [key]: 'cn=galaxy' }), LOCAL_AUTHENTICATOR);
      expect([key, await signIn('ada')]).toEqual([key, 'ldap/closed']);
    }
    await use(
      server.authenticator({ 'search-filter': null, search_filter: '(&(uid={username})(sn=other))' }),
      LOCAL_AUTHENTICATOR,
    );
    expect(await signIn('ada')).toBe('ldap/closed');
    expect(await ldap.check()).toMatchObject({ checked: 1, revoked: [] });
    expect([await access(), await signIn('lo', 'local password')]).toEqual([[true, true], local.account]);
    await use(
      server.authenticator(),
      LOCAL_AUTHENTICATOR.replace('<options>', '<options><allow_register>False</allow_register>'),
    );
    const form = { email: 'new@example.org', username: 'new', password: PASSWORD, from: '192.0.2.2' };
    await expect(accounts.passwordRules.chain?.signUp(form)).rejects.toMatchObject({ code: 'ldap/no-sign-up' });
    expect(await signIn('ada')).toEqual(ID);
  });

  it('maps groups to roles, and withdraws only what it granted', async () => {
    const { accounts, ldap, use, signIn } = await openNode(GROUPS);
    const [lab, staff] = [getLdapGroupDn('lab'), getLdapGroupDn('staff')];
    await server.setGroup('lab', ['ada']);
    const ada = await signIn('ada');
    await accounts.roles.create({ name: staff, description: '', type: 'admin', users: [ada] });
    await server.setGroup('staff', ['ada']);
    await ldap.check();
    expect(accounts.roles.namesOf(ada)).toEqual({ roles: [lab, staff], groups: [] });
    for (const group of ['lab', 'staff']) await server.setGroup(group, []);
    await ldap.check();
    expect(accounts.roles.namesOf(ada).roles).toEqual([staff]);
    await use(
      server.authenticator({ ...GROUPS, 'auto-create-groups': 'True', 'auto-assign-roles-to-groups-only': 'True' }),
    );
    await server.setGroup('lab', ['ada']);
    await signIn('ada');
    expect(accounts.roles.namesOf(ada)).toEqual({ roles: [staff, lab], groups: [lab] });
  });

  it('revokes a user who is removed, disabled or out of the group, but not many at once', async () => {
    const names = ['ada', 'bo', 'cy', 'di', 'ed', 'flo'];
    for (const name of names.slice(1))
      await server.addUser(name, PASSWORD, { objectGUID: [Buffer.from(`*(\0ÿ${name}`, 'latin1')] });
    await server.setGroup('galaxy', names);
    const { ldap, signIn, enter, commands } = await openNode({ 'search-memberof-filter': 'cn=galaxy,' });
    const accesses = await Promise.all(names.map(enter));
    const listActive = async () => {
      const states = await Promise.all(accesses.map((access) => access()));
      return names.filter((_, index) => states[index]?.includes(true));
    };
    const bo = await signIn('bo');
    await server.removeUser('ada');
    await server.changeUser('bo', { userAccountControl: '514' });
    await server.setGroup('galaxy', ['bo', 'di', 'ed', 'flo']);
    await server.changeUser('di', { mail: 'married@example.org' });
    expect(await ldap.check()).toMatchObject({ checked: 6, problems: [] });
    expect(await listActive()).toEqual(['di', 'ed', 'flo']);
    expect([await signIn('bo'), await signIn('cy')]).toEqual(['ldap/not-admitted', 'ldap/not-admitted']);
    await server.setGroup('galaxy', []);
    expect((await commands['user-recheck']({ force: false })).spared).toContain('ed@example.org');
    expect(await listActive()).toEqual(['di', 'ed', 'flo']);
    await commands['user-recheck']({ force: true });
    expect(await listActive()).toEqual([]);
    await server.changeUser('bo', { userAccountControl: '512' });
    await server.setGroup('galaxy', ['bo']);
    expect(await signIn('bo')).toBe(bo);
  });

  it('spares only those who vanished together, also after a restart', async () => {
    const students = ['s1', 's2', 's3'];
    for (const name of [...students, 'bo']) await server.addUser(name, PASSWORD);
    await server.setGroup('lab', ['ada']);
    const first = await openNode(GROUPS);
    const [ada = '', bo, ...spared] = await Promise.all(['ada', 'bo', ...students].map((name) => first.signIn(name)));
    for (const name of students) await server.removeUser(name);
    await first.ldap.check();
    await first.ldap.stop();
    await server.removeUser('bo');
    await server.setGroup('lab', []);
    const { accounts, ldap } = await openNode(GROUPS, first.core);
    expect(await ldap.check()).toMatchObject({ revoked: [bo], spared: expect.arrayContaining(spared) });
    expect(accounts.roles.namesOf(ada).roles).toEqual([]);
    expect(ldap.problems).toEqual([expect.stringContaining('3 users disappeared')]);
  });

  it('revokes a user whose entry has expired', async () => {
    const { ldap, enter } = await openNode();
    const unexpired = { shadowExpire: '-1', krbPrincipalExpiration: '29990101000000Z' };
    for (const change of [{ shadowExpire: '18000' }, { krbPrincipalExpiration: '202001010000+0100' }]) {
      await server.changeUser('ada', unexpired);
      const access = await enter('ada');
      await server.changeUser('ada', { ...unexpired, ...change });
      await ldap.check();
      expect(await access()).toEqual([false, false]);
    }
  });

  it("does not give a present user's account to a newcomer with her former address", async () => {
    const { accounts, signIn, commands } = await openNode();
    const ada = await signIn('ada');
    const request = { login: 'ada@example.org', off: false };
    await commands['user-vouch'](request);
    expect(accounts.vouched.get(ada)?.state).toBe('active');
    await server.addUser('newcomer', PASSWORD, { mail: 'ada@example.org' });
    await expect(commands['user-vouch'](request)).rejects.toMatchObject({ code: 'ldap/account-tied' });
    await server.changeUser('ada', { mail: 'married@example.org' });
    await expect(commands['user-vouch'](request)).rejects.toThrow(`uid=ada,${LDAP_PEOPLE}`);
    const stopped = createUserAdminHandlers({ accounts });
    await expect(stopped['user-vouch'](request)).rejects.toMatchObject({ code: 'ldap/tie-unknown' });
    expect([await signIn('newcomer'), await signIn('ada')]).toEqual(['vouching/address-taken', ada]);
    await server.removeUser('ada');
    await commands['user-vouch'](request);
    expect(await signIn('newcomer')).toBe(ada);
  });

  it("lets nobody put a colleague's address or name into her profile", async () => {
    const api = await openTestApi();
    const [ada, local] = [await api.user('ada'), await api.user('local')];
    await server.addUser('dean', PASSWORD, { mail: 'office@example.org' });
    const { accounts, signIn } = await openNode({}, api.core);
    await accounts.vouched.expect(ada.account, 'ada@example.org', 'ldap', 'optional');
    expect(await signIn('ada')).toBe(ada.account);
    const save = async (user: typeof ada, names: object) =>
      (await user.put(`/api/users/${user.account}/information/inputs`, names)).status;
    for (const user of [ada, local]) {
      expect([await save(user, { username: 'dean' }), await save(user, { email: 'Office@example.org' })]).toEqual([
        403, 403,
      ]);
      expect((await user.put(`/api/users/${user.account}`, { username: 'dean' })).status).toBe(403);
    }
    expect([await save(ada, { username: 'lovelace' }), await save(ada, { username: 'ada' })]).toEqual([200, 200]);
  });

  it('keeps the accounts when a search is added, and revokes those outside its filter', async () => {
    await replaceServer(
      [`access to * by dn.exact="${LDAP_SERVICE_ACCOUNT.dn}" read by * auth`],
      ['ada', 'bo', 'cy', 'di'],
    );
    const { accounts, ldap, use, signIn, enter } = await openNode({
      'search-fields': null,
      'bind-user': `uid={username},${LDAP_PEOPLE}`,
      'auto-register-username': '{username}',
      'auto-register-email': '{username}@example.org',
    });
    const [ada, bo, cy] = [await signIn('ada'), await enter('bo'), await enter('cy')];
    await accounts.rename(await signIn('bo'), { username: 'robert' });
    await signIn('di');
    await server.removeUser('di');
    // With Active Directory's form of bind-user, the source has another name than it has with a search.
    await accounts.vouched.confirm(ada, { source: 'ldap {username}@example.org', subject: `uid=ada,${LDAP_PEOPLE}` });
    await use(server.authenticator({ 'search-filter': '(&(uid={username})(!(sn=cy)))' }));
    expect(await signIn('ada')).toBe(ada);
    expect(await ldap.check()).toMatchObject({ problems: [] });
    expect([await bo(), await cy()]).toEqual([
      [true, true],
      [false, false],
    ]);
    await server.addUser('di', PASSWORD);
    await use(server.authenticator());
    expect([await signIn('cy'), await signIn('di')]).toEqual([ID, 'vouching/address-taken']);
  });

  it('works without an index on entryUUID, and does not take a successor for the user', async () => {
    await replaceServer(['index objectClass,uid eq', 'sizelimit size.unchecked=2'], ['ada', 'bo', 'cy', 'di']);
    const { ldap, signIn } = await openNode();
    const ada = await signIn('ada');
    expect(await ldap.check()).toMatchObject({ checked: 1, revoked: [], problems: [] });
    await server.removeUser('ada');
    await server.addUser('ada', PASSWORD);
    expect([(await ldap.check()).revoked, await signIn('ada')]).toEqual([[ada], 'vouching/address-taken']);
  });

  it('signs users in and revokes them while a drain has frozen the roles', async () => {
    const { core, ldap, enter } = await openNode(GROUPS);
    await server.setGroup('lab', ['ada']);
    await enter('ada');
    vi.spyOn(core.gate, 'frozen', 'get').mockReturnValue(true);
    await server.setGroup('staff', ['ada']);
    const access = await enter('ada');
    await server.removeUser('ada');
    expect((await ldap.check()).problems).toHaveLength(1);
    expect(await access()).toEqual([false, false]);
  });

  it('gives imported users their accounts, and revokes the imported key of one who has left', async () => {
    const { galaxy, api, run, accountOf, ownerOfKey } = await openAccountHarness();
    const strict = { 'continue-on-failure': 'False' };
    galaxy.writeFile('config/auth_conf.xml', `<auth>${server.authenticator(strict)}</auth>`);
    for (const name of ['ada', 'gone', 'reused', 'away']) await galaxy.addUser(name);
    await server.addUser('away', PASSWORD, { userAccountControl: '514' });
    await galaxy.insert('api_keys', { user_id: 2, key: 'a'.repeat(32) });
    await server.addUser('reused', PASSWORD, { mail: 'newcomer@example.org' });
    await run();
    const { ldap, signIn } = await openNode(strict, api.core);
    expect([await signIn('ada'), await signIn('reused')]).toEqual([accountOf(1), 'vouching/name-in-doubt']);
    expect(await ownerOfKey('a'.repeat(32))).toBe(accountOf(2));
    expect(await ldap.check()).toMatchObject({ revoked: [2, 4].map(accountOf).sort(), problems: [] });
    expect(await ownerOfKey('a'.repeat(32))).toBeUndefined();
    await server.addUser('gone', PASSWORD);
    await server.changeUser('away', { userAccountControl: '512' });
    expect([await signIn('gone'), await signIn('away')]).toEqual(['vouching/address-taken', accountOf(4)]);
  });

  it('is still used after an import, when the old server is gone', async () => {
    const text = `<auth>${server.authenticator({ 'max-retries': '3' })}</auth>`;
    const { apply, readOptions, removeOldServer } = await createSetupFixture({ 'old/config/auth_conf.xml': text });
    const { findings } = await apply();
    expect(findings).toContainEqual(expect.objectContaining({ detail: expect.stringContaining('max-retries') }));
    removeOldServer();
    const copy = readOptions()['accounts.authConf'] ?? '';
    expect([readFileSync(copy, 'utf8'), statSync(copy).mode & 0o777]).toEqual([text, 0o600]);
  });

  it('gives an erased user a new account', async () => {
    const { core, accounts, signIn } = await openNode();
    const before = await signIn('ada');
    await accounts.administration.erase(before);
    await core.localDirectory.erase(before);
    expect(accounts.vouched.get(before)).toMatchObject({ state: 'released', subject: '', handle: '' });
    expect(await signIn('ada')).toEqual(ID);
    expect(await signIn('ada')).not.toBe(before);
  });
});
