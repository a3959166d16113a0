/**
 * Tokens with which an external viewer, such as a genome browser, reads one dataset on a user's behalf. A token is
 * sealed with the network's key, so it needs no stored state and stays valid when the account moves.
 */
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { WaitUntilAccountServedHere } from './account-keys.js';
import type { SecretCipher } from './api-keys.js';
import { getSessionRevocationCutoff } from './session.js';

const LIFETIME_MS = 24 * 3_600_000;

const grantSchema = z.object({
  dataset: z.string(),
  /** The readable files by suffix. Each is the dataset or one of its conversions, or an index file of either. */
  files: z.record(z.string(), z.object({ id: z.string(), index: z.string().optional() })),
  /** The sharing link through which the user reads the dataset. */
  link: z.string().optional(),
});
const tokenSchema = grantSchema.extend({ expiresAt: z.number(), cutoff: z.number() });

export type ViewerGrant = z.output<typeof grantSchema>;

export interface ViewerLinksDeps {
  clock: Clock;
  sealer: Pick<SecretCipher, 'seal' | 'open'>;
  accountLog: { view(account: string): Promise<AccountView> };
  mustBeHere: WaitUntilAccountServedHere;
  isErased?: (account: string) => boolean;
}

export class ViewerLinks {
  constructor(private readonly deps: ViewerLinksDeps) {}

  issue(view: AccountView, grant: ViewerGrant): string {
    const token = {
      ...grant,
      expiresAt: this.deps.clock.now() + LIFETIME_MS,
      cutoff: getSessionRevocationCutoff(view),
    };
    return this.deps.sealer.seal(JSON.stringify(token), `viewer link ${view.account}`);
  }

  /** Returns undefined if the token is invalid or expired, or if the account's sessions were revoked after its issue. */
  async open(
    account: string,
    token: string,
    whenHere = this.deps.mustBeHere,
  ): Promise<{ grant: ViewerGrant; view: AccountView } | undefined> {
    const { sealer, clock, accountLog } = this.deps;
    const grant = tokenSchema.safeParse(JSON.parse(sealer.open(token, `viewer link ${account}`) ?? 'null')).data;
    if (!grant || grant.expiresAt <= clock.now() || this.deps.isErased?.(account)) return undefined;
    await whenHere(account);
    const view = await accountLog.view(account);
    const record = view.get('account', account);
    return record && !record.deleted && grant.cutoff >= getSessionRevocationCutoff(view) ? { grant, view } : undefined;
  }
}
