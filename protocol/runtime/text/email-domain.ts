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

/** Whether a domain from `getEmailDomain` is the allowed one or, if that begins with `*.`, lies below it. */
export function matchesEmailDomain(domain: string, allowed: string): boolean {
  const wanted = domainToASCII(allowed.replace(/^\*\./, ''));
  return wanted !== '' && (allowed.startsWith('*.') ? domain.endsWith(`.${wanted}`) : domain === wanted);
}
