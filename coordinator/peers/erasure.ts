/** The coordinator's handlers for the erasure calls of `/galaxy/deletion/1`. */
import { ERASURE_HOLDERS_PAGE_MAX, erasureCalls, TOMBSTONES_PAGE_MAX } from '../../protocol/calls/erasure.js';
import { type AccountTombstoneStore, TOMBSTONES_NAMESPACE } from '../../protocol/erasure/tombstones.js';
import { checkErasureOrder } from '../../protocol/trust/erasure.js';
import { defineRpcHandler, type RpcHandler } from '../../protocol/wire/rpc.js';
import type { AccountErasureCoordinator } from '../repository/erasures.js';
import type { DirectoryChangeReplicator } from '../standby/second-machine.js';

export function createErasureCallHandlers({
  erasures,
  tombstones,
  secondMachine,
}: {
  erasures: AccountErasureCoordinator;
  tombstones: AccountTombstoneStore;
  secondMachine?: Pick<DirectoryChangeReplicator, 'secure'>;
}): RpcHandler[] {
  const empty = () => ({});
  return [
    defineRpcHandler(erasureCalls.check, ({ account }, { peer }) => erasures.check(peer, account)),
    defineRpcHandler(erasureCalls.order, async ({ order }, { peer }) => {
      const tombstone = await erasures.countersign(peer, order);
      await secondMachine?.secure([{ ns: TOMBSTONES_NAMESPACE, key: checkErasureOrder(order, peer) }], 'mergeable');
      return { tombstone };
    }),
    defineRpcHandler(erasureCalls.list, async ({ after = '' }) => {
      const rest = tombstones.countersigned().filter(({ account }) => account > after);
      return { tombstones: rest.slice(0, TOMBSTONES_PAGE_MAX).map(({ token }) => token) };
    }),
    defineRpcHandler(erasureCalls.restore, (request) => erasures.accept(request.tombstones).then(empty)),
    defineRpcHandler(erasureCalls.addFiles, ({ account, blobs }) => erasures.addFiles(account, blobs).then(empty)),
    defineRpcHandler(erasureCalls.confirm, (report, { peer }) => erasures.confirm(peer, report).then(empty)),
    defineRpcHandler(erasureCalls.files, async ({ account, after }) => ({
      blobs: await erasures.unsharedFiles(account, after),
    })),
    defineRpcHandler(erasureCalls.holders, async ({ account, offset }) => ({
      holders: (await erasures.holders(account)).slice(offset, offset + ERASURE_HOLDERS_PAGE_MAX),
    })),
  ];
}
