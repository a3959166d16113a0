/**
 * Tests standby logic: how numbers are divided between machines, how account versions merge, and what counts as
 * confirmed.
 */
import { expect, it } from 'vitest';
import { bumpAccountRevisions, mergeDirectoryAccountVersions } from '../../../coordinator/directory/account-merge.js';
import { getNextCoordinatorSerialNumber, mergeSerialNumberCounters } from '../../../coordinator/directory/counters.js';
import { UnconfirmedStandbyChangeQueue } from '../../../coordinator/standby/feed.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { systemRandom } from '../../../protocol/runtime/random.js';

it('gives consecutive coordinator machines disjoint numbers from any starting point', () => {
  for (let seat = 0; seat < 20; seat++) {
    const numbersOf = (owner: number) =>
      Array.from({ length: 50 }, (_, last) => getNextCoordinatorSerialNumber(last, owner));
    expect(numbersOf(seat).filter((number, last) => number <= last || numbersOf(seat + 1).includes(number))).toEqual(
      [],
    );
  }
});

it('retains the highest numbers that a former coordinator issued when it copies the counters', () => {
  const own = { term: 1, epoch: 9, nodeNumber: 17, revocation: 0, receipt: 9 };
  const merged = mergeSerialNumberCounters(
    Buffer.from(JSON.stringify(own)),
    JSON.stringify({ ...own, term: 2, nodeNumber: 10, receipt: 2 }),
  );
  expect(JSON.parse(merged)).toMatchObject({ term: 2, nodeNumber: 17, receipt: 9 });
});

it("merges one machine's new password with the other's new name and home, in either order", () => {
  const base = { email: 'a@example.org', username: 'ada', passwordHash: 'old', home: 'a', epoch: 1, sessionsAfter: 0 };
  const first = bumpAccountRevisions(base, { ...base, passwordHash: 'new', username: 'ada-1', sessionsAfter: 5 }, 1);
  const second = bumpAccountRevisions(base, { ...base, username: 'ada-2', home: 'b', epoch: 2 }, 2);
  const merged = mergeDirectoryAccountVersions(first, second);
  expect(merged).toMatchObject({ passwordHash: 'new', username: 'ada-2', home: 'b', sessionsAfter: 5 });
  expect(mergeDirectoryAccountVersions(second, first)).toEqual(merged);
  expect(mergeDirectoryAccountVersions(merged, base)).toEqual(merged);
});

it('treats neither a read nor a cursor from before a reset as a confirmation', async ({ signal }) => {
  const feed = new UnconfirmedStandbyChangeQueue<string>({ clock: systemClock, random: systemRandom });
  const begun = await feed.poll({ isStored: true }, signal);
  feed.add('first');
  const read = await feed.poll({ after: begun.next, isStored: true }, signal);
  expect(read.items).toEqual(['first']);
  await feed.poll({ after: read.next, isStored: false }, signal);
  expect(await feed.isConfirmedWithin(1)).toBe(false);
  feed.reset();
  expect((await feed.poll({ after: read.next, isStored: true }, signal)).items).toBeNull();
  expect(await feed.isConfirmedWithin(1)).toBe(false);
});
