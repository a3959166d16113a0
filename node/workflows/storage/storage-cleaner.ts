/** The service behind the storage dashboard. A purge takes only what is offered once its turn has come. */
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { buildIntermediatePurge } from '../../../protocol/account/intermediates.js';
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import type { ReleaseGate } from '../../../protocol/releases/gate.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { BulkAccountLogWriter } from '../../data/bulk/changes.js';
import { buildDatasetDeletionDrafts } from '../../data/datasets/bulk.js';
import { withConversionPurges } from '../../data/histories/conversion-purge.js';
import type { Histories } from '../../data/histories/histories.js';
import { withFreedBytes } from '../../data/storage/freed-bytes.js';
import { readStoredDataset } from '../../data/storage/stored-datasets.js';
import { type StorageOffer, StorageOffers, type StorageOffersDeps } from './offers.js';

export interface StorageCleanerDeps extends StorageOffersDeps {
  changes: Pick<BulkAccountLogWriter, 'write'>;
  histories: Pick<Histories, 'deleteAll' | 'viewOf'>;
  releaseGate: Pick<ReleaseGate, 'require'>;
}

export interface StoragePurge {
  /** The requested items that were on offer. */
  purged: StorageOffer[];
  /** The fall in the account's usage. */
  freedBytes: number;
}

export class StorageCleaner {
  constructor(private readonly deps: StorageCleanerDeps) {}

  offers(view: AccountView): StorageOffers {
    return new StorageOffers(this.deps, view);
  }

  purgeDatasets(view: AccountView, ids: ReadonlySet<string>): Promise<StoragePurge> {
    return this.purge(view, ids, {
      action: 'Purging datasets of',
      historyOf: (id) => readStoredDataset(view, id)?.history,
      find: (offers) => offers.ofDatasets(),
      buildDrafts: (dataset) => buildDatasetDeletionDrafts(dataset, true),
    });
  }

  /**
   * Purges the intermediates of the runs with these ids, which compute them again if a later change needs them.
   * @throws `release/needs-gate`
   */
  purgeIntermediates(view: AccountView, ids: ReadonlySet<string>): Promise<StoragePurge> {
    return this.purge(view, ids, {
      action: 'Purging intermediates in',
      historyOf: (id) => view.get('invocation', id)?.history,
      find: async (offers) => {
        const found = await offers.ofRuns(ids);
        // Release 0.6.0 would replicate the results that are computed again, and report them as lost.
        if (found.length > 0) await this.deps.releaseGate.require('Freeing the intermediates of a run');
        return found;
      },
      buildDrafts: ({ id, intermediateOf }, run) => [buildIntermediatePurge(id, intermediateOf ? undefined : run)],
    });
  }

  async purgeHistories(view: AccountView, ids: ReadonlySet<string>): Promise<StoragePurge> {
    const purged = (await this.offers(view).ofHistories('deleted', 'archived')).filter(({ id }) => ids.has(id));
    let freedBytes = 0;
    const onFreed = (bytes: number) => {
      freedBytes += bytes;
    };
    const chosen = purged.map(({ id }) => id);
    await this.deps.histories.deleteAll(view.account, chosen, { purge: true, onFreed });
    return { purged, freedBytes };
  }

  /** Makes one change, because each one searches the account for conversions. */
  private async purge(
    { account }: AccountView,
    ids: ReadonlySet<string>,
    category: {
      action: string;
      historyOf(id: string): string | undefined;
      find(offers: StorageOffers): Promise<StorageOffer[]>;
      buildDrafts(dataset: DatasetRecord, offer: string): DraftLogEntry[];
    },
  ): Promise<StoragePurge> {
    const histories = new Set<string>();
    await new EventLoopYielder('freeing storage').each(ids, (id) => {
      const history = category.historyOf(id);
      if (history !== undefined) histories.add(history);
    });
    const result: StoragePurge = { purged: [], freedBytes: 0 };
    if (histories.size === 0) return result;
    const plan = withConversionPurges({
      name: 'freeing storage',
      subject: { action: category.action, histories: [...histories] },
      prepare: async (report) => {
        report('preparing');
        const offered = await category.find(this.offers(await this.deps.histories.viewOf(account)));
        result.purged = offered.filter(({ id }) => ids.has(id));
      },
      *steps(now) {
        for (const { id: offer, datasets } of result.purged) {
          for (const id of datasets) {
            const record = now.get('dataset', id);
            yield;
            if (record !== undefined) yield* category.buildDrafts(record, offer);
          }
        }
      },
    });
    const onFreed = (bytes: number) => {
      result.freedBytes = bytes;
    };
    await this.deps.changes.write(account, withFreedBytes(plan, onFreed));
    return result;
  }
}
