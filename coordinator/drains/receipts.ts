/**
 * Drain receipts: the coordinator's signed statement that all data of a node is also stored elsewhere. The functions
 * here are pure; drains.ts queries the holders. A receipt describes the time of issue, and is invalid once the node
 * starts again.
 */
import { z } from 'zod';
import {
  acceptedLeftoversSchema,
  DRAIN_RECEIPT_TOKEN_KIND,
  type DrainInventoryItem,
} from '../../protocol/calls/handover.js';
import { drainAndReceiptErrors } from '../../protocol/calls/handover-errors.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import {
  geoCoordinatesSchema,
  networkNameSchema,
  nodeOrInstitutionNameSchema,
} from '../../protocol/trust/credential.js';
import { peerIdSchema, type Signer } from '../../protocol/trust/identity.js';
import { signToken, verifySignedToken } from '../../protocol/trust/signed.js';

const count = z.number().int().nonnegative();
/** Maximum number of holders listed in a receipt, so that it fits in one message. */
export const DRAIN_RECEIPT_HOLDERS_MAX = 256;

export const drainReceiptSchema = z.object({
  number: z.number().int().positive(),
  network: networkNameSchema,
  /** PeerId of the drained node. */
  node: peerIdSchema,
  name: nodeOrInstitutionNameSchema,
  location: geoCoordinatesSchema.nullable(),
  boot: count,
  accounts: count,
  blobs: count,
  bytes: count,
  /** The required number of copies. `copiesLeast` is the lowest number found for any item. */
  copiesAsked: count,
  copiesLeast: count,
  /** Merkle root, in hex, of the drained node's inventory: its list of account logs and blobs. */
  root: z.string().regex(/^[0-9a-f]{64}$/),
  holders: z
    .array(z.object({ peerId: peerIdSchema, name: z.string().max(200), domain: z.string().max(200) }))
    .max(5000),
  /** Number of chunks read from holders and verified against their manifests. */
  sampled: count,
  issuedAt: count,
  /** What the node's operator gave up. Absent if the node or the coordinator was older than 0.7.0. */
  accepted: acceptedLeftoversSchema.optional(),
  /** Where to ask whether the receipt still stands. Absent before 0.7.0. */
  networkUrl: z.string().optional(),
});
export type DrainReceipt = z.output<typeof drainReceiptSchema>;

/** The parts of a receipt that the coordinator does not take from its verification. */
export type DrainReceiptNotes = Pick<DrainReceipt, 'accepted' | 'networkUrl'>;

export function describeAcceptedLeftovers(accepted: DrainReceipt['accepted']): string {
  if (accepted === undefined)
    return 'It is from a version before 0.7.0, and does not cover linked files or accounts that worked only on that node. Check for those before you delete the data folder.';
  if (accepted.length === 0) return 'Nothing was given up.';
  return `Its operator accepted the loss of: ${accepted.map(({ name, count }) => `${name} (${count})`).join(', ')}.`;
}

export function signReceipt(signer: Signer, receipt: DrainReceipt): string {
  return signToken(signer, DRAIN_RECEIPT_TOKEN_KIND, drainReceiptSchema.parse(receipt));
}

/**
 * Parses a receipt and verifies its signature. If `coordinator` is given, it must be the signer.
 * @throws `handover/receipt-invalid`
 */
export function verifyReceipt(text: string, coordinator?: string): { receipt: DrainReceipt; signer: string } {
  const invalid = (reason: string, cause?: unknown) => drainAndReceiptErrors('receipt-invalid', { reason }, { cause });
  try {
    const { payload, signer } = verifySignedToken(text.trim(), DRAIN_RECEIPT_TOKEN_KIND, drainReceiptSchema);
    if (coordinator !== undefined && signer !== coordinator) throw invalid('it is signed by another coordinator');
    return { receipt: payload, signer };
  } catch (error) {
    if (isDomainError(error, 'handover/receipt-invalid')) throw error;
    if (isDomainError(error, 'trust/bad-signature')) throw invalid('its content was changed', error);
    throw invalid('it is incomplete or not a receipt', error);
  }
}

export interface UnderReplicatedItem {
  kind: DrainInventoryItem['kind'];
  id: string;
  bytes: number;
  reason: string;
}

export interface DrainCopyCountCheckResult {
  unsafe: UnderReplicatedItem[];
  /** The lowest number of copies of any item, or the required number if there are no items. */
  copiesLeast: number;
}

/**
 * Finds the inventory items that lack copies. `domainsOf` returns the failure domains in which serving holders have an
 * item; each counts as one copy.
 */
export function checkInventoryCopies(
  items: readonly DrainInventoryItem[],
  domainsOf: (item: DrainInventoryItem) => ReadonlySet<string>,
  copies: number,
): DrainCopyCountCheckResult {
  const unsafe: UnderReplicatedItem[] = [];
  let copiesLeast = Number.POSITIVE_INFINITY;
  for (const item of items) {
    const found = domainsOf(item).size;
    copiesLeast = Math.min(copiesLeast, found);
    const { kind, id, bytes, localTo } = item;
    if (found >= (localTo === undefined ? copies : 1)) continue;
    const reason =
      localTo === undefined
        ? `${found} of ${copies} copies were found`
        : `it is local-only, and no other node of ${localTo} has it`;
    unsafe.push({ kind, id, bytes, reason });
  }
  return { unsafe, copiesLeast: items.length === 0 ? copies : copiesLeast };
}

/** Returns an error description unless the items are strictly ascending: accounts before blobs, each by id. */
export function findInventoryOrderError(
  before: DrainInventoryItem | undefined,
  items: readonly DrainInventoryItem[],
): string | undefined {
  let last = before;
  for (const item of items) {
    if (last !== undefined && !(last.kind < item.kind || (last.kind === item.kind && last.id < item.id))) {
      return `${item.kind} ${item.id} comes after ${last.kind} ${last.id}`;
    }
    last = item;
  }
  return undefined;
}

/** Whether the version vector `held` is at or beyond `wanted` in every segment. */
export function versionVectorCovers(
  held: Readonly<Record<string, number>>,
  wanted: Readonly<Record<string, number>>,
): boolean {
  return Object.entries(wanted).every(([segment, seq]) => (held[segment] ?? 0) >= seq);
}
