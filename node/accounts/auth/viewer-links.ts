/**
 * Tokens with which an external viewer, such as a genome browser, or a report in its sandbox reads one dataset on a
 * user's behalf. A token is signed like a session, so it needs no stored state and stays valid when the account moves.
 * Sealing only hides its content and proves nothing, because every member has the network's key, even after it is
 * revoked.
 */
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Signer } from '../../../protocol/trust/identity.js';
import { signToken } from '../../../protocol/trust/signed.js';
import { VerifiedTokenCache } from '../../../protocol/trust/token-cache.js';
import type { WaitUntilAccountServedHere } from './account-keys.js';
import type { SecretCipher } from './api-keys.js';
import {
  canSignForAccount,
  getSessionRevocationCutoff,
  sessionIdentitySchema,
  type TrustedSessionTokenIssuers,
} from './session.js';

const KIND = 'viewer-link';
const LIFETIME_MS = 24 * 3_600_000;
const REPORT_LIFETIME_MS = 3_600_000;

const grantSchema = z.object({
  dataset: z.string(),
  /** The readable files by suffix. Each is the dataset or one of its conversions, or an index file of either. */
  files: z.record(z.string(), z.object({ id: z.string(), index: z.string().optional() })),
  /** The sharing link through which the user reads the dataset. */
  link: z.string().optional(),
});
const tokenSchema = grantSchema.extend({ expiresAt: z.number(), cutoff: z.number() });
const reportGrantSchema = z.object({
  dataset: z.string(),
  /** The sharing links through which the reader reads the dataset. */
  links: z.array(z.string()),
  /** Absent for a reader without an account. */
  session: sessionIdentitySchema.optional(),
});
const reportTokenSchema = reportGrantSchema.extend({ expiresAt: z.number() });
const envelopeSchema = z.object({ sealed: z.string(), lease: z.string().optional() });

export type ViewerGrant = z.output<typeof grantSchema>;
export type ReportGrant = z.output<typeof reportGrantSchema>;
type Purpose = 'viewer link' | 'report link';

export interface ViewerLinksDeps {
  clock: Clock;
  signer: Signer;
  leases: Pick<AccountLogWriteLeaseSource, 'current'>;
  trust: () => TrustedSessionTokenIssuers;
  sealer: Pick<SecretCipher, 'seal' | 'open'>;
  accountLog: { view(account: string): Promise<AccountView> };
  mustBeHere: WaitUntilAccountServedHere;
  isErased: (account: string) => boolean;
}

export class ViewerLinks {
  private readonly envelopes = new VerifiedTokenCache(KIND, envelopeSchema);

  constructor(private readonly deps: ViewerLinksDeps) {}

  issue(view: AccountView, grant: ViewerGrant): string {
    const token = {
      ...grant,
      expiresAt: this.deps.clock.now() + LIFETIME_MS,
      cutoff: getSessionRevocationCutoff(view),
    };
    return this.seal('viewer link', view.account, token);
  }

  /** Returns the token for a report's address, and the `reader` by which proxies route its requests. */
  issueForReport(grant: ReportGrant): { reader: string; token: string } {
    const reader = this.getReader(grant);
    // Parsing drops the session's secrets.
    const content = reportTokenSchema.parse({ ...grant, expiresAt: this.deps.clock.now() + REPORT_LIFETIME_MS });
    return { reader, token: this.seal('report link', reader, content) };
  }

  /** Returns undefined if the token is invalid, expired or for another dataset. The caller must check its session. */
  openForReport(reader: string, dataset: string, token: string): ReportGrant | undefined {
    const grant = reportTokenSchema.safeParse(JSON.parse(this.unseal('report link', reader, token) ?? 'null')).data;
    if (!grant || grant.expiresAt <= this.deps.clock.now() || grant.dataset !== dataset) return undefined;
    // The signer's authority was checked for `reader`, so the session must not be another account's.
    return this.getReader(grant) === reader ? grant : undefined;
  }

  /** An anonymous account exists only on this node, and the network cannot route by it. */
  private getReader({ session }: ReportGrant): string {
    return session === undefined || session.visitor ? this.deps.signer.peerId : session.account;
  }

  private seal(purpose: Purpose, account: string, content: object): string {
    const sealed = this.deps.sealer.seal(JSON.stringify(content), `${purpose} ${account}`);
    const lease = this.deps.leases.current(account);
    const isFromCoordinator = lease !== undefined && lease.epoch > 0 && lease.standIn === undefined;
    return signToken(this.deps.signer, KIND, { sealed, lease: isFromCoordinator ? lease.token : undefined });
  }

  /** Returns the token's content if a node with authority over the account signed it. */
  private unseal(purpose: Purpose, account: string, token: string): string | undefined {
    try {
      const envelope = this.envelopes.open(token, ({ signer, payload }) =>
        canSignForAccount(signer, { account, lease: payload.lease }, this.deps.trust()),
      );
      return envelope && this.deps.sealer.open(envelope.sealed, `${purpose} ${account}`);
    } catch (error) {
      if (isDomainError(error)) return undefined;
      throw error;
    }
  }

  /** Returns undefined if the token is invalid or expired, or if the account's sessions were revoked after its issue. */
  async open(
    account: string,
    token: string,
    whenHere = this.deps.mustBeHere,
  ): Promise<{ grant: ViewerGrant; view: AccountView } | undefined> {
    const { clock, accountLog } = this.deps;
    const grant = tokenSchema.safeParse(JSON.parse(this.unseal('viewer link', account, token) ?? 'null')).data;
    if (!grant || grant.expiresAt <= clock.now() || this.deps.isErased(account)) return undefined;
    await whenHere(account);
    const view = await accountLog.view(account);
    const record = view.get('account', account);
    return record && !record.deleted && grant.cutoff >= getSessionRevocationCutoff(view) ? { grant, view } : undefined;
  }
}
