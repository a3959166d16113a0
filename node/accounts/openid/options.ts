/** What the option `openid.providers` takes. */
import { z } from 'zod';

/** Plain HTTP on this machine alone, for trying out: everywhere else somebody between could say who one is. */
function isSafeIssuer(text: string): boolean {
  const { protocol, hostname } = new URL(text);
  return protocol === 'https:' || /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
}

export const openIdProviders = z
  .array(
    z.strictObject({
      id: z.string().regex(/^[a-z0-9][a-z0-9_-]{0,63}$/, 'must be lower-case letters, numbers, "-" and "_"'),
      label: z.string().min(1).max(100).optional(),
      issuer: z
        .url({ protocol: /^https?$/ })
        .max(1024)
        .refine(isSafeIssuer, 'must begin with https://'),
      clientId: z.string().min(1).max(1024),
      /** A file with the client's secret. Left out: a public client, by PKCE alone. */
      secretFile: z.string().min(1).optional(),
      scopes: z.string().max(1024).default('openid email profile'),
      icon: z.url().max(1024).optional(),
    }),
  )
  .max(50)
  .refine((list) => new Set(list.map(({ id }) => id)).size === list.length, 'has an id twice');
export type OpenIdProvider = z.output<typeof openIdProviders>[number];
