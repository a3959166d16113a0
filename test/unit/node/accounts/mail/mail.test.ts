/** E-mail of the node: what is promised is on disk until a server has taken it, and nothing goes in the clear unasked. */
import { rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createMailTransport } from '../../../../../node/accounts/mail/from-options.js';
import {
  Mail,
  type MailMessage,
  type MailTransport,
  QUEUED_EMAILS_MAX,
} from '../../../../../node/accounts/mail/mail.js';
import { NODE_OPTIONS, type NodeOptions } from '../../../../../node/options.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { openSmtpServer, type SmtpServer } from '../../../../support/smtp-server.js';

let server: SmtpServer;
let clock: ManualClock;
let store: MemoryStore;
let mail: Mail | undefined;

beforeEach(async () => {
  server = await openSmtpServer();
  clock = new ManualClock();
  store = new MemoryStore();
});
afterEach(async () => {
  await mail?.stop();
  mail = undefined;
  await server.close();
});

const options = (change: Partial<NodeOptions>): NodeOptions => ({
  ...(Object.fromEntries(Object.entries(NODE_OPTIONS).map(([name, spec]) => [name, spec.default])) as NodeOptions),
  'mail.server': server.address,
  'mail.security': 'none',
  'mail.from': 'galaxy@institute.example',
  ...change,
});
const letter = (id = 'one'): MailMessage => ({
  ...{ id, to: 'ada@example.org', subject: 'Grüße\r\nBcc: eve@example.org', text: 'your jobs ended' },
  until: clock.now() + 86_400_000,
});
const begin = async (carrier: MailTransport | undefined) => {
  mail = new Mail({ store, clock, log: silentLogger, carrier });
  await mail.start();
  return mail;
};

it('is given to the server with the password of a file, and its subject stays one line', async () => {
  const passwordFile = join(tmpdir(), `galaxy-mail-password-${process.pid}`);
  await writeFile(passwordFile, 'correct horse\n');
  const carrier = await createMailTransport(options({ 'mail.user': 'node', 'mail.passwordFile': passwordFile }));
  await rm(passwordFile);
  const sender = await begin(carrier);
  await sender.send(letter());
  await server.received(1);
  expect(server.letters[0]?.to).toEqual(['ada@example.org']);
  expect(server.letters[0]?.text).toContain('your jobs ended');
  expect(server.letters[0]?.text).not.toMatch(/^Bcc:/m);
  expect(server.said).toContain(`AUTH PLAIN ${Buffer.from('\0node\0correct horse').toString('base64')}`);
});

it('is named anew when it is about the same again, so that no mailbox takes it for the first', async () => {
  const carrier = await createMailTransport(options({}));
  const first = letter();
  for (const until of [first.until, first.until, first.until + 1]) await carrier?.carry({ ...first, until });
  const names = server.letters.map(({ text }) => /^Message-ID: (.+)$/im.exec(text)?.[1]?.trim());
  expect([names[0], new Set(names).size]).toEqual([names[1], 2]);
});

it('is not sent at all where encryption is wanted and the server has none', async () => {
  const carrier = await createMailTransport(
    options({ 'mail.security': 'starttls', 'mail.user': 'node', 'mail.password': 'x' }),
  );
  await expect(carrier?.carry(letter())).rejects.toThrow();
  expect(server.said.filter((line) => /^(AUTH|MAIL)/.test(line))).toEqual([]);
});

it('waits on disk while the server does not take it, also over a restart', async () => {
  server.refuse = '451 later';
  const carrier = await createMailTransport(options({}));
  let tried: () => void = () => {};
  const first = new Promise<void>((resolve) => {
    tried = resolve;
  });
  const before = await begin({
    carry: (one) => (carrier as MailTransport).carry(one).finally(() => tried()),
  });
  await before.send(letter());
  await first;
  await before.stop();
  expect(server.letters).toEqual([]);
  server.refuse = undefined;
  await begin(carrier);
  await server.received(1);
});

it('is given up when the server refuses it for good', async () => {
  server.refuse = '550 nobody here';
  const carrier = await createMailTransport(options({}));
  expect(await carrier?.carry(letter())).toBe('refused');
});

it('is refused beyond a number that waits, and where none is sent', async () => {
  const sender = await begin({ carry: () => new Promise(() => {}) });
  for (let n = 0; n < QUEUED_EMAILS_MAX; n += 1) await sender.send(letter(`letter ${n}`));
  await expect(sender.send(letter('one more'))).rejects.toMatchObject({ code: 'mail/full' });
  await sender.send(letter('letter 7'));
  const off = new Mail({ store, clock, log: silentLogger, carrier: undefined });
  await expect(off.send(letter())).rejects.toMatchObject({ code: 'mail/off' });
});

it('is not begun with options that cannot work', async () => {
  await expect(createMailTransport(options({ 'mail.from': null }))).rejects.toThrow('mail.from is not');
  await expect(createMailTransport(options({ 'mail.user': 'node' }))).rejects.toThrow('mail.passwordFile');
  expect(await createMailTransport(options({ 'mail.server': null }))).toBeUndefined();
});

it('drops letters to an erased address that wait in memory only', async () => {
  const sender = await begin({ carry: () => new Promise(() => {}) });
  for (let n = 0; n < QUEUED_EMAILS_MAX; n += 1) await sender.send(letter(`${n}`), { persist: false });
  await sender.erase('Ada@example.org');
  await expect(sender.send(letter())).resolves.toBeUndefined();
});
