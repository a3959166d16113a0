import { expect, it } from 'vitest';
import { SwitchableHolderList } from '../../../../../node/network/replication/current-holders.js';
import { FakeHolder, FakeHolders } from './fake-transport.js';

it('the holder list is empty on a standalone node, and notifies listeners of changes', () => {
  const current = new SwitchableHolderList();
  let notifications = 0;
  const release = current.onChange(() => notifications++);
  expect(current.list()).toEqual([]);
  const network = new FakeHolders([new FakeHolder('b')]);
  current.use(network);
  network.changed();
  expect([notifications, current.list().length]).toEqual([2, 1]);
  current.use(undefined);
  network.changed();
  expect([notifications, current.list().length]).toEqual([3, 0]);
  release();
  current.use(network);
  expect(notifications).toBe(3);
});
