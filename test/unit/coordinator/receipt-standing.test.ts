import { expect, it } from 'vitest';
import {
  judgeReceipt,
  type ReceiptEvidence,
  readReceiptStanding,
  signReceiptStanding,
} from '../../../coordinator/drains/receipt-standing.js';
import { NodeKey } from '../../../protocol/trust/identity.js';

const RECEIPT = { node: 'node', number: 7, boot: 3 };
const last = (boot: number) => ({ boot, bootNonce: '', storeId: '' });
const DRAINED = { state: 'drained', receipt: '7', last: last(3) } as const;
const DEPARTURE = { receipt: 7, boot: 3, leftAt: 0 };

it.each<[string, string, Partial<ReceiptEvidence>]>([
  ['a node that has stayed drained', 'valid', {}],
  ['a node that has registered again', 'void', { record: { state: 'serving', last: last(4) } }],
  ['a node whose start only members have seen', 'void', { announcedBoot: 4 }],
  ['a node that has drained a second time', 'void', { record: { ...DRAINED, receipt: '8', last: last(4) } }],
  ['a drain that was reopened', 'void', { record: { state: 'draining', voidReceipt: '7', last: last(3) } }],
  ['a departure that the credential voids', 'void', { departure: { ...DEPARTURE, isVoid: true } }],
  ['a revoked node', 'unconfirmed', { record: { state: 'revoked', last: last(3) }, departure: undefined }],
  [
    'a node that a restored coordinator lists as a member',
    'unconfirmed',
    { record: { state: 'serving', last: last(2) } },
  ],
  ['an unknown node', 'unconfirmed', { record: undefined, departure: undefined }],
  ['a node that a silent member may have seen', 'unconfirmed', { doubt: 'Lyon is awaited' }],
])('the receipt of %s is %s', (_, state, change) => {
  const evidence = { record: DRAINED, departure: DEPARTURE, announcedBoot: 0, doubt: undefined, ...change };
  expect(judgeReceipt(RECEIPT, evidence).state).toBe(state);
});

it("a response counts only for its own request, and only from the receipt's signer", async () => {
  const [key, other] = [await NodeKey.generate(), await NodeKey.generate()];
  const query = { ...RECEIPT, node: other.peerId, nonce: 'a'.repeat(32) };
  const token = signReceiptStanding(key, query, { state: 'valid', reason: '' });
  expect(readReceiptStanding(token, query, key.peerId).state).toBe('valid');
  for (const change of [{ nonce: 'b'.repeat(32) }, { number: 6 }])
    expect(readReceiptStanding(token, { ...query, ...change }, key.peerId).state).toBe('unconfirmed');
  expect(() => readReceiptStanding(token, query, other.peerId)).toThrow('another coordinator');
});
