/** Tests that a view over its memory limit evicts only records that are already on disk. */
import { describe, expect, it } from 'vitest';
import type { StampedAccountRecord } from '../../../../protocol/account/patch.js';
import { AccountRecordIndex } from '../../../../protocol/log/record-index.js';
import { MaterialisedAccountView } from '../../../../protocol/log/view.js';
import { ACCOUNT, toHexEntityId } from '../../../fixtures/protocol/log/fixture.js';

const RECORDS_MAX = 3;
const OLD = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10];

/** Returns a view of ten saved histories over a fake disk whose commits the test completes. */
function smallView() {
  const disk = new Map<string, StampedAccountRecord>();
  const read = (_kind: string, id: string) => disk.get(id) ?? expect.unreachable(`${id} is not on the disk`);
  const view = MaterialisedAccountView.stored(
    ACCOUNT,
    { outlines: new AccountRecordIndex(), times: new Map(), read },
    RECORDS_MAX,
  );
  const changed: StampedAccountRecord[] = [];
  let time = 0;
  const rename = (number: number, name: string) => {
    time += 1;
    const record = view.apply(
      { kind: 'history', id: toHexEntityId(number), creates: true, last: { name } },
      toHexEntityId(time),
      time,
    );
    if (record) changed.push(record);
  };
  const beginCommit = () => {
    const batch = changed.splice(0);
    view.takeNews();
    return () => {
      for (const record of batch) disk.set(record.id, record);
      view.saved();
    };
  };
  const names = () => [...view.list('history')].map(({ name }) => name);
  for (const number of OLD) rename(number, 'old');
  beginCommit()();
  return { view, rename, beginCommit, names };
}

describe('a view at its memory limit', () => {
  it('retains records that an uncommitted batch changed', () => {
    const { rename, names } = smallView();
    for (const number of [11, ...OLD]) rename(number, 'new');
    expect(names()).toEqual(Array(11).fill('new'));
  });

  it('retains records that a later batch changed when an earlier batch is saved', () => {
    const { rename, beginCommit, names } = smallView();
    for (const number of OLD) rename(number, 'first');
    const endFirst = beginCommit();
    for (const number of OLD) rename(number, 'second');
    beginCommit();
    endFirst();
    expect(names()).toEqual(Array(10).fill('second'));
  });

  it('stays within the limit even if a commit is always in progress', () => {
    const { view, rename, beginCommit } = smallView();
    let endLast = beginCommit();
    for (const number of OLD) {
      rename(number, 'new');
      const end = beginCommit();
      endLast();
      endLast = end;
      expect(view.weight).toBeLessThanOrEqual(RECORDS_MAX + 1);
    }
  });
});
