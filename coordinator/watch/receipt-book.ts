/** The receipts that this coordinator has issued (drains.ts writes them), as the operator looks at them. */
import type { Store } from '../../protocol/runtime/store/store.js';
import { verifyReceipt } from '../drains/receipts.js';
import { NAMESPACES } from '../namespaces.js';
import { dashboardErrors } from './errors.js';
import type { ReceiptView } from './views.js';

/** Each one that is listed has its signature checked. */
const LISTED_MAX = 200;

export class ReceiptBook {
  constructor(private readonly deps: { store: Pick<Store, 'get' | 'iterate'>; coordinator: string }) {}

  /** Newest first. */
  async list(): Promise<ReceiptView[]> {
    const numbers: number[] = [];
    for await (const [key] of this.deps.store.iterate(NAMESPACES.receipts)) numbers.push(Number(key));
    const listed: ReceiptView[] = [];
    for (const number of numbers.sort((a, b) => b - a).slice(0, LISTED_MAX))
      listed.push(this.verify(await this.text(number)));
    return listed;
  }

  /** Error: `dashboard/no-such-receipt`. */
  async text(number: number): Promise<string> {
    const bytes = await this.deps.store.get(NAMESPACES.receipts, String(number));
    if (bytes === undefined) throw dashboardErrors('no-such-receipt', { number });
    return Buffer.from(bytes).toString('utf8');
  }

  /** Error: `handover/receipt-invalid`. */
  verify(text: string): ReceiptView {
    const { receipt } = verifyReceipt(text, this.deps.coordinator);
    const { number, node, name, issuedAt, accounts, blobs, bytes, copiesLeast } = receipt;
    return { number, node, name, issuedAt, accounts, blobs, bytes, copiesLeast };
  }
}
