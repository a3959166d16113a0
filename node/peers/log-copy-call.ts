/** Serves the coordinator's request to copy an account's log before the account moves to this node. */
import { copyAccountLogCall } from '../../protocol/calls/handover.js';
import { drainAndReceiptErrors } from '../../protocol/calls/handover-errors.js';
import { defineRpcHandler, type RpcHandler } from '../../protocol/wire/rpc.js';
import type { AccountHomeManager } from '../network/homes/homes.js';

export function createLogCopyHandler(homes: Pick<AccountHomeManager, 'copyLog'>, coordinator: string): RpcHandler {
  return defineRpcHandler(copyAccountLogCall, async ({ account, home }, { peer, signal }) => {
    if (peer !== coordinator) throw drainAndReceiptErrors('no-copy', { account });
    return homes.copyLog(account, home, signal);
  });
}
