/** Signs in the users whom the institution's reverse proxy has authenticated (`accounts.proxySignIn`). */
import { readFile, stat } from 'node:fs/promises';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { SignInResult } from '../accounts.js';
import { vouchingErrors } from './errors.js';
import {
  getProxyLapseTime,
  hashProxySignInSecret,
  PROXY_SECRET_CHARS_MIN,
  PROXY_SOURCE,
  type ProxyClaim,
  type ProxySignInOptions,
  readProxyClaim,
} from './proxy-header.js';
import type { VouchedUsers } from './vouched-users.js';

const SECRET_BYTES_MAX = 1024;

export class ProxySignIn {
  private readonly secretHash: Buffer;

  constructor(
    private readonly deps: {
      vouched: Pick<VouchedUsers, 'offer' | 'signIn' | 'isIdentityOf'>;
      secret: string;
      clock: Pick<Clock, 'now'>;
    },
    readonly options: ProxySignInOptions,
  ) {
    this.secretHash = hashProxySignInSecret(deps.secret);
    deps.vouched.offer('proxy', true);
  }

  readClaim(rawHeaders: readonly string[]): ProxyClaim {
    return readProxyClaim(rawHeaders, this.options, this.secretHash);
  }

  /** Whether the account is that of the person whom the proxy knows by this address. */
  isOwner(account: string, email: string): boolean {
    return this.deps.vouched.isIdentityOf(account, { source: PROXY_SOURCE, subject: email });
  }

  /**
   * Signs the person in, and creates the account at the first time.
   * @throws the errors of `VouchedUsers.signIn`
   */
  signIn(email: string): Promise<SignInResult> {
    const username = email.split('@')[0] ?? '';
    const lapsesAt = getProxyLapseTime(this.deps.clock.now(), this.options.lapseDays);
    return this.deps.vouched.signIn({
      source: PROXY_SOURCE,
      subject: email,
      email,
      username,
      mayCreate: true,
      lapsesAt,
    });
  }
}

/**
 * Reads the secret, which opens every account that the proxy vouches for.
 * @throws `vouching/bad-secret`
 */
export async function readProxySignInSecret(file: string): Promise<string> {
  const fail = (reason: string, cause?: unknown) => vouchingErrors('bad-secret', { file, reason }, { cause });
  const unreadable = (cause: NodeJS.ErrnoException) => Promise.reject(fail(`cannot be read (${cause.code})`, cause));
  const info = await stat(file).catch(unreadable);
  if (!info.isFile() || info.size > SECRET_BYTES_MAX) throw fail('is not a small file');
  if ((info.mode & 0o007) !== 0) throw fail('is open to every user of this machine');
  const secret = (await readFile(file, 'utf8').catch(unreadable)).trim();
  if (!isUsableProxySecret(secret))
    throw fail(`does not consist of one line with at least ${PROXY_SECRET_CHARS_MIN} ASCII characters`);
  return secret;
}

export function isUsableProxySecret(secret: string): boolean {
  return secret.length >= PROXY_SECRET_CHARS_MIN && secret.length < SECRET_BYTES_MAX && /^[ -~]+$/.test(secret);
}
