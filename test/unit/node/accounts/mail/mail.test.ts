/**
 * Tests outgoing e-mail: queued messages stay on disk until a server accepts them, and are sent unencrypted only if so
 * configured.
 */
import { rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createMailTransport } from '../../../../../node/accounts/mail/from-options.js';
import {
  type MailMessage,
  type MailTransport,
  OutgoingMailQueue,
  QUEUED_EMAILS_MAX,
} from '../../../../../node/accounts/mail/mail.js';
import { NODE_OPTIONS, type NodeOptions } from '../../../../../node/options.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { createDeferred } from '../../../../../protocol/runtime/waiting/deferred.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { openSmtpServer, type SmtpServer } from '../../../../support/smtp-server.js';

let server: SmtpServer;
let clock: ManualClock;
let store: MemoryStore;
let mail: OutgoingMailQueue | undefined;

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
const message = (id = 'one'): MailMessage => ({
  ...{ id, to: 'ada@example.org', subject: 'Grüße\r\nBcc: eve@example.org', text: 'your jobs ended' },
  until: clock.now() + 86_400_000,
});
const startMail = async (transport: MailTransport | undefined) => {
  mail = new OutgoingMailQueue({ store, clock, log: silentLogger, carrier: transport });
  await mail.start();
  return mail;
};

it('authenticates with the password from a file, and prevents header injection through the subject', async () => {
  const passwordFile = join(tmpdir(), `galaxy-mail-password-${process.pid}`);
  await writeFile(passwordFile, 'correct horse\n');
  const transport = await createMailTransport(options({ 'mail.user': 'node', 'mail.passwordFile': passwordFile }));
  await rm(passwordFile);
  const sender = await startMail(transport);
  await sender.send(message());
  await server.received(1);
  expect(server.letters[0]?.to).toEqual(['ada@example.org']);
  expect(server.letters[0]?.text).toContain('your jobs ended');
  expect(server.letters[0]?.text).not.toMatch(/^Bcc:/m);
  expect(server.said).toContain(`AUTH PLAIN ${Buffer.from('\0node\0correct horse').toString('base64')}`);
});

it('reuses the Message-ID for a retry, but not for a later message with the same id', async () => {
  const transport = await createMailTransport(options({}));
  const first = message();
  for (const until of [first.until, first.until, first.until + 1]) await transport?.carry({ ...first, until });
  const names = server.letters.map(({ text }) => /^Message-ID: (.+)$/im.exec(text)?.[1]?.trim());
  expect([names[0], new Set(names).size]).toEqual([names[1], 2]);
});

it('sends nothing if STARTTLS is required and the server does not support it', async () => {
  const transport = await createMailTransport(
    options({ 'mail.security': 'starttls', 'mail.user': 'node', 'mail.password': 'x' }),
  );
  await expect(transport?.carry(message())).rejects.toThrow();
  expect(server.said.filter((line) => /^(AUTH|MAIL)/.test(line))).toEqual([]);
});

it('retains a deferred message on disk and sends it after a restart', async () => {
  server.refuse = '451 later';
  const transport = await createMailTransport(options({}));
  let tried: () => void = () => {};
  const first = new Promise<void>((resolve) => {
    tried = resolve;
  });
  const before = await startMail({
    carry: (one) => (transport as MailTransport).carry(one).finally(() => tried()),
  });
  await before.send(message());
  await first;
  await before.stop();
  expect(server.letters).toEqual([]);
  server.refuse = undefined;
  await startMail(transport);
  await server.received(1);
});

it.each([
  ['RCPT', '550 nobody here'],
  ['RCPT', '550 5.1.1 User unknown in relay recipient table'],
  ['DATA', '552 5.3.4 too large'],
])('gives up on a message, with the reason, if %s gets "%s"', async (refuseAt, refuse) => {
  Object.assign(server, { refuseAt, refuse });
  const transport = await createMailTransport(options({}));
  const reasons: unknown[] = [];
  expect(await transport?.carry(message(), (error) => reasons.push(error))).toBe('refused');
  expect(String(reasons)).toContain(refuse);
});

it.each([
  ['MAIL', '550 unknown address'],
  ['RCPT', '530 sign in first'],
  ['RCPT', '554 5.7.1 Relay access denied'],
  ['RCPT', '550 relay not permitted'],
  ['RCPT', '550 5.1.8 unknown domain of the sender'],
  ['DATA', '554 the address is not verified'],
])('retries a message if %s gets the set-up error "%s"', async (refuseAt, refuse) => {
  Object.assign(server, { refuseAt, refuse });
  const transport = await createMailTransport(options({}));
  await expect(transport?.carry(message())).rejects.toThrow(refuse);
});

it('rejects a message if the queue is full or mail is disabled', async () => {
  const sender = await startMail({ carry: () => new Promise(() => {}) });
  for (let n = 0; n < QUEUED_EMAILS_MAX; n += 1) await sender.send(message(`letter ${n}`));
  await expect(sender.send(message('one more'))).rejects.toMatchObject({ code: 'mail/full' });
  await sender.send(message('letter 7'));
  const off = new OutgoingMailQueue({ store, clock, log: silentLogger, carrier: undefined });
  await expect(off.send(message())).rejects.toMatchObject({ code: 'mail/off' });
});

it('rejects inconsistent mail options', async () => {
  await expect(createMailTransport(options({ 'mail.from': null }))).rejects.toThrow('mail.from is missing');
  await expect(createMailTransport(options({ 'mail.user': 'node' }))).rejects.toThrow('mail.passwordFile');
  expect(await createMailTransport(options({ 'mail.server': null }))).toBeUndefined();
});

it('drops unpersisted messages to an erased address', async () => {
  const sender = await startMail({ carry: () => new Promise(() => {}) });
  for (let n = 0; n < QUEUED_EMAILS_MAX; n += 1) await sender.send(message(`${n}`), { persist: false });
  await sender.erase('Ada@example.org');
  await expect(sender.send(message())).resolves.toBeUndefined();
});

it('puts a subject on one line, and shortens a subject or text that is too long instead of rejecting it', async () => {
  const letters: MailMessage[] = [];
  const carried = createDeferred();
  const carry = async (letter: MailMessage) => {
    letters.push(letter);
    carried.end();
    return 'accepted' as const;
  };
  const sender = await startMail({ carry });
  await sender.send({ ...message(), subject: `a\u2028b\r\n${'c'.repeat(600)}`, text: 'line\n'.repeat(20_000) });
  await carried.ended;
  const { subject, text } = letters[0] as MailMessage;
  expect([subject, text.length, text.at(-1)]).toEqual([`a b ${'c'.repeat(495)}…`, 65_536, '…']);
});
