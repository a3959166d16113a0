/**
 * Identifies the account of a gateway request. An API key takes precedence over a cookie. An unverified login name is
 * enough for routing, because the home node checks the password.
 */
import { z } from 'zod';
import type { Clock } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { OpenedTokens } from '../../protocol/trust/opened-tokens.js';
import { entityIdSchema } from '../../protocol/wire/ids.js';
import type { Account, Directory } from '../directory/directory.js';
import type { Sessions } from '../directory/sessions.js';
import { gatewayErrors } from '../errors.js';
import type { Registry } from '../members/registry.js';
import { accountOfKey, apiKeyOf, basicLoginOf, keyHash, type RequestFacts } from './request-kind.js';

export interface Whose {
  account: Account | undefined;
  /** Whether a valid cookie or known API key proves the identity. If false, the caller has only named the account. */
  isShown: boolean;
}

export interface WhoseDeps {
  directory: Pick<Directory, 'byId' | 'byKeyHash' | 'find' | 'isKeyRevoked'>;
  sessions: Pick<Sessions, 'account'>;
}

/**
 * Identifies a request's account from its API key, Basic credentials or network cookie.
 * @throws `gateway/key-revoked`
 */
export async function whose(deps: WhoseDeps, request: RequestFacts, networkCookie: string | undefined): Promise<Whose> {
  const { directory } = deps;
  const key = apiKeyOf(request);
  if (key !== undefined) {
    const owner = await directory.byKeyHash(keyHash(key));
    if (owner !== undefined) return { account: owner, isShown: true };
    // Reject revoked keys at the gateway, because the current or former home may not know of the revocation.
    if (await directory.isKeyRevoked(keyHash(key))) throw gatewayErrors('key-revoked');
    const claimed = accountOfKey(key);
    return { account: claimed === undefined ? undefined : await directory.byId(claimed), isShown: false };
  }
  const login = basicLoginOf(request);
  if (login !== undefined) return { account: await directory.find(login), isShown: false };
  return byCookie(deps, networkCookie);
}

export async function byCookie({ sessions }: Pick<WhoseDeps, 'sessions'>, networkCookie: string | undefined) {
  const account = await sessions.account(networkCookie);
  return { account, isShown: account !== undefined } satisfies Whose;
}

/**
 * Finds the account that a node's session cookie names. A client that signed in at an entrance while the coordinator was away
 * has no other cookie. The session only routes the request, and the home checks it.
 */
export class NodeSessions {
  private readonly tokens = new OpenedTokens('session', z.object({ account: entityIdSchema, expiresAt: z.number() }));

  constructor(
    private readonly deps: Pick<WhoseDeps, 'directory'> & { registry: Pick<Registry, 'get'>; clock: Clock },
  ) {}

  async account(token: string | undefined): Promise<Account | undefined> {
    const { directory, registry, clock } = this.deps;
    if (!token) return undefined;
    try {
      const session = this.tokens.open(
        token,
        ({ payload, signer }) => payload.expiresAt > clock.now() && registry.get(signer) !== undefined,
      );
      return session && directory.byId(session.account);
    } catch (error) {
      if (isDomainError(error)) return undefined;
      throw error;
    }
  }
}
