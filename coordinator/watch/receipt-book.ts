/** Reads and verifies the drain receipts that this coordinator has issued, for the dashboard. */
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import type { ReceiptIdentity, ReceiptStanding } from '../drains/receipt-standing.js';
import { describeAcceptedLeftovers, verifyReceipt } from '../drains/receipts.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { dashboardErrors } from './errors.js';
import type { DashboardDrainReceipt } from './views.js';

/** Maximum number of receipts listed, since each needs a signature check. */
const LISTED_MAX = 200;

export interface DrainReceiptReaderDeps {
  store: Pick<KeyValueStore, 'get' | 'iterate'>;
  coordinator: string;
  getStanding(receipt: ReceiptIdentity): ReceiptStanding;
}

export class DrainReceiptReader {
  constructor(private readonly deps: DrainReceiptReaderDeps) {}

  /** Lists the receipts, newest first. */
  async list(): Promise<DashboardDrainReceipt[]> {
    const numbers: number[] = [];
    for await (const [key] of this.deps.store.iterate(COORDINATOR_STORE_NAMESPACES.receipts)) numbers.push(Number(key));
    const listed: DashboardDrainReceipt[] = [];
    for (const number of numbers.sort((a, b) => b - a).slice(0, LISTED_MAX))
      listed.push(this.verify(await this.text(number)));
    return listed;
  }

  /**
   * Returns the signed text of a receipt.
   * @throws `dashboard/no-such-receipt`
   */
  async text(number: number): Promise<string> {
    const bytes = await this.deps.store.get(COORDINATOR_STORE_NAMESPACES.receipts, String(number));
    if (bytes === undefined) throw dashboardErrors('no-such-receipt', { number });
    return Buffer.from(bytes).toString('utf8');
  }

  /**
   * Verifies that this coordinator signed a receipt, and returns its summary with whether it still stands.
   * @throws `handover/receipt-invalid`
   */
  verify(text: string): DashboardDrainReceipt {
    const { receipt } = verifyReceipt(text, this.deps.coordinator);
    const { number, node, name, issuedAt, accounts, blobs, bytes, copiesLeast } = receipt;
    const [standing, leftovers] = [this.deps.getStanding(receipt), describeAcceptedLeftovers(receipt.accepted)];
    return { number, node, name, issuedAt, accounts, blobs, bytes, copiesLeast, standing, leftovers };
  }
}
