import { expect, it } from 'vitest';
import { getAccountLogReplicaPeerCount } from '../../../../../node/network/replication/replicators.js';

it('a log has enough partners to reach the required copies without the repository', () => {
  expect([1, 2, 3, 5].map(getAccountLogReplicaPeerCount)).toEqual([2, 2, 3, 5]);
});
