/** An OpenID Connect provider on loopback, for one client. It signs in the user that the test has configured. */
import { createHash, generateKeyPairSync, randomUUID, sign } from 'node:crypto';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';

export interface ProviderUser {
  sub: string;
  email?: string;
  email_verified?: boolean;
  preferred_username?: string;
}

export interface OpenIdProviderServer {
  issuer: string;
  /** The identity returned by the next sign-in. */
  user: ProviderUser;
  /** Claims that override the defaults in subsequent ID tokens. */
  twist: Record<string, unknown>;
  close(): Promise<void>;
}

export const OPENID_TEST_CLIENT = { id: 'galaxy', secret: 'a secret of tests' };

export async function startOpenIdProvider(): Promise<OpenIdProviderServer> {
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const codes = new Map<string, { query: URLSearchParams; user: ProviderUser }>();
  const provider: OpenIdProviderServer = {
    issuer: '',
    user: { sub: 'nobody' },
    twist: {},
    close: () =>
      new Promise((resolve) => {
        server.closeAllConnections();
        server.close(() => resolve());
      }),
  };

  const idToken = ({ query, user }: { query: URLSearchParams; user: ProviderUser }): string => {
    const iat = Math.floor(Date.now() / 1000);
    const nonce = query.get('nonce');
    const claims = {
      iss: provider.issuer,
      aud: OPENID_TEST_CLIENT.id,
      iat,
      exp: iat + 300,
      nonce,
      ...user,
      ...provider.twist,
    };
    const encode = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');
    const signed = `${encode({ alg: 'RS256', kid: 'one' })}.${encode(claims)}`;
    return `${signed}.${sign('sha256', Buffer.from(signed), privateKey).toString('base64url')}`;
  };

  const token = async (request: IncomingMessage) => {
    let body = '';
    for await (const chunk of request) body += chunk;
    const form = new URLSearchParams(body);
    const code = codes.get(form.get('code') ?? '');
    codes.delete(form.get('code') ?? '');
    const challenge = createHash('sha256')
      .update(form.get('code_verifier') ?? '')
      .digest('base64url');
    const isGood =
      code?.query.get('code_challenge') === challenge &&
      code.query.get('redirect_uri') === form.get('redirect_uri') &&
      form.get('client_secret') === OPENID_TEST_CLIENT.secret;
    if (!code || !isGood) return { error: 'invalid_grant' };
    return { access_token: 'unused', token_type: 'bearer', id_token: idToken(code) };
  };

  const handle = async (request: IncomingMessage, response: ServerResponse) => {
    const url = new URL(request.url ?? '/', provider.issuer);
    if (url.pathname === '/authorize') {
      const code = randomUUID();
      codes.set(code, { query: url.searchParams, user: provider.user });
      const back = new URL(url.searchParams.get('redirect_uri') ?? '');
      back.search = String(new URLSearchParams({ code, state: url.searchParams.get('state') ?? '' }));
      return response.writeHead(302, { location: back.href }).end();
    }
    const { issuer } = provider;
    const body =
      url.pathname === '/token'
        ? await token(request)
        : url.pathname === '/jwks'
          ? { keys: [{ ...publicKey.export({ format: 'jwk' }), kid: 'one', alg: 'RS256', use: 'sig' }] }
          : {
              issuer,
              authorization_endpoint: `${issuer}/authorize`,
              token_endpoint: `${issuer}/token`,
              jwks_uri: `${issuer}/jwks`,
              response_types_supported: ['code', 'id_token'],
              subject_types_supported: ['public'],
              id_token_signing_alg_values_supported: ['RS256'],
              code_challenge_methods_supported: ['S256'],
            };
    const status = 'error' in body ? 400 : 200;
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
  };

  const server = createServer((request, response) => void handle(request, response));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  provider.issuer = `http://127.0.0.1:${(server.address() as { port: number }).port}`;
  return provider;
}
