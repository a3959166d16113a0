import { beforeEach, describe, expect, it } from 'vitest';
import type { Accounts } from '../../../../node/accounts/accounts.js';
import { createUserCommandHandlers, type UserCreateAndPasswordCommands } from '../../../../node/commands/users.js';

const ada = { email: 'ada@example.org', username: null, password: 'some password' };
let users: Map<string, { account: string; email: string; username: string; password: string }>;
let admins: Set<string>;
let commands: UserCreateAndPasswordCommands;

beforeEach(() => {
  users = new Map();
  admins = new Set();
  commands = createUserCommandHandlers({
    byLogin: async (login) => {
      const user = users.get(login);
      return user && ({ ...user, home: 'here', epoch: 0 } as never);
    },
    signUp: async ({ email, username, password }) => {
      const account = `id-of-${username}`;
      users.set(email, { account, email, username, password });
      return { account } as never;
    },
    isAdmin: (account) => admins.has(account),
    grantAdmin: async (account) => {
      admins.add(account);
    },
    revokeAdmin: async (account) => {
      admins.delete(account);
    },
    changePassword: async () => {},
    // Creating a user uses neither.
    ...({} as Pick<Accounts, 'keys' | 'remote'>),
  });
});

describe('user create', () => {
  it('creates a user with a username derived from the email address', async () => {
    expect(await commands['user-create']({ ...ada, admin: false })).toEqual({
      id: 'id-of-ada',
      username: 'ada',
      created: true,
      wasAdmin: false,
    });
    expect(admins.size).toBe(0);
  });

  it('rejects an existing email address with a hint, and changes nothing', async () => {
    await commands['user-create']({ ...ada, admin: false });
    const again = commands['user-create']({ ...ada, password: 'another password', admin: false });
    await expect(again).rejects.toMatchObject({
      code: 'command/user-exists',
      message: 'The user "ada@example.org" already exists; nothing was changed.',
      mend: expect.stringContaining('`galaxy-node user passwd ada@example.org`'),
    });
    expect(users.get(ada.email)?.password).toBe('some password');
  });

  it('never promotes whoever has registered the address', async () => {
    await commands['user-create']({ ...ada, admin: false });
    await expect(commands['user-create']({ ...ada, admin: true })).rejects.toMatchObject({
      code: 'command/user-exists',
      mend: expect.stringContaining('`galaxy-node user promote ada@example.org`'),
    });
    expect(admins.size).toBe(0);
  });
});

it('promotes and demotes an existing user, and reports the previous rights', async () => {
  await commands['user-create']({ ...ada, admin: false });
  const setAdmin = (admin: boolean, login = ada.email) => commands['user-promote']({ login, admin });
  expect(await setAdmin(true)).toMatchObject({ email: ada.email, wasAdmin: false });
  expect(admins).toEqual(new Set(['id-of-ada']));
  expect(await setAdmin(false)).toMatchObject({ wasAdmin: true });
  expect(admins.size).toBe(0);
  await expect(setAdmin(true, 'nobody')).rejects.toMatchObject({ code: 'command/no-user' });
});
