/** The coordinator's handlers for the erasure calls of `/galaxy/deletion/1`. */
import {
  ACCOUNT_ERASURE_HOLDERS_PAGE_MAX,
  ACCOUNT_TOMBSTONES_PAGE_MAX,
  coordinatorAccountErasureCalls,
} from '../../protocol/calls/erasure.js';
import { ACCOUNT_TOMBSTONES_DB_NAMESPACE, type AccountTombstoneStore } from '../../protocol/erasure/tombstones.js';
import { verifySignedErasureOrder } from '../../protocol/trust/erasure.js';
import { defineRpcHandler, type RpcHandler } from '../../protocol/wire/rpc.js';
import type { CoordinatorAccountErasureService } from '../repository/erasures.js';
import type { AccountDirectoryChangeReplicator } from '../standby/second-machine.js';

export function createErasureCallHandlers({
  erasures,
  tombstones,
  secondMachine,
}: {
  erasures: CoordinatorAccountErasureService;
  tombstones: AccountTombstoneStore;
  secondMachine: Pick<AccountDirectoryChangeReplicator, 'secure'>;
}): RpcHandler[] {
  const empty = () => ({});
  return [
    defineRpcHandler(coordinatorAccountErasureCalls.check, ({ account }, { peer }) => erasures.check(peer, account)),
    defineRpcHandler(coordinatorAccountErasureCalls.order, async ({ order }, { peer }) => {
      const tombstone = await erasures.countersign(peer, order);
      await secondMachine.secure(
        [{ ns: ACCOUNT_TOMBSTONES_DB_NAMESPACE, key: verifySignedErasureOrder(order, peer) }],
        'mergeable',
      );
      return { tombstone };
    }),
    defineRpcHandler(coordinatorAccountErasureCalls.list, async ({ after = '' }) => {
      const rest = tombstones.countersigned().filter(({ account }) => account > after);
      return { tombstones: rest.slice(0, ACCOUNT_TOMBSTONES_PAGE_MAX).map(({ token }) => token) };
    }),
    defineRpcHandler(coordinatorAccountErasureCalls.restore, (request) =>
      erasures.accept(request.tombstones).then(empty),
    ),
    defineRpcHandler(coordinatorAccountErasureCalls.addFiles, ({ account, blobs }) =>
      erasures.addFiles(account, blobs).then(empty),
    ),
    defineRpcHandler(coordinatorAccountErasureCalls.confirm, (report, { peer }) =>
      erasures.confirm(peer, report).then(empty),
    ),
    defineRpcHandler(coordinatorAccountErasureCalls.files, async ({ account, after }) => ({
      blobs: await erasures.unsharedFiles(account, after),
    })),
    defineRpcHandler(coordinatorAccountErasureCalls.keptFiles, ({ account }, { signal }) =>
      erasures.countKeptFiles(account, signal),
    ),
    defineRpcHandler(coordinatorAccountErasureCalls.holders, async ({ account, offset }) => ({
      holders: (await erasures.holders(account)).slice(offset, offset + ACCOUNT_ERASURE_HOLDERS_PAGE_MAX),
    })),
  ];
}
