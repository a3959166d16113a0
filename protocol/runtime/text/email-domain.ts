/** Matches e-mail addresses against domains such as `uni.example` and `*.uni.example`. Pure. */
import { domainToASCII } from 'node:url';
import { z } from 'zod';

export const EMAIL_DOMAINS_MAX = 1000;

export const emailDomainSchema = z
  .string()
  .max(255)
  .regex(/^(\*\.)?[\p{L}\p{N}-]+(\.[\p{L}\p{N}-]+)*$/u, 'must be a domain such as uni.example or *.uni.example');

/** Returns an address's domain in ASCII, or '' if it has none that can be trusted. */
export function getEmailDomain(email: string): string {
  // Mail servers may forward `user%other.example@…` and `other.example!user@…` to the other domain.
  const [, typed] = /^[^@%!]+@([\p{L}\p{N}.-]+)$/u.exec(email) ?? [];
  return domainToASCII(typed ?? '');
}

/** The ASCII forms of a list's entries, because the coordinator searches every node's list for each newcomer. */
const convertedLists = new WeakMap<readonly string[], Set<string>>();

/** Whether a domain from `getEmailDomain` is an allowed one, or lies below an allowed one that begins with `*.`. */
export function matchesEmailDomain(domain: string, allowed: readonly string[]): boolean {
  const entries = convertedLists.get(allowed) ?? new Set(allowed.flatMap(convertEntry));
  convertedLists.set(allowed, entries);
  const labels = domain.split('.');
  return entries.has(domain) || labels.some((_, at) => entries.has(['*', ...labels.slice(at + 1)].join('.')));
}

function convertEntry(entry: string): string[] {
  const prefix = entry.startsWith('*.') ? '*.' : '';
  const domain = domainToASCII(entry.slice(prefix.length));
  return domain === '' ? [] : [prefix + domain];
}
