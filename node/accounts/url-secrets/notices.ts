/** Tells each user, once, which secrets an older version stored in clear. Log entries are never rewritten. */

import type { StampedAccountRecord } from '../../../protocol/account/patch.js';
import { SEALED_RECORD_FIELDS } from '../../../protocol/account/url-secrets.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { HostedAccountSweep, type HostedAccountSweepDeps } from '../../../protocol/log/hosted-sweep.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder } from '../../../protocol/log/namespaces.js';
import { listClearSecrets } from '../../../protocol/log/secret-sealer.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import type { Notifications } from '../notifications/notifications.js';

export interface ClearSecretNotifierDeps extends HostedAccountSweepDeps {
  log: Pick<AccountLog, 'census' | 'view'>;
  store: Pick<KeyValueStore, 'iterate'>;
  notifications: Pick<Notifications, 'send'>;
}

/** Interval between searches, which find the accounts that have arrived from an older node. */
const SEARCH_MS = 3_600_000;
const SITES_MAX = 30;
const PLACES: Readonly<Record<string, string>> = {
  dataset: 'dataset',
  job: 'upload or job',
  toolRequest: 'tool request',
  invocation: 'workflow run',
  landing: 'link from another website',
  workflow: 'workflow',
};

export class ClearSecretNotifier implements LifecycleService {
  private readonly sweep: HostedAccountSweep;
  /** Accounts that need no further notice, so that a search does not load them again. */
  private readonly told = new Set<string>();

  constructor(private readonly deps: ClearSecretNotifierDeps) {
    this.sweep = new HostedAccountSweep(deps);
  }

  async start(): Promise<void> {
    this.sweep.repeat('reporting secrets that are stored in clear', SEARCH_MS, (signal) => this.search(signal));
  }

  stop(): Promise<void> {
    return this.sweep.stop();
  }

  search(signal: AbortSignal): Promise<void> {
    return this.sweep.visit(
      {
        isNeeded: ({ clearSecrets = 0 }) => clearSecrets > 0,
        correct: (account) => this.tell(account),
        failureMessage: 'failed to report the secrets that are stored in clear',
      },
      signal,
    );
  }

  private async tell(account: string): Promise<void> {
    if (this.told.has(account)) return;
    const { log, notifications } = this.deps;
    const id = deriveEntityId(account, 'clear-secrets');
    const view = await log.view(account, { inPassing: true });
    // Loading an account of an older version has counted its secrets.
    if ((await log.census.of(account)).tally?.clearSecrets === undefined) return;
    if (view.get('notification', id) === undefined && view.get('account', account)?.email) {
      const content = { subject: 'Replace the secrets in your links', message: await this.describe(account) };
      const notice = { id, source: 'galaxy_url_secrets', variant: 'urgent', category: 'message', content } as const;
      if (!(await notifications.send(account, notice))) return;
    }
    this.told.add(account);
  }

  private async describe(account: string): Promise<string> {
    const sites = new Map<string, Map<string, number>>();
    const slices = new EventLoopYielder('listing the secrets that are stored in clear');
    for (const kind of Object.keys(SEALED_RECORD_FIELDS)) {
      const rows = this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.record, keyRangeUnder(`${account}/${kind}`));
      for await (const [, bytes] of rows) {
        if (slices.isDue()) await slices.pause();
        const record = parseStoredJson<StampedAccountRecord>(bytes);
        for (const site of new Set((record ? listClearSecrets(record) : []).flatMap(listHosts))) {
          const places = sites.get(site) ?? new Map<string, number>();
          sites.set(site, places.set(kind, (places.get(kind) ?? 0) + 1));
        }
      }
    }
    const lines = [...sites].slice(0, SITES_MAX).map(([site, places]) => {
      const counts = [...places].map(([kind, count]) => `${PLACES[kind]}: ${count}`);
      return `- \`${site}\` (${counts.join(', ')})`;
    });
    if (sites.size > SITES_MAX) lines.push(`- ${pluralise(sites.size - SITES_MAX, 'more site')}`);
    return [
      'An earlier version stored the passwords, request headers and queries (the part after "?") of your links to these sites without encryption:',
      lines.join('\n'),
      'Operators with a copy of your account can read them, and people with whom you shared the data may have seen them. If one is a password, a token or a signature that is still valid, replace it at that site. New links are stored encrypted.',
    ].join('\n\n');
  }
}

/** Returns the hosts of the URLs in a text. The greedy user part ensures that no piece of a password is taken for one. */
function listHosts(text: string): string[] {
  const found = text.matchAll(/\b(?:https?|ftp):\/\/(?:[^\s/?#]*(?:@|__at__))?([\w.-]{1,253}|\[[\da-f:]{1,45}\])/gi);
  return Array.from(found, ([, host = '']) => host.toLowerCase());
}
