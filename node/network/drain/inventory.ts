/**
 * The drain step that sends the frozen node's inventory to the coordinator: every account with its version vector and
 * every blob with its size, sorted and in pages. Quarantined blobs are included, because they must exist intact
 * elsewhere before the data folder is deleted. Pages are limited in items and bytes, and only one is in memory at a
 * time.
 */
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { SortedListMerkleHasher } from '../../../protocol/blobs/inventory.js';
import {
  DRAIN_INVENTORY_ITEMS_MAX,
  DRAIN_INVENTORY_PAGE_ITEMS_MAX,
  type DrainInventoryItem,
  toInventoryMerkleLeaf,
} from '../../../protocol/calls/handover.js';
import { drainAndReceiptErrors } from '../../../protocol/calls/handover-errors.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../../../protocol/wire/limits.js';
import { runDrainStepOrReannounce } from './announce.js';
import { drainErrors } from './errors.js';
import type { CoordinatorDrainApi } from './handover.js';
import type { DrainPlacementRules } from './restrictions.js';
import type { NodeDrainStep, NodeDrainStepContext, NodeDrainStepResult } from './step.js';

/** Maximum JSON size of an inventory page: half the message limit, to leave space for framing. */
const PAGE_BYTES_MAX = LIBP2P_PROTOCOL_LIMITS.handover.messageBytesMax / 2;

/** Limits on an account's chain hashes, so that its item still fits in one message. */
const HASHED_SEGMENTS_MAX = 1000;
const HASH_CHARS = 16;

export interface DrainInventorySource {
  log: Pick<AccountLog, 'accounts' | 'vector'>;
  blobs: Pick<BlobStore, 'listRecorded'>;
}

/** Yields the node's inventory: all accounts, then all blobs, each sorted by id. */
export async function* listDrainInventory(
  { log, blobs }: DrainInventorySource,
  signal?: AbortSignal,
): AsyncGenerator<DrainInventoryItem, void, undefined> {
  const accounts: string[] = [];
  for await (const id of log.accounts()) accounts.push(id);
  for (const id of accounts.sort()) {
    signal?.throwIfAborted();
    const tips = Object.entries(await log.vector(id));
    const vector = Object.fromEntries(tips.map(([segment, { seq }]) => [segment, seq]));
    const hashes = tips
      .filter(([, { hash }]) => hash !== '')
      .slice(-HASHED_SEGMENTS_MAX)
      .map(([segment, { hash }]) => [segment, hash.slice(0, HASH_CHARS)]);
    yield { kind: 'account', id, bytes: 0, vector, ...(hashes.length > 0 && { hashes: Object.fromEntries(hashes) }) };
  }
  // One listing cannot miss a blob that is found damaged meanwhile.
  for await (const { blob, size } of blobs.listRecorded()) {
    signal?.throwIfAborted();
    yield { kind: 'blob', id: blob, bytes: size };
  }
}

/** Splits inventory items into pages. Always yields a final page with `last` set, even for an empty inventory. */
export async function* paginateInventory(
  items: AsyncIterable<DrainInventoryItem> | Iterable<DrainInventoryItem>,
  {
    itemsMax = DRAIN_INVENTORY_PAGE_ITEMS_MAX,
    bytesMax = PAGE_BYTES_MAX,
  }: { itemsMax?: number; bytesMax?: number } = {},
): AsyncGenerator<{ page: number; items: DrainInventoryItem[]; last: boolean }, void, undefined> {
  let page = 0;
  let pageItems: DrainInventoryItem[] = [];
  let bytes = 0;
  for await (const item of items) {
    const size = JSON.stringify(item).length + 1;
    if (pageItems.length > 0 && (pageItems.length >= itemsMax || bytes + size > bytesMax)) {
      yield { page, items: pageItems, last: false };
      page += 1;
      pageItems = [];
      bytes = 0;
    }
    pageItems.push(item);
    bytes += size;
  }
  yield { page, items: pageItems, last: true };
}

/**
 * Marks the accounts and blobs in a drain's inventory that are local-only, and therefore unknown to the repository.
 * @throws `drain/away`
 */
async function* withPlacement(
  all: AsyncIterable<DrainInventoryItem>,
  blobRules: DrainPlacementRules,
): AsyncIterable<DrainInventoryItem> {
  if (blobRules.policy.isUnused) return yield* all;
  for await (const { items } of paginateInventory(all)) {
    const rules = await blobRules.of(items.filter(({ kind }) => kind === 'blob').map(({ id }) => id));
    for (const item of items) {
      const { localTo, isUnknown } = rules.get(item.id) ?? blobRules.ruleFor([{ account: item.id }]);
      if (isUnknown) throw drainErrors('away');
      yield localTo === undefined ? item : { ...item, localTo };
    }
  }
}

export interface SendInventoryDrainStepDeps extends DrainInventorySource {
  handover: Pick<CoordinatorDrainApi, 'inventory'>;
  blobRules: DrainPlacementRules;
}

export class SendInventoryDrainStep implements NodeDrainStep {
  readonly name = 'inventory';
  readonly say = "sending this node's data inventory to the coordinator";
  private sent: string | undefined;

  constructor(
    private readonly deps: SendInventoryDrainStepDeps,
    private readonly options: { itemsMax: number } = { itemsMax: DRAIN_INVENTORY_ITEMS_MAX },
  ) {}

  /**
   * The Merkle root of the inventory that the coordinator has received. Undefined until it has been sent completely.
   */
  get root(): string | undefined {
    return this.sent;
  }

  /** Marks the draining node's inventory of accounts and blobs as unsent, so that `run` sends it again. */
  forget(): void {
    this.sent = undefined;
  }

  /**
   * Sends the draining node's inventory of accounts and blobs, unless the coordinator already has it.
   * @throws `handover/inventory-too-large`
   */
  async run({ signal, report }: NodeDrainStepContext): Promise<NodeDrainStepResult> {
    const { root, objects } = await this.computeRoot(signal);
    // Skip an unchanged inventory, because the coordinator retains the last one sent.
    if (this.sent === root) return undefined;
    this.sent = undefined;
    report({ objects });
    let sentCount = 0;
    // An intermediate may have become ordinary data since the first listing.
    const tree = new SortedListMerkleHasher();
    return runDrainStepOrReannounce(async () => {
      for await (const { page, items, last } of paginateInventory(
        withPlacement(listDrainInventory(this.deps, signal), this.deps.blobRules),
      )) {
        await this.deps.handover.inventory(page, items, last, signal);
        for (const item of items) tree.add(toInventoryMerkleLeaf(item));
        sentCount += items.length;
        report({ objects: objects - sentCount });
      }
      this.sent = tree.rootHex();
      return undefined;
    });
  }

  async undo(): Promise<void> {
    this.forget();
  }

  /**
   * Computes the Merkle root and size of the node's inventory of accounts and blobs in advance, to avoid sending it if
   * unchanged or oversized.
   */
  private async computeRoot(signal: AbortSignal): Promise<{ root: string; objects: number }> {
    const tree = new SortedListMerkleHasher();
    let objects = 0;
    for await (const item of listDrainInventory(this.deps, signal)) {
      objects += 1;
      if (objects > this.options.itemsMax)
        throw drainAndReceiptErrors('inventory-too-large', { max: this.options.itemsMax });
      tree.add(toInventoryMerkleLeaf(item));
    }
    return { root: tree.rootHex(), objects };
  }
}
