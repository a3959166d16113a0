/**
 * Shares the sites' own datatypes through the institutions' logs. A node records its own, and learns those in every log
 * that it loads. It searches for further logs only when it stores a dataset of an unknown datatype.
 */

import { isDeepStrictEqual } from 'node:util';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import {
  SITE_DATATYPES_MAX,
  type SiteDatatype,
  siteDatatypeSchema,
} from '../../../protocol/account/kinds/site-datatypes.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import type { DescribedSiteDatatype, SiteDatatypes } from '../../formats/datatypes/site-datatypes.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import type { InstitutionRoleGroupQuotaLogs } from './institutions.js';

export interface SharedDatatypesDeps {
  self: string;
  site: SiteDatatypes;
  institutions: Pick<InstitutionRoleGroupQuotaLogs, 'id' | 'loaded' | 'onChange' | 'append'>;
  /** Loads the logs of the network that record datatypes. */
  discover(): Promise<void>;
  accountLog: Pick<AccountLog, 'onApplied'>;
  store: Pick<KeyValueStore, 'get' | 'commit'>;
  clock: Clock;
  logger: Logger;
}

const NS = NODE_DATABASE_NAMESPACES.institution;
const KEY = 'site-datatypes';
/** A declaration can reach the repository later than its first dataset reaches this node, so a search is repeated. */
const SEARCH_DELAY_MS = { first: 15_000, most: 3_600_000 };
const UNKNOWN_MAX = 100;

interface SavedDatatypes {
  /** By log. After a restart, nothing else would load the log of a copied dataset's institution. */
  learned: Record<string, SiteDatatype[]>;
  unknown: string[];
}

export class SharedDatatypes implements LifecycleService {
  private own: readonly DescribedSiteDatatype[] = [];
  private state: SavedDatatypes = { learned: {}, unknown: [] };
  private saved = JSON.stringify(this.state);
  private searchDelayMs = SEARCH_DELAY_MS.first;
  private readonly recordId: string;
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private subscriptions: (() => void)[] = [];

  constructor(private readonly deps: SharedDatatypesDeps) {
    this.recordId = deriveEntityId('0'.repeat(16), 'datatypes', deps.self);
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { store, institutions, accountLog, clock } = this.deps;
    this.state = parseStoredJson<SavedDatatypes>(await store.get(NS, KEY)) ?? this.state;
    this.saved = JSON.stringify(this.state);
    this.learn(institutions.id);
    this.apply();
    this.subscriptions = [
      institutions.onChange((log) => this.learn(log)),
      accountLog.onApplied(({ entries }) => {
        for (const { type, payload } of entries) if (type.startsWith('dataset.')) this.notice(payload.extension);
      }),
    ];
    this.background.repeat('sharing datatypes', { clock, wakeup: this.wakeup, pass: () => this.exchange() });
  }

  async stop(): Promise<void> {
    for (const unsubscribe of this.subscriptions.splice(0)) unsubscribe();
    await this.background.stop();
  }

  /** Sets the datatypes of this node's configuration. */
  declare(own: readonly DescribedSiteDatatype[]): void {
    this.own = own;
    this.apply();
  }

  private notice(extension: unknown): void {
    const { unknown } = this.state;
    if (typeof extension !== 'string' || this.deps.site.isDeclared(extension) || unknown.includes(extension)) return;
    if (!siteDatatypeSchema.shape.extension.safeParse(extension).success) return;
    if (unknown.push(extension) > UNKNOWN_MAX) unknown.shift();
    this.searchDelayMs = SEARCH_DELAY_MS.first;
    this.wakeup.wake();
  }

  private learn(log: string): void {
    const datatypes = [...(this.deps.institutions.loaded(log)?.list('siteDatatypes') ?? [])]
      .filter(({ id }) => id !== this.recordId)
      .sort((a, b) => b.writtenAt - a.writtenAt)
      .flatMap((record) => record.datatypes)
      .slice(0, SITE_DATATYPES_MAX);
    if (isDeepStrictEqual(datatypes, this.state.learned[log] ?? [])) return;
    this.state.learned[log] = datatypes;
    this.apply();
  }

  /** The node's own come first, then its institution's, then the others in the order in which they were learned. */
  private apply(): void {
    const { site, institutions, logger } = this.deps;
    const { [institutions.id]: ours = [], ...others } = this.state.learned;
    const extensions = site.declare([...this.own, ...ours, ...Object.values(others).flat()]);
    if (extensions.length > 0) logger.warn({ extensions }, 'other nodes define some datatypes differently');
    this.state.unknown = this.state.unknown.filter((extension) => !site.isDeclared(extension));
    this.wakeup.wake();
  }

  private async exchange(): Promise<number | 'idle'> {
    const { store, institutions } = this.deps;
    const value = JSON.stringify(this.state);
    if (value !== this.saved) await store.commit([{ ns: NS, key: KEY, value }]);
    this.saved = value;
    const datatypes = this.own.map((one) => siteDatatypeSchema.parse(one));
    if (!isDeepStrictEqual(datatypes, institutions.loaded()?.get('siteDatatypes', this.recordId)?.datatypes ?? []))
      await institutions.append(() => [createDraftEntry('datatypes.declared', { id: this.recordId, datatypes })]);
    if (this.state.unknown.length === 0) return 'idle';
    await this.deps.discover();
    const delayMs = this.searchDelayMs;
    this.searchDelayMs = Math.min(2 * delayMs, SEARCH_DELAY_MS.most);
    return delayMs;
  }
}
