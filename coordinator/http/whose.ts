/**
 * Whose a request at the network's address is. A key says so before a cookie does; a name that is to be checked by its
 * home routes as well.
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
  /** By a cookie or a key that is known here. Else she is only named, by whoever asks. */
  isShown: boolean;
}

export interface WhoseDeps {
  directory: Pick<Directory, 'byId' | 'byKeyHash' | 'find' | 'isKeyRevoked'>;
  sessions: Pick<Sessions, 'account'>;
}

/** Error: `gateway/key-revoked`. */
export async function whose(deps: WhoseDeps, facts: RequestFacts, networkCookie: string | undefined): Promise<Whose> {
  const { directory } = deps;
  const key = apiKeyOf(facts);
  if (key !== undefined) {
    const owner = await directory.byKeyHash(keyHash(key));
    if (owner !== undefined) return { account: owner, isShown: true };
    // Its home may not have heard of it, and its former home may have no entry of it: here it is certain.
    if (await directory.isKeyRevoked(keyHash(key))) throw gatewayErrors('key-revoked');
    const claimed = accountOfKey(key);
    return { account: claimed === undefined ? undefined : await directory.byId(claimed), isShown: false };
  }
  const login = basicLoginOf(facts);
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
