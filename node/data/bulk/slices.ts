/**
 * Validates the steps of a bulk change and splits them into slices. The slices after the first go to the store as they
 * are made, so that memory does not grow with the change.
 */
import { requiresHomeNode } from '../../../protocol/account/home-only.js';
import type { StoredRowSealer } from '../../../protocol/account/url-secrets.js';
import { validateDraftEntry } from '../../../protocol/log/draft-check.js';
import { accountLogErrors } from '../../../protocol/log/errors.js';
import { toSortableKey } from '../../../protocol/log/namespaces.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { KeyValueStore, KeyValueWriteOp } from '../../../protocol/runtime/store/store.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import {
  type AccountLogBulkChangePlan,
  BULK_CHANGE_BATCH_WRITE_COST_MAX,
  type BulkChangeDraftLogEntry,
  buildIncompleteItemDrafts,
  getLogEntryWriteCost,
  isItemCreationEntry,
  mustBatchWithPreviousEntry,
} from './plan.js';

/** Approximate maximum length of the slices, as JSON, that are saved in one commit. Other users' commits wait for it. */
const CHARS_PER_COMMIT = 512 * 1024;

export interface BulkChangeSlicerOptions {
  /** The change's key: `account/id`. */
  change: string;
  plan: AccountLogBulkChangePlan;
  steps: Iterator<BulkChangeDraftLogEntry | undefined>;
  isTemporaryHome: boolean;
}

/** Returns the store key of a slice. The first slice is not stored, and its number, 0, is that of the change's header. */
export function getSliceKey(change: string, index: number): string {
  return `${change}/${toSortableKey(index)}`;
}

export class BulkChangeSlicer {
  first: BulkChangeDraftLogEntry[] = [];
  /** The rows that are not in the store yet. */
  unstored: (KeyValueWriteOp & { value: string })[] = [];
  sliceCount = 0;
  entryCount = 0;
  hidMax = 0;
  private slice: BulkChangeDraftLogEntry[] = [];
  private sliceCost = 0;
  private totalCost = 0;
  private unstoredChars = 0;
  private incomplete: ReturnType<typeof buildIncompleteItemDrafts> | undefined;
  private readonly yielder: EventLoopYielder;

  constructor(
    private readonly deps: { store: Pick<KeyValueStore, 'commit'>; secrets: StoredRowSealer | undefined },
    private readonly options: BulkChangeSlicerOptions,
  ) {
    this.yielder = new EventLoopYielder(options.plan.name);
  }

  /**
   * Takes steps until none is left, and then returns true, or until their total cost has reached `costMax`.
   * @throws `log/invalid-entry`, `log/too-large`, `log/home-only`, and any error from the plan
   */
  async advance(costMax: number, signal?: AbortSignal): Promise<boolean> {
    await this.yielder.pause();
    while (this.totalCost < costMax) {
      signal?.throwIfAborted();
      const { done, value } = this.options.steps.next();
      if (done) {
        this.slice.push(...(this.incomplete?.closing ?? []));
        this.endSlice();
        this.first.unshift(...(this.incomplete?.opening ?? []));
        await this.yielder.pause();
        return true;
      }
      const cost = value === undefined ? 1 : this.add(value);
      this.totalCost += cost;
      if (this.unstoredChars >= CHARS_PER_COMMIT) {
        this.unstoredChars = 0;
        await this.deps.store.commit(this.unstored.splice(0));
      }
      if (this.yielder.isDue(cost)) await this.yielder.pause();
    }
    return false;
  }

  private add(step: BulkChangeDraftLogEntry): number {
    const { plan, isTemporaryHome } = this.options;
    const cost = getLogEntryWriteCost(validateDraftEntry(step).bytes.byteLength);
    if (isTemporaryHome && requiresHomeNode(step)) throw accountLogErrors('home-only');
    this.entryCount += 1;
    if (typeof step.payload.hid === 'number') this.hidMax = Math.max(this.hidMax, step.payload.hid);
    if (plan.makes && isItemCreationEntry(plan.makes, step)) {
      this.incomplete = buildIncompleteItemDrafts(plan.makes, step);
      return cost;
    }
    const isFull = this.sliceCost + cost > BULK_CHANGE_BATCH_WRITE_COST_MAX;
    if (isFull && this.slice.length > 0 && !mustBatchWithPreviousEntry(step)) this.endSlice();
    this.slice.push(step);
    this.sliceCost += cost;
    return cost;
  }

  private endSlice(): void {
    const { slice, sliceCount } = this;
    [this.slice, this.sliceCost, this.sliceCount] = [[], 0, sliceCount + 1];
    if (sliceCount === 0) {
      this.first = slice;
      return;
    }
    const value = this.deps.secrets?.sealRow(slice) ?? JSON.stringify(slice);
    this.unstored.push({
      ns: NODE_DATABASE_NAMESPACES.changes,
      key: getSliceKey(this.options.change, sliceCount),
      value,
    });
    this.unstoredChars += value.length;
  }
}
