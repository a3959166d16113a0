/**
 * OpenID Connect identities linked to accounts. They are recorded in the account log, and the directory stores their
 * hashes alongside those of API keys so that any node can find the account. A revoked hash is never reusable, so
 * relinking an identity uses the next hash in its sequence.
 */

import { createHash } from 'node:crypto';
import type { OpenIdIdentityRecord } from '../../../protocol/account/kinds/identity.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { assertAccountWritable } from '../../../protocol/log/draft-check.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { retryOnCoordinatorFailover, type UserDirectory } from '../directory.js';
import { accountErrors } from '../errors.js';

export interface OpenIdIdentity {
  provider: string;
  issuer: string;
  subject: string;
  email: string;
}

const LINKS_MAX = 16;
/** Hash prefix that is longer than any API key, so that no submitted key can match an identity's hash. */
const PREFIX = 'an identity, not a key '.padEnd(1024, '-');

export class LinkedIdentities {
  constructor(
    private readonly deps: {
      accountLog: Pick<AccountLog, 'append' | 'view'>;
      directory: Pick<UserDirectory, 'retryDuringTakeover' | 'putKey' | 'byKeyHash'>;
      ids: { next(): string };
      clock: Clock;
    },
  ) {}

  /** Returns the id of the account that the identity is linked to, on any home node. */
  async accountOf(identity: Pick<OpenIdIdentity, 'issuer' | 'subject'>): Promise<string | undefined> {
    for (let link = 0; link < LINKS_MAX; link += 1) {
      const found = await retryOnCoordinatorFailover(this.deps.directory, () =>
        this.deps.directory.byKeyHash(hashOf(identity, link)),
      );
      // Relinking an identity registers the next hash in a sequence, so search further only if this hash was revoked.
      if (found !== 'revoked') return found?.account;
    }
    return undefined;
  }

  /** Whether the identity is linked to the account according to the account log, which is authoritative. */
  async opens(account: string, identity: Pick<OpenIdIdentity, 'issuer' | 'subject'>): Promise<boolean> {
    const hashes = new Set(listHashes(identity));
    return listLinkedIdentities(await this.deps.accountLog.view(account)).some(({ hash }) => hashes.has(hash));
  }

  /** Whether the identity was linked to the account, and no longer is. */
  async wasUnlinked(account: string, identity: Pick<OpenIdIdentity, 'issuer' | 'subject'>): Promise<boolean> {
    const hashes = new Set(listHashes(identity));
    const view = await this.deps.accountLog.view(account, { inPassing: true });
    const links = [...view.list('identity')].filter(({ hash }) => hashes.has(hash));
    return links.length > 0 && links.every(({ revoked }) => revoked);
  }

  async hasAny(account: string): Promise<boolean> {
    return listLinkedIdentities(await this.deps.accountLog.view(account)).length > 0;
  }

  /**
   * Links an identity to the account. An import may do so while it is read-only, and chooses the record's id.
   * @throws `accounts/identity-taken`, `accounts/identity-worn`
   */
  async link(account: string, identity: OpenIdIdentity, imported?: { idOf(hash: string): string }): Promise<void> {
    const owner = await this.accountOf(identity);
    if (owner === account && (await this.opens(account, identity))) return;
    if (owner !== undefined && owner !== account) throw accountErrors('identity-taken');
    if (imported === undefined) assertAccountWritable(await this.deps.accountLog.view(account));
    const { provider, issuer, email } = identity;
    for (let link = 0; link < LINKS_MAX; link += 1) {
      const hash = hashOf(identity, link);
      try {
        await this.deps.directory.putKey({ account, hash, revoked: false });
      } catch (error) {
        if (isDomainError(error, 'directory/key-revoked')) continue;
        throw error;
      }
      const id = imported?.idOf(hash) ?? this.deps.ids.next();
      const payload = { id, provider, issuer, hash, email, createdAt: this.deps.clock.now() };
      await this.deps.accountLog.append(account, () => [{ type: 'identity.linked', payload }], {
        ignoresReadOnly: imported !== undefined,
      });
      return;
    }
    throw accountErrors('identity-worn', { max: LINKS_MAX });
  }

  /**
   * Unlinks the identities of one provider, or of all, and returns their number. The directory is updated first, so an
   * interrupted call can be repeated.
   */
  async unlink(account: string, provider?: string): Promise<number> {
    const all = listLinkedIdentities(await this.deps.accountLog.view(account));
    return this.unlinkAll(account, provider === undefined ? all : all.filter((one) => one.provider === provider));
  }

  /** Unlinks the identities that `isAffected` selects, except those in `kept`. */
  async unlinkOthers(
    account: string,
    kept: readonly OpenIdIdentity[],
    isAffected: (link: OpenIdIdentityRecord) => boolean,
  ): Promise<void> {
    const hashes = new Set(kept.flatMap(listHashes));
    const all = listLinkedIdentities(await this.deps.accountLog.view(account, { inPassing: true }));
    await this.unlinkAll(
      account,
      all.filter((one) => isAffected(one) && !hashes.has(one.hash)),
    );
  }

  private async unlinkAll(account: string, links: readonly OpenIdIdentityRecord[]): Promise<number> {
    for (const { id, hash } of links) {
      await this.deps.directory.putKey({ account, hash, revoked: true });
      await this.deps.accountLog.append(account, () => [{ type: 'identity.unlinked', payload: { id } }]);
    }
    return links.length;
  }
}

export function listLinkedIdentities(view: AccountView): OpenIdIdentityRecord[] {
  return [...view.list('identity')].filter(({ revoked }) => !revoked);
}

function listHashes(identity: Pick<OpenIdIdentity, 'issuer' | 'subject'>): string[] {
  return Array.from({ length: LINKS_MAX }, (_, link) => hashOf(identity, link));
}

function hashOf({ issuer, subject }: Pick<OpenIdIdentity, 'issuer' | 'subject'>, link: number): string {
  return createHash('sha256')
    .update(`${PREFIX}${JSON.stringify([issuer, subject, link])}`)
    .digest('hex');
}
