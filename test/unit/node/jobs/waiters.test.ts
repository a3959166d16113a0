import { expect, it } from 'vitest';
import { WaitingJobIndex } from '../../../../node/jobs/queue/waiters.js';

/** Lets the inputs become ready one by one, and returns how many remained each time that the job was looked at. */
function listLooks(count: number, finished: string[] = []): number[] {
  const waiters = new WaitingJobIndex();
  const pending = new Set(Array.from({ length: count }, (_, index) => `input ${index}`));
  const looks: number[] = [];
  const look = () => {
    waiters.leave('report');
    waiters.wait('report', 'job', [...finished, ...pending], (id) => pending.has(id));
    looks.push(pending.size);
  };
  look();
  for (const id of pending) {
    pending.delete(id);
    if (waiters.settle('job', id).includes('report')) look();
  }
  return looks;
}

it('a job with a few inputs is looked at after each', () => {
  expect(listLooks(3)).toEqual([3, 2, 1, 0]);
});

it('the looks at a job with 10,000 inputs are few, and the last comes after its last input', () => {
  const finished = Array.from({ length: 1000 }, (_, index) => `finished ${index}`);
  const looks = listLooks(10_000, finished);
  expect([looks.length < 50, looks.at(-1)]).toEqual([true, 0]);
});
