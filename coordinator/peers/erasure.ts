/** The coordinator's handlers for the erasure calls of `/galaxy/deletion/1`. */
import { erasureCalls, HOLDERS_PAGE_MAX, TOMBSTONES_PAGE_MAX } from '../../protocol/calls/erasure.js';
import { TOMBSTONES_NAMESPACE, type Tombstones } from '../../protocol/erasure/tombstones.js';
import { checkErasureOrder } from '../../protocol/trust/erasure.js';
import { type AnsweredCall, answer } from '../../protocol/wire/rpc.js';
import type { Erasures } from '../repository/erasures.js';
import type { SecondMachine } from '../standby/second-machine.js';

export function erasureAnswers({
  erasures,
  tombstones,
  secondMachine,
}: {
  erasures: Erasures;
  tombstones: Tombstones;
  secondMachine?: Pick<SecondMachine, 'secure'>;
}): AnsweredCall[] {
  const empty = () => ({});
  return [
    answer(erasureCalls.check, ({ account }, { peer }) => erasures.check(peer, account)),
    answer(erasureCalls.order, async ({ order }, { peer }) => {
      const tombstone = await erasures.countersign(peer, order);
      await secondMachine?.secure([{ ns: TOMBSTONES_NAMESPACE, key: checkErasureOrder(order, peer) }], 'mergeable');
      return { tombstone };
    }),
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
