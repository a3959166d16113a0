/** Entry point of the repository's worker thread, which verifies and applies log entries and derives usage rows. */
import { createLogSegmentAuthenticator } from '../../protocol/log/segment-trust.js';
import { openAccountLog } from '../../protocol/log/store-account-log.js';
import type { MaterialisedAccountView } from '../../protocol/log/view.js';
import { UsageCollectorCheckpoints } from '../../protocol/ops/usage/checkpoints.js';
import { readNextUsageRows } from '../../protocol/ops/usage/log-reader.js';
import { StoredAccountLogReader } from '../../protocol/ops/usage/stored-log.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { systemRandom } from '../../protocol/runtime/random.js';
import { runStoreWorker, type StoreWorkerDeps } from '../../protocol/runtime/store/store-worker.js';
import {
  type AccountWithErasure,
  type LogThreadCalls,
  type LogThreadOwnerCalls,
  type LogThreadSettings,
  type NodeNames,
  RECEIVED_ENTRIES_MARKER,
  type ReceivedEntriesMarker,
} from './log-thread-calls.js';

function sign(): never {
  throw new Error('the repository writes no log entries');
}

async function open(
  { store, log, owner }: StoreWorkerDeps<LogThreadOwnerCalls>,
  { coordinator, ...options }: LogThreadSettings,
): Promise<LogThreadCalls> {
  const erased = new Set<string>();
  const noteErasure = ([account, isErased]: AccountWithErasure) => {
    if (isErased) erased.add(account);
    else erased.delete(account);
    return account;
  };
  const accounts = await openAccountLog(
    {
      store,
      log,
      clock: systemClock,
      random: systemRandom,
      leases: { current: () => undefined },
      secrets: undefined,
      releaseGate: undefined,
      isErased: (account) => erased.has(account),
      trust: createLogSegmentAuthenticator({
        signer: { peerId: coordinator, sign },
        coordinator: () => coordinator,
        origin: undefined,
      }),
      withReceived: (segment, node): ReceivedEntriesMarker[] => [
        { ns: RECEIVED_ENTRIES_MARKER, key: '', value: '', segment, node },
      ],
    },
    options,
  );
  accounts.needs.onNeeded((blobs) => owner.notify('blobsNeeded', blobs));
  // The thread before this one may have ended during a rebuild.
  owner.notify('rebuildsChanged', undefined);
  accounts.rebuilds?.onChange((status) => owner.notify('rebuildsChanged', status));
  const usageSource = {
    vector: (account: string) => accounts.vector(account),
    view: (account: string) => accounts.view(account, { inPassing: true }),
    // This query first rebuilds all outdated accounts but the erased ones, which only the main thread can list.
    ownerOf: (id: string) => owner.call('ownerOf', id),
  };
  const stored = new StoredAccountLogReader({ store, log: () => usageSource }, options);
  const cachedNames: NodeNames = new Map();
  return {
    receive(account, run) {
      noteErasure(account);
      return accounts.receive(run);
    },
    async records(account, kinds) {
      const view = (await accounts.view(noteErasure(account), { inPassing: true })) as MaterialisedAccountView;
      return kinds.flatMap((kind) => [...view.list(kind)].flatMap(({ id }) => view.storedOf(kind, id) ?? []));
    },
    interruptRebuilds: () => accounts.interrupt?.(),
    unload: async (account) => accounts.unload?.(noteErasure(account)),
    async readUsageRows(account, { uncommitted, ...given }, corrections) {
      for (const [peer, name] of corrections) cachedNames.set(peer, name);
      const names: NodeNames = new Map();
      const nameOf = (peer: string) => names.set(peer, cachedNames.get(peer)).get(peer);
      const notes = new UsageCollectorCheckpoints(new UsageCollectorCheckpoints(store, uncommitted));
      const rows = await readNextUsageRows({ ...given, log: stored, notes, nameOf }, noteErasure(account));
      return { ...rows, written: notes.written, names };
    },
  };
}

void runStoreWorker(open);
