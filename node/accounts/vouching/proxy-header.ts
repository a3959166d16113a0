/** Reads who a reverse proxy says that a request's user is. Pure. */
import { hash, timingSafeEqual } from 'node:crypto';
import { z } from 'zod';
import type { DomainError } from '../../../protocol/runtime/errors.js';
import { vouchingErrors } from './errors.js';

export const PROXY_SOURCE = 'proxy';
export const PROXY_SECRET_CHARS_MIN = 16;
export const PROXY_LAPSE_DAYS = 30;
const DAY_MS = 86_400_000;
/** Galaxy's name for the header with the secret. Its proxies spell it with an underscore or a hyphen. */
const SECRET_HEADER = 'gx-secret';
/** The node itself reads these headers, so they cannot be taken out of a request. */
const RESERVED_HEADER = /^(gx-secret|host|cookie|authorization|origin|x-api-key|x-forwarded-(for|host|proto))$/;

export const proxySignInSchema = z.strictObject({
  secretFile: z.string().min(1),
  header: z
    .string()
    .regex(/^[\w-]{1,100}$/, 'must be the name of a header, such as Remote-User')
    .refine((name) => !RESERVED_HEADER.test(toHeaderKey(name.replace(/^HTTP_/, ''))), 'is used for something else')
    .default('Remote-User'),
  mailDomain: z
    .string()
    .regex(/^[A-Za-z0-9.-]{1,200}$/, 'must be a domain such as uni.example')
    .optional(),
  logoutUrl: z
    .string()
    .max(2048)
    .regex(/^(https?:\/\/|\/)[!-~]*$/, 'must be an HTTP address, or a path that starts with /')
    .optional(),
  lapseDays: z.number().positive().max(3650).nullable().default(PROXY_LAPSE_DAYS),
});
export type ProxySignInOptions = z.output<typeof proxySignInSchema>;

/** `nobody`: the proxy has not authenticated anybody. `unproven`: a user is named without the right secret. */
export type ProxyClaim =
  { is: 'nobody' | 'unproven' } | { is: 'person'; email: string } | { is: 'invalid'; error: DomainError };

/**
 * Returns when the access of a user whom the proxy names now lapses. It is rounded down to a tenth of the period, so that
 * the institution's log gets no entry for each sign-in.
 */
export function getProxyLapseTime(now: number, lapseDays: number | null): number | null {
  if (lapseDays === null) return null;
  const stepMs = Math.ceil((lapseDays * DAY_MS) / 10);
  return (Math.floor(now / stepMs) + 10) * stepMs;
}

export function hashProxySignInSecret(secret: string): Buffer {
  return hash('sha256', secret, 'buffer');
}

/** Returns the lower-case names of the headers that the proxy's claim consists of, among `names`. */
export function selectClaimHeaders(names: readonly string[], { header }: ProxySignInOptions): string[] {
  return names.filter((name) => [SECRET_HEADER, getUserHeaderKey(header)].includes(toHeaderKey(name)));
}

/** `rawHeaders` alternates names and values. Unlike parsed headers, it shows repetitions. */
export function readProxyClaim(
  rawHeaders: readonly string[],
  { header, mailDomain }: ProxySignInOptions,
  secretHash: Buffer,
): ProxyClaim {
  const find = (key: string) =>
    rawHeaders.flatMap((name, at) =>
      at % 2 === 0 && toHeaderKey(name) === key ? { name, value: rawHeaders[at + 1] ?? '' } : [],
    );
  const [user, ...others] = find(getUserHeaderKey(header));
  if (user === undefined) return { is: 'nobody' };
  const [secret, ...moreSecrets] = find(SECRET_HEADER);
  if (!secret || moreSecrets.length > 0 || !timingSafeEqual(hashProxySignInSecret(secret.value), secretHash))
    return { is: 'unproven' };
  const invalid = (reason: string): ProxyClaim => ({ is: 'invalid', error: vouchingErrors('bad-header', { reason }) });
  if (others.length > 0) return invalid('it occurs more than once');
  // A proxy overwrites only the spelling that it knows, so another one comes from the client.
  if (!header.startsWith('HTTP_') && user.name.toLowerCase() !== header.toLowerCase())
    return invalid('its name is spelt differently than in accounts.proxySignIn');
  // Apache writes "(null)" for a variable that is not set.
  if (user.value === '' || user.value.startsWith('(null)')) return { is: 'nobody' };
  // Proxies join repeated headers with commas, and Shibboleth joins an attribute's values with semicolons.
  if (/[,;]/.test(user.value)) return invalid('it has several values');
  // Outside ASCII, different names could have the same lower case.
  if (!/^[!-~]{1,255}$/.test(user.value)) return invalid('it is too long, or has spaces or letters outside ASCII');
  if (user.value.includes('@')) return { is: 'person', email: user.value.toLowerCase() };
  if (mailDomain === undefined) return invalid('it is not an e-mail address, and no mailDomain is set');
  return { is: 'person', email: `${user.value}@${mailDomain}`.toLowerCase() };
}

/** Galaxy's settings give a header as its CGI variable, which does not tell hyphens from underscores. */
function getUserHeaderKey(header: string): string {
  return toHeaderKey(header.replace(/^HTTP_/, ''));
}

function toHeaderKey(name: string): string {
  return name.toLowerCase().replaceAll('_', '-');
}
