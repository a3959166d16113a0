/** Schema of the `openid.providers` option. */
import { z } from 'zod';

/** Whether the issuer uses HTTPS or is on the loopback interface. Otherwise an interceptor could forge identities. */
function isSafeIssuer(text: string): boolean {
  const { protocol, hostname } = new URL(text);
  return protocol === 'https:' || /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
}

export const openIdProvidersSchema = z
  .array(
    z.strictObject({
      id: z.string().regex(/^[a-z0-9][a-z0-9_-]{0,63}$/, 'must be lower-case letters, numbers, "-" and "_"'),
      label: z.string().min(1).max(100).optional(),
      issuer: z
        .url({ protocol: /^https?$/ })
        .max(1024)
        .refine(isSafeIssuer, 'must begin with https://'),
      clientId: z.string().min(1).max(1024),
      /** Path of a file with the client secret. Omit it for a public client that relies on PKCE. */
      secretFile: z.string().min(1).optional(),
      scopes: z.string().max(1024).default('openid email profile'),
      icon: z.url().max(1024).optional(),
    }),
  )
  .max(50)
  .refine((list) => new Set(list.map(({ id }) => id)).size === list.length, 'contains a duplicate id');
export type OpenIdProvider = z.output<typeof openIdProvidersSchema>[number];
