/**
 * Decides whether a sponsor's volunteers may see a job. Everybody whose data the job reads must consent, with their
 * institution. Whatever is unknown counts as a refusal. The reasons are shown to the job's owner, so they do not name
 * other users.
 */
import {
  type AccountView,
  isAccountPurged,
  isAnonymousAccount,
  type JobRecord,
} from '../../../protocol/account/records.js';
import type { DataPlacementPolicy } from '../../../protocol/placement/policy.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isExpectedFailure } from '../../../protocol/runtime/errors.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { isRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { hasOptedOutOfVolunteers } from '../../accounts/volunteer-choice.js';
import { getRequiredRoles } from '../../data/sharing/restrictions.js';
import { stripToolIdVersion } from '../../toolbox/tool-address.js';
import { JobDataOwnerFinder } from './data-owners.js';

export interface VolunteerConsentDeps {
  placement: Pick<DataPlacementPolicy, 'learn' | 'isLocalOnly' | 'whyNot' | 'trustedVolunteerSponsors'>;
  /** Returns the name of the institution at which a user signed up, or to which an institution's log belongs. */
  institutionOf(account: string): Promise<string | undefined>;
  institutionOfNode(peer: string): string | undefined;
  /** Returns the account that has a dataset, which may need the network. */
  ownerOf(dataset: string): Promise<string | undefined>;
  /** Updates this node's copy of an account's log, and returns whether it is current. */
  confirm(account: string): Promise<boolean>;
  view(account: string): Promise<AccountView>;
  clock: Clock;
}

export interface VolunteerConsentOptions {
  /** Ids of the tools that the administrator keeps at nodes. */
  keptTools: readonly string[];
}

/** How long an answer from other nodes is reused, and so the longest delay before a colleague's opt-out applies. */
const LOOKUP_REUSE_MS = 10_000;
const LOOKUP_TIMEOUT_MS = 3000;
const CACHED_LOOKUPS_MAX = 10_000;
export const UNKNOWN_OWNER_REASON = "the rules of an input's owner are not known on this node";
const RESTRICTED = 'datasets with access restrictions never go to volunteers';

export class VolunteerConsent {
  private readonly owners: JobDataOwnerFinder;
  private readonly lookups = new LruCache<string, { at: number; answer: Promise<string | undefined> }>(
    CACHED_LOOKUPS_MAX,
  );

  constructor(
    private readonly deps: VolunteerConsentDeps,
    private readonly options: VolunteerConsentOptions,
  ) {
    this.owners = new JobDataOwnerFinder({
      viewWith: async (dataset) => {
        const owner = await this.lookUp(`owner ${dataset}`, () => deps.ownerOf(dataset));
        return owner === undefined ? undefined : this.getCurrentView(owner);
      },
    });
  }

  /** Returns why this node gives no job of the tool to volunteers, whoever owns it. */
  whyKept(tool: string): string | undefined {
    const isKept = this.options.keptTools.some((id) => id === tool || id === stripToolIdVersion(tool));
    return isKept ? 'the administrator keeps this tool at nodes' : undefined;
  }

  /** Returns why the volunteers of the node `sponsor` must not see the job, as a lower-case clause. */
  async whyNot(view: AccountView, job: JobRecord, sponsor: string): Promise<string | undefined> {
    const own = this.whyKept(job.tool) ?? (await this.checkOwner(view, sponsor, "the job's owner"));
    if (own !== undefined) return own;
    if (hasRestrictedOutputs(view, job)) return RESTRICTED;
    const owners = await this.owners.find(view, job);
    if (typeof owners === 'string') return owners === 'restricted' ? RESTRICTED : UNKNOWN_OWNER_REASON;
    for (const owner of owners) {
      if (owner === view.account) continue;
      const current = await this.getCurrentView(owner);
      const reason = current ? await this.checkOwner(current, sponsor, "an input's owner") : UNKNOWN_OWNER_REASON;
      if (reason !== undefined) return reason;
    }
    return undefined;
  }

  private async checkOwner(view: AccountView, sponsor: string, who: string): Promise<string | undefined> {
    const { placement } = this.deps;
    const { account } = view;
    if (!isRoleGroupQuotaLogId(account)) {
      const record = view.get('account', account);
      if (record === undefined || isAccountPurged(view)) return `${who} is not known on this node`;
      if (isAnonymousAccount(record)) return `${who} is not registered, and so has no way to opt out of volunteers`;
      if (hasOptedOutOfVolunteers(record)) return `${who} has opted out of volunteers`;
    }
    await placement.learn(account);
    if (placement.isLocalOnly(account)) return `${who} has a local-only account`;
    const [home, host] = [await this.deps.institutionOf(account), this.deps.institutionOfNode(sponsor)];
    if (home === undefined || host === undefined) return `the institution of ${who} or of the volunteers is not known`;
    if (home !== host && !placement.trustedVolunteerSponsors(home).includes(host))
      return `the institution of ${who} has not opted in to the volunteers of ${host} (replication.mayUseVolunteersOf)`;
    return placement.whyNot(account, sponsor) && `the placement rules of ${who} exclude ${host}`;
  }

  private async getCurrentView(account: string): Promise<AccountView | undefined> {
    const confirm = async () => ((await this.deps.confirm(account)) ? account : undefined);
    return (await this.lookUp(`log ${account}`, confirm)) === undefined ? undefined : this.deps.view(account);
  }

  /** Shares one question to other nodes among many jobs. A failure is an answer too, so only one job waits for it. */
  private lookUp(key: string, ask: () => Promise<string | undefined>): Promise<string | undefined> {
    const { clock } = this.deps;
    const known = this.lookups.get(key);
    if (known !== undefined && clock.monotonic() - known.at < LOOKUP_REUSE_MS) return known.answer;
    const answer = runWithTimeout(clock, LOOKUP_TIMEOUT_MS, undefined, (limit) =>
      raceWithAbortSignal(ask(), limit),
    ).catch((error: unknown) => (isExpectedFailure(error) ? undefined : Promise.reject(error)));
    this.lookups.set(key, { at: clock.monotonic(), answer });
    return answer;
  }
}

/** Whether the results, which the volunteer would see too, have access roles or get them when they are discovered. */
function hasRestrictedOutputs(view: AccountView, job: JobRecord): boolean {
  if (view.get('history', job.history)?.newAccess?.length) return true;
  return Object.values(job.outputs).some((id) => getRequiredRoles(view, view.get('dataset', id) ?? {}).length > 0);
}
