import { expect, it } from 'vitest';
import { SwitchableHolderList } from '../../../../../node/network/replication/current-holders.js';
import { FakeHolder, FakeHolders } from './lanes.js';

it('the holders are nobody while the node is alone, and tell who listens when that changes', () => {
  const current = new SwitchableHolderList();
  let told = 0;
  const release = current.onChange(() => told++);
  expect(current.list()).toEqual([]);
  const network = new FakeHolders([new FakeHolder('b')]);
  current.use(network);
  network.changed();
  expect([told, current.list().length]).toEqual([2, 1]);
  current.use(undefined);
  network.changed();
  expect([told, current.list().length]).toEqual([3, 0]);
  release();
  current.use(network);
  expect(told).toBe(3);
});
