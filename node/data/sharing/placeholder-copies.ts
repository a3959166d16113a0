/**
 * Recovers the copies that 0.4.0 made of controlled copies. It saw only their placeholder, and copied that. Such a copy
 * gets the content and the control that a later version would have given it.
 */
import { isPlaceholderCopy } from '../../../protocol/account/copy-control.js';
import type { DatasetContent } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { getQuotaSource } from '../../../protocol/account/kinds/dataset.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  getMergedMetadata,
} from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { splitLongFileLists } from '../datasets/content-files.js';
import { withDeferredSource } from '../datasets/copies.js';
import { buildRestatedDatasetDraft } from './copy-control.js';

export interface PlaceholderRecoveryDeps {
  log: Pick<AccountLog, 'append'>;
  /** Returns a current view of the account or library that has a dataset. */
  findView(dataset: string): Promise<AccountView | 'gone' | 'unreachable'>;
}

interface FoundDataset {
  view: AccountView;
  record: DatasetRecord;
}

type RecoveredFields = Pick<DatasetRecord, 'control' | 'quotaSource'> & { content: DatasetContent };

const COPIES_PER_APPEND = 100;
const CHAIN_LENGTH_MAX = 100;
const PURGED_NOTICE =
  'This copy of restricted data was made at a node with version 0.4.0, which could not copy its content. The dataset that it was copied from has since been purged.';

export class PlaceholderCopyRecovery {
  /** The views that have been fetched, because the copies of one history have one source. */
  private readonly views: AccountView[];
  private hasFailedLookup = false;

  constructor(
    private readonly deps: PlaceholderRecoveryDeps,
    private readonly holder: AccountView,
  ) {
    this.views = [holder];
  }

  /** Recovers the copies whose sources can be reached. Must run at the holder's home. */
  async run(): Promise<void> {
    const ids = [...(this.holder.placeholderCopies?.() ?? [])];
    for (let from = 0; from < ids.length; from += COPIES_PER_APPEND) {
      const batch: [string, RecoveredFields | undefined][] = [];
      for (const id of ids.slice(from, from + COPIES_PER_APPEND)) batch.push([id, await this.recover(id)]);
      const build = (now: AccountView) => batch.flatMap(([id, fields]) => buildDrafts(now.get('dataset', id), fields));
      // The next check repeats a failed write.
      await this.deps.log.append(this.holder.account, build).catch((error: unknown) => {
        if (!isDomainError(error)) throw error;
      });
    }
  }

  private async recover(id: string): Promise<RecoveredFields | undefined> {
    const copy = this.holder.get('dataset', id);
    const source = await this.findControlledSource(copy?.copiedFrom);
    if (copy?.content === undefined || source === undefined) return undefined;
    const { view, record } = source;
    const changesOwner = view.account !== this.holder.account;
    const content = withDeferredSource(view, record.id, getDatasetContent(view, record), { changesOwner });
    // The source's job has not ended yet.
    if (content === undefined) return undefined;
    const isStored = !record.purged || (await this.isKeptByOriginal(record, content));
    if (isStored === undefined) return undefined;
    if (!isStored) return { content: { ...copy.content, info: PURGED_NOTICE } };
    const metadata = { ...getMergedMetadata(content, record), ...copy.content.metadata };
    return { content: { ...content, metadata }, control: record.control, quotaSource: getQuotaSource(record) };
  }

  /** Follows copies of placeholders, also purged ones, to the dataset that has or had the control. */
  private async findControlledSource(start: string | undefined): Promise<FoundDataset | undefined> {
    let id = start;
    for (let length = 0; id !== undefined && length < CHAIN_LENGTH_MAX; length++) {
      const found = await this.find(id);
      if (found === undefined || found.record.control !== undefined) return found;
      id = isPlaceholderCopy(found.record) ? found.record.copiedFrom : undefined;
    }
    return undefined;
  }

  /** Whether the original still has the files of a purged copy, which may otherwise be deleted. Undefined if unknown. */
  private async isKeptByOriginal({ control }: DatasetRecord, content: DatasetContent): Promise<boolean | undefined> {
    if (!control) return false;
    const original = await this.find(control.original);
    if (original === undefined) return undefined;
    const kept = new Set(getDatasetContent(original.view, original.record)?.files.map(({ blob }) => blob));
    return !original.record.purged && content.files.every(({ blob }) => kept.has(blob));
  }

  private async find(id: string): Promise<FoundDataset | undefined> {
    let view = this.views.find((one) => one.get('dataset', id) !== undefined);
    // After one failure, the network is not asked again for each further copy.
    if (view === undefined && !this.hasFailedLookup) {
      const found = await this.deps.findView(id);
      if (typeof found === 'string') this.hasFailedLookup = found === 'unreachable';
      else view = found;
      if (view) this.views.push(view);
    }
    const record = view?.get('dataset', id);
    return view && record && { view, record };
  }
}

function buildDrafts(copy: DatasetRecord | undefined, fields: RecoveredFields | undefined): DraftLogEntry[] {
  if (copy === undefined || fields === undefined || copy.purged || !isPlaceholderCopy(copy)) return [];
  // The content that a collection operation wrote yields only to a higher rank.
  const made = copy.made && { ...copy.made, attempt: copy.made.attempt + 1 };
  return splitLongFileLists([buildRestatedDatasetDraft(copy, { ...fields, ...(made && { made }) })]);
}
