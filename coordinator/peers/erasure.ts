/** The coordinator's answers to the erasure calls of `/galaxy/deletion/1`. */
import { erasureCalls, HOLDERS_PAGE_MAX, TOMBSTONES_PAGE_MAX } from '../../protocol/calls/erasure.js';
import type { Tombstones } from '../../protocol/erasure/tombstones.js';
import { type AnsweredCall, answer } from '../../protocol/wire/rpc.js';
import type { Erasures } from '../repository/erasures.js';

export function erasureAnswers({
  erasures,
  tombstones,
}: {
  erasures: Erasures;
  tombstones: Tombstones;
}): AnsweredCall[] {
  const empty = () => ({});
  return [
    answer(erasureCalls.check, ({ account }, { peer }) => erasures.check(peer, account)),
    answer(erasureCalls.order, async ({ order }, { peer }) => ({ tombstone: await erasures.countersign(peer, order) })),
    answer(erasureCalls.list, async ({ after = '' }) => {
      const rest = tombstones.countersigned().filter(({ account }) => account > after);
      return { tombstones: rest.slice(0, TOMBSTONES_PAGE_MAX).map(({ token }) => token) };
    }),
    answer(erasureCalls.restore, (request) => erasures.accept(request.tombstones).then(empty)),
    answer(erasureCalls.addFiles, ({ account, blobs }) => erasures.addFiles(account, blobs).then(empty)),
    answer(erasureCalls.confirm, (report, { peer }) => erasures.confirm(peer, report).then(empty)),
    answer(erasureCalls.files, async ({ account, after }) => ({ blobs: await erasures.unsharedFiles(account, after) })),
    answer(erasureCalls.holders, async ({ account, offset }) => ({
      holders: (await erasures.holders(account)).slice(offset, offset + HOLDERS_PAGE_MAX),
    })),
  ];
}
