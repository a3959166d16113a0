import { expect, it } from 'vitest';
import { HistoryUpdateQueue } from '../../../../../node/data/histories/update-queue.js';

it('keeps a minute of constant changes below the 100 requests that the client allows, and loses none', () => {
  const queue = new HistoryUpdateQueue();
  const ids = ['current', 'a', 'b', 'c'];
  const sent: string[] = [];
  for (let now = 0; now < 60_000; now += 200) {
    for (const id of ids) queue.add(id, now);
    sent.push(...queue.take('current', now));
  }
  expect(sent.slice(0, 4)).toEqual(ids);
  expect(sent.length).toBeLessThan(100);
  expect(queue.take('current', 90_000).sort()).toEqual(ids.toSorted());
});

it('does not delay the current history for changes in others', () => {
  const queue = new HistoryUpdateQueue();
  for (let count = 0; count < 50; count++) {
    queue.add('other', 0);
    queue.take('current', 0);
  }
  queue.add('current', 0);
  expect(queue.take('current', 0)).toEqual(['current']);
});

it('leaves a page time to replace the history that it has deleted', () => {
  const queue = new HistoryUpdateQueue();
  queue.add('gone', 0, { isDeleted: true });
  expect([queue.take('next', 1000), queue.take('next', 5000)]).toEqual([[], ['gone']]);
});
