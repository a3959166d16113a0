/** Judges receipts by the active coordinator's records, for the command `receipt verify` and the dashboard. */
import {
  judgeReceipt,
  type ReceiptIdentity,
  type ReceiptStanding,
  type ReceiptStandingQuery,
  signReceiptStanding,
} from '../drains/receipt-standing.js';
import type { CoordinatorCore } from './core.js';

type ReceiptCore = Pick<CoordinatorCore, 'key' | 'registry' | 'departures' | 'authority'>;

const NO_AUTHORITY = 'the coordinator reaches too few members to be sure that its standby has not taken over';

export function getReceiptStanding(core: ReceiptCore, receipt: ReceiptIdentity): ReceiptStanding {
  const { doubt, ...evidence } = core.departures.getEvidence(receipt.node);
  return judgeReceipt(receipt, {
    ...evidence,
    record: core.registry.get(receipt.node)?.record,
    doubt: core.authority.isHeld ? doubt : NO_AUTHORITY,
  });
}

export function attestReceipt(core: ReceiptCore, query: ReceiptStandingQuery): { standing: string } {
  return { standing: signReceiptStanding(core.key, query, getReceiptStanding(core, query)) };
}
