/**
 * This folder decides who may register and use an account.
 *
 * Applies the admission policy to accounts, and tracks pending steps such as e-mail verification.
 * That state is stored in reserved account preferences, so it follows the user to another home node and older nodes
 * replicate it unchanged. No route lets a user choose the name of a preference.
 */

import { hash } from 'node:crypto';
import {
  buildProofDraft,
  getRecordedProof,
  isAddressClaimed,
  PROOF_PREFERENCE,
  SIGN_UP_STATUS_PREFERENCE_PREFIX,
} from '../../../protocol/account/address-proof.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import type { AccountRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { AuditLog } from '../audit-log.js';
import {
  type EmailAddressSource,
  getProofOfSource,
  getRegistration,
  getSignUpOrSignInRuleError,
  isTypedByStranger,
  needsEmailVerification,
  OPEN_SIGN_UP_AND_SIGN_IN_RULES,
  type Registration,
  type SignUpAndSignInRules,
  type SignUpOrSignInPolicyRequest,
} from './policy.js';

const UNVERIFIED = `${SIGN_UP_STATUS_PREFERENCE_PREFIX}unverified`;
const UNPROVEN = `${SIGN_UP_STATUS_PREFERENCE_PREFIX}unproven`;

export type PendingSignUpRequirement = 'verify-email' | 'accept-terms';
type WithPreferences = Pick<AccountRecord, 'preferences'>;

export interface SignUpAndSignInGuardDeps {
  accountLog: Pick<AccountLog, 'append'>;
  clock: Clock;
  audit: Pick<AuditLog, 'record'> | undefined;
  /** Whether the user signed up at this institution. */
  isOwnUser: (account: string) => boolean;
  reachability: { readonly isReachable: boolean };
}

export class SignUpAndSignInGuard {
  /** `rules` is read at each sign-up or sign-in check, because the options can change while the node runs. */
  constructor(
    private readonly deps: SignUpAndSignInGuardDeps,
    readonly rules: SignUpAndSignInRules = OPEN_SIGN_UP_AND_SIGN_IN_RULES,
  ) {}

  get registration(): Registration {
    return getRegistration(this.rules, this.deps.reachability.isReachable);
  }

  /** Throws if the admission policy rejects the request. `account` is omitted for a sign-up. */
  require(request: SignUpOrSignInPolicyRequest, account?: string): void {
    const rejection = getSignUpOrSignInRuleError(this.rulesFor(account), request, this.deps.reachability.isReachable);
    if (rejection !== undefined) throw rejection;
  }

  allowsPassword(account: string): boolean {
    return (
      getSignUpOrSignInRuleError(
        this.rulesFor(account),
        { action: 'use-password' },
        this.deps.reachability.isReachable,
      ) === undefined
    );
  }

  /** The entries that must be written together with a new account. */
  draftsForNew(account: string, source: EmailAddressSource): DraftLogEntry[] {
    const isPending = needsEmailVerification(this.rules, source);
    const proof = isPending ? 'none' : getProofOfSource(source);
    return [
      ...(isPending ? [buildEmailUnverifiedDraft(account, true)] : []),
      ...(this.deps.reachability.isReachable ? [buildProofDraft(account, proof)] : []),
    ];
  }

  /** The entries that must be written together with a changed address, to which the old one's proof does not extend. */
  draftsForNewAddress(record: Pick<AccountRecord, 'id' | 'preferences'>, source: EmailAddressSource): DraftLogEntry[] {
    const before = getRecordedProof(record);
    if (before === undefined && !this.deps.reachability.isReachable) return [];
    if (!isTypedByStranger(source)) return [buildProofDraft(record.id, 'address')];
    return before === 'none' ? [] : [buildProofDraft(record.id, 'person')];
  }

  /** Whether a mailed link would confirm the account's present address. */
  canVerify(record: WithPreferences): boolean {
    return this.awaitsVerification(record) || isAddressClaimed(record);
  }

  awaitsVerification(record: WithPreferences): boolean {
    return this.rules['accounts.verifyEmail'] && isEmailUnverified(record);
  }

  /**
   * Whether the address may be someone else's. An imported address that nobody has confirmed does not keep its user from
   * working, but counts as unconfirmed wherever an address that a user types would.
   */
  isAddressInDoubt(record: WithPreferences): boolean {
    return (
      isEmailUnverified(record) ||
      isAddressClaimed(record) ||
      (isEmailUnproven(record) && needsEmailVerification(this.rules, 'user'))
    );
  }

  pendingStep(record: WithPreferences): PendingSignUpRequirement | undefined {
    if (this.awaitsVerification(record)) return 'verify-email';
    const url = this.rules['accounts.termsUrl'];
    return url === null || record.preferences[termsPreference(url)] ? undefined : 'accept-terms';
  }

  setVerified(account: string): Promise<void> {
    return this.save(account, 'email.verified', {
      [UNVERIFIED]: null,
      [UNPROVEN]: null,
      [PROOF_PREFERENCE]: 'address',
    });
  }

  acceptTerms(account: string, url: string): Promise<void> {
    return this.save(account, 'terms.accepted', { [termsPreference(url)]: this.deps.clock.now() });
  }

  /**
   * Returns the rules for an account. Other institutions' users are exempt, since they have no identity at this
   * institution's provider and no address in its domains.
   */
  private rulesFor(account: string | undefined): SignUpAndSignInRules {
    return account === undefined || this.deps.isOwnUser(account) ? this.rules : OPEN_SIGN_UP_AND_SIGN_IN_RULES;
  }

  private async save(account: string, action: string, preferences: JsonObject): Promise<void> {
    // The user of a read-only account must confirm the address and accept the terms before they can read their data.
    await this.deps.accountLog.append(account, () => [preferenceDraft(account, preferences)], {
      ignoresReadOnly: true,
    });
    await this.deps.audit?.record({ type: 'account', action, owner: account });
  }
}

/** Whether the account's e-mail address is unconfirmed. False if no verification was required at sign-up. */
export function isEmailUnverified({ preferences }: WithPreferences): boolean {
  return preferences[UNVERIFIED] === true;
}

/** Whether a link or an administrator has confirmed the address, also in a release that recorded no proof. */
export function wasEmailVerified({ preferences }: WithPreferences): boolean {
  return preferences[UNVERIFIED] === null;
}

export function buildEmailUnverifiedDraft(account: string, isUnverified: boolean): DraftLogEntry {
  return preferenceDraft(account, { [UNVERIFIED]: isUnverified || null });
}

/** Whether the address was imported from a server that never asked its users to confirm theirs. */
export function isEmailUnproven({ preferences }: WithPreferences): boolean {
  return preferences[UNPROVEN] === true;
}

export function buildEmailUnprovenDraft(account: string, isUnproven: boolean): DraftLogEntry {
  return preferenceDraft(account, { [UNPROVEN]: isUnproven || null });
}

/**
 * Returns the preference key that records acceptance of the terms at `url`. Different nodes may have different terms.
 */
function termsPreference(url: string): string {
  return `${SIGN_UP_STATUS_PREFERENCE_PREFIX}terms:${hash('sha256', url).slice(0, 16)}`;
}

function preferenceDraft(id: string, preferences: JsonObject): DraftLogEntry {
  return { type: 'account.updated', payload: { id, preferences } };
}
