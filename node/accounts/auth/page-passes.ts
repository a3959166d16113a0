/** Issues page passes. The coordinator signs them if it can, because only then do they outlast this node's revocation. */
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { PagePass } from '../../../protocol/trust/page-pass.js';
import type { UserDirectory } from '../directory.js';
import type { SessionTokenClaims, SessionTokenService, TrustedSessionTokenIssuers } from './session.js';

export interface PagePassIssuerDeps {
  sessions: Pick<SessionTokenService, 'signPass' | 'lifeMs'>;
  directory: Pick<UserDirectory, 'signPagePass'>;
  signer: { peerId: string };
  trust: () => Pick<TrustedSessionTokenIssuers, 'admits'>;
}

export class PagePassIssuer {
  constructor(private readonly deps: PagePassIssuerDeps) {}

  /** Returns undefined instead of renewing the pass of a page whose node has been revoked. */
  async issue(session: SessionTokenClaims, origin: string, renews: PagePass | undefined): Promise<string | undefined> {
    const { sessions, directory, signer, trust } = this.deps;
    const node = renews?.node ?? signer.peerId;
    if (node !== signer.peerId && !trust().admits(node)) return undefined;
    const { account, id, csrf, cutoff = session.issuedAt } = session;
    const claims = { account, id, csrf, cutoff, origin, node };
    const signed = await directory.signPagePass?.(claims, sessions.lifeMs).catch((error: unknown) => {
      if (!isDomainError(error)) throw error;
    });
    return signed ?? sessions.signPass(claims);
  }
}
