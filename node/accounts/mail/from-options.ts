/** Creates the node's mail transport from its options. */
import { readFile } from 'node:fs/promises';
import { describeError } from '../../../protocol/runtime/errors.js';
import { type MailTransport, mailErrors } from './mail.js';

interface MailTransportOptions {
  'mail.server': string | null;
  'mail.from': string | null;
  'mail.user': string | null;
  'mail.password': string | null;
  'mail.passwordFile': string | null;
  'mail.security': 'starttls' | 'tls' | 'none';
}

/**
 * Creates the SMTP transport, or returns undefined if no mail server is configured.
 * @throws `mail/options`
 */
export async function createMailTransport(options: MailTransportOptions): Promise<MailTransport | undefined> {
  const server = options['mail.server'];
  if (server === null) return undefined;
  const from = options['mail.from'];
  if (from === null) throw mailErrors('options', { reason: 'mail.server is set but mail.from is missing' });
  const file = options['mail.passwordFile'];
  const password = file === null ? options['mail.password'] : await readPasswordFile(file);
  const user = options['mail.user'];
  if (user !== null && password === null) {
    throw mailErrors('options', {
      reason: 'mail.user is set, but both mail.passwordFile and mail.password are missing',
    });
  }
  // Import lazily, so that nodes without a mail server do not load nodemailer.
  const { Smtp } = await import('./smtp.js');
  return new Smtp({ server, security: options['mail.security'], user, password, from });
}

async function readPasswordFile(file: string): Promise<string> {
  try {
    return (await readFile(file, 'utf8')).trim();
  } catch (error) {
    throw mailErrors('options', { reason: `mail.passwordFile cannot be read: ${describeError(error)}` });
  }
}
