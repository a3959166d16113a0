import { describe, expect, it } from 'vitest';
import { NodeAccountLogPositionTracker } from '../../../coordinator/repository/heads.js';
import { describeStrandedChanges } from '../../../node/network/homes/stranded-changes.js';
import { UnreportedAccountLogHeads } from '../../../node/peers/written-heads.js';
import type { AccountLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import { formatSegmentKey } from '../../../protocol/account/entry.js';
import {
  type AccountLogHead,
  accountLogHeadSchema,
  HEARTBEAT_CHANGED_USER_ITEMS_MAX,
  HEARTBEAT_CHANGES_PER_ACCOUNT_MAX,
} from '../../../protocol/calls/register.js';
import type { AccountLog, AccountLogEntriesAppliedEvent } from '../../../protocol/log/account-log.js';

const ACCOUNT = '00000000000000a1';
const WRITER = '00000000000000f1';
const KEY = { account: ACCOUNT, epoch: 1, writer: WRITER };
const hash = '0'.repeat(64);
const has = (seq: number) => ({ [formatSegmentKey(KEY)]: { seq, hash } });
const id = (number: number) => number.toString(16).padStart(16, '0');

class Node {
  private listener: (applied: AccountLogEntriesAppliedEvent) => void = () => {};
  private seq = new Map<string, number>();
  readonly heads = new UnreportedAccountLogHeads({
    accountLog: {
      onApplied: (listener: (applied: AccountLogEntriesAppliedEvent) => void) => {
        this.listener = listener;
        return () => {};
      },
    } as Pick<AccountLog, 'onApplied'>,
    onWritten: () => {
      this.told += 1;
    },
  });
  told = 0;

  write(entries: [type: string, payload: JsonObject][], { account = ACCOUNT, epoch = 1, own = true } = {}): void {
    const created = entries.map(([type, payload]): AccountLogEntry => {
      const key = `${account}/${epoch}`;
      const seq = (this.seq.get(key) ?? 0) + 1;
      this.seq.set(key, seq);
      return { account, epoch, writer: WRITER, seq, time: '0'.repeat(16), type, version: 1, payload };
    });
    this.listener({ account, entries: created, own });
  }

  take(max = 500): AccountLogHead[] {
    return this.heads.take(max).map((head) => accountLogHeadSchema.parse(head));
  }
}

async function node(): Promise<Node> {
  const created = new Node();
  await created.heads.start();
  return created;
}

const dataset = (number: number): [string, JsonObject] => ['dataset.created', { id: id(number) }];

describe('changes stranded on a dead node', () => {
  it('are counted as distinct items rather than entries, and only if missing elsewhere', async () => {
    const heads = new NodeAccountLogPositionTracker();
    const peer = await node();
    peer.write([['history.created', { id: id(1) }], dataset(2), ['dataset.updated', { id: id(2) }], dataset(3)]);
    heads.observe('freiburg', peer.take());
    peer.write([['dataset.updated', { id: id(2) }]]);
    heads.observe('freiburg', peer.take());
    const missing = heads.missing(ACCOUNT, {}).get('freiburg');
    expect(missing).toMatchObject({ changes: 3, things: { dataset: 2, history: 1 } });
    expect(missing && describeStrandedChanges(missing)).toBe('2 datasets and 1 history');
    expect(heads.missing(ACCOUNT, has(4)).get('freiburg')).toMatchObject({
      changes: 1,
      things: { dataset: 1, history: 0 },
    });
    expect(heads.missing(ACCOUNT, has(5)).size).toBe(0);
  });

  it('exclude entries that a user would not notice', async () => {
    const heads = new NodeAccountLogPositionTracker();
    const peer = await node();
    peer.write([['job.started', { id: id(1) }]]);
    heads.observe('freiburg', peer.take());
    expect(heads.missing(ACCOUNT, {}).size).toBe(0);
  });

  it('count an item once if two segments of the node refer to it', async () => {
    const heads = new NodeAccountLogPositionTracker();
    const peer = await node();
    peer.write([dataset(1)]);
    peer.write([['dataset.updated', { id: id(1) }]], { epoch: 2 });
    expect(peer.heads.take(1)).toHaveLength(1);
    heads.observe('freiburg', peer.take());
    peer.write([dataset(1)]);
    heads.observe('freiburg', peer.take());
    expect(heads.missing(ACCOUNT, {}).get('freiburg')?.changes).toBe(1);
  });

  it('are counted as entries if the node does not report the items', () => {
    const heads = new NodeAccountLogPositionTracker();
    heads.observe('brno', [{ ...KEY, seq: 7 }]);
    const missing = heads.missing(ACCOUNT, has(3)).get('brno');
    expect(missing?.changes).toBe(4);
    expect(missing && describeStrandedChanges(missing)).toBe('4 changes');
    expect(describeStrandedChanges({ changes: 1, things: undefined })).toBe('1 change');
  });

  it('are tracked within limits for the whole network, dropping first what was reported longest ago', () => {
    const heads = new NodeAccountLogPositionTracker({ itemsMax: 2 });
    const report = (account: number, seq: number) =>
      heads.observe('brno', [{ ...KEY, account: id(account), seq, things: [{ kind: 'history', id: id(9), seq }] }]);
    const countChanges = () => [1, 2, 3, 4].map((account) => heads.missing(id(account), {}).get('brno')?.changes);
    for (const account of [1, 2]) for (const seq of [5, 6, 7]) report(account, seq);
    expect(countChanges()).toEqual([1, 1, undefined, undefined]);
    report(1, 8);
    report(3, 7);
    expect(countChanges()).toEqual([1, 7, 1, undefined]);
    report(4, 7);
    expect(countChanges()).toEqual([8, 7, 1, 1]);
    report(2, 20);
    expect(countChanges()).toEqual([8, 8, 7, 1]);
  });

  it('are reported within limits, preferring the latest, with the remaining accounts in the next heartbeat', async () => {
    const peer = await node();
    const many = HEARTBEAT_CHANGES_PER_ACCOUNT_MAX + 5;
    peer.write(Array.from({ length: many }, (_, index) => dataset(index)));
    const [head] = peer.take();
    expect(head?.things).toHaveLength(HEARTBEAT_CHANGES_PER_ACCOUNT_MAX);
    expect(head?.things?.at(-1)).toEqual({ kind: 'dataset', id: id(many - 1), seq: many });
    const accounts = HEARTBEAT_CHANGED_USER_ITEMS_MAX / HEARTBEAT_CHANGES_PER_ACCOUNT_MAX + 1;
    for (let account = 0; account < accounts; account++) {
      const entries = Array.from({ length: HEARTBEAT_CHANGES_PER_ACCOUNT_MAX }, (_, index) => dataset(index));
      peer.write(entries, { account: id(account) });
    }
    expect(peer.take()).toHaveLength(accounts - 1);
    expect(peer.take()).toHaveLength(1);
    expect(peer.take()).toEqual([]);
  });

  it('exclude entries written by other nodes', async () => {
    const peer = await node();
    peer.write([dataset(1)], { own: false });
    expect(peer.take()).toEqual([]);
  });
});
