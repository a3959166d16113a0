/** Whether and how this node sends e-mail, by its options. */
import { readFile } from 'node:fs/promises';
import { describeError } from '../../../protocol/runtime/errors.js';
import { type Carrier, mailErrors } from './mail.js';

interface CarrierOptions {
  'mail.server': string | null;
  'mail.from': string | null;
  'mail.user': string | null;
  'mail.password': string | null;
  'mail.passwordFile': string | null;
  'mail.security': 'starttls' | 'tls' | 'none';
}

/** Errors: `mail/options`. */
export async function carrierOf(options: CarrierOptions): Promise<Carrier | undefined> {
  const server = options['mail.server'];
  if (server === null) return undefined;
  const from = options['mail.from'];
  if (from === null) throw mailErrors('options', { reason: 'mail.server is set and mail.from is not' });
  const file = options['mail.passwordFile'];
  const password = file === null ? options['mail.password'] : await secretIn(file);
  const user = options['mail.user'];
  if (user !== null && password === null) {
    throw mailErrors('options', { reason: 'mail.user is set, and neither mail.passwordFile nor mail.password is' });
  }
  // Loaded only where it is used.
  const { Smtp } = await import('./smtp.js');
  return new Smtp({ server, security: options['mail.security'], user, password, from });
}

async function secretIn(file: string): Promise<string> {
  try {
    return (await readFile(file, 'utf8')).trim();
  } catch (error) {
    throw mailErrors('options', { reason: `mail.passwordFile cannot be read: ${describeError(error)}` });
  }
}
