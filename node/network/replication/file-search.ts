/**
 * Asks the other holders for blobs, and corrects the ledger from their responses. A blob counts as lost only if every
 * member, the repository and its standby have responded, because any of them may have cached it.
 */
import type { BlobId } from '../../../protocol/blobs/blob.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { type BlobTransferChannel, isHolderReachable, type ReplicaHolder } from './holders.js';
import type { ReplicationLedger } from './ledger.js';

const QUERY_TIMEOUT_MS = 10_000;
const CONCURRENT_QUERIES_MAX = 32;

export interface PossibleFileHolder {
  peer: string;
  name: string;
  isRepository: boolean;
  isReachable: boolean;
}

export interface StandbyFileSource {
  name: string;
  /** Has the standby send the repository those of the blobs that it has. Returns false unless it has done so. */
  recall(blobs: readonly BlobId[], signal: AbortSignal): Promise<boolean>;
}

/** The holders that may have a file: the repository, and every member that has not left. */
export interface PossibleFileHolders extends Pick<BlobTransferChannel, 'have'> {
  list(): PossibleFileHolder[];
  /** Returns the coordinator's standby, if there is one. */
  standby?(): StandbyFileSource | undefined;
}

/** Lists the other members that may have a file. One whose credential has expired cannot be asked, but keeps its files. */
export function listPossibleMemberHolders(
  self: string,
  members: { list(): { peerId: string; name: string }[] },
  peers: { get(peer: string): ReplicaHolder | undefined; status(peer: string): { state: string } | undefined },
): PossibleFileHolder[] {
  return members.list().flatMap(({ peerId: peer, name }) => {
    const state = peers.status(peer)?.state;
    if (peer === self || state === 'drained' || state === 'joined') return [];
    const holder = peers.get(peer);
    return { peer, name, isRepository: false, isReachable: holder !== undefined && isHolderReachable(holder) };
  });
}

export type FileWhereabouts =
  | { is: 'held'; by: PossibleFileHolder[] }
  /** No holder that responded has the blob. `silent` names the others. */
  | { is: 'unknown'; silent: string[] }
  | { is: 'lost' };

export interface FileSearchDeps {
  holders: PossibleFileHolders;
  ledger: Pick<ReplicationLedger, 'find' | 'compare'>;
  clock: Clock;
}

export async function searchForFiles(
  { holders, ledger, clock }: FileSearchDeps,
  blobs: readonly BlobId[],
  signal: AbortSignal,
): Promise<Map<BlobId, FileWhereabouts>> {
  const all = holders.list();
  const confirmed = new Set<string>();
  for (const { confirmations } of (await ledger.find(blobs)).values())
    for (const { peer } of confirmations) confirmed.add(peer);
  const found = new Map<BlobId, PossibleFileHolder[]>();
  const silent = new Set(all.filter(({ isReachable }) => !isReachable).map(({ name }) => name));
  const query = async (holder: PossibleFileHolder, some: readonly BlobId[]) => {
    const ask = async () => {
      const response = await runWithTimeout(clock, QUERY_TIMEOUT_MS, signal, (limit) =>
        holders.have(holder.peer, some, limit),
      );
      for (const blob of response.held) found.set(blob, [...(found.get(blob) ?? []), holder]);
      return response;
    };
    await (confirmed.has(holder.peer) ? ledger.compare(holder.peer, some, ask) : ask()).catch(() =>
      silent.add(holder.name),
    );
  };
  const limit = new Semaphore(CONCURRENT_QUERIES_MAX);
  const queryAll = (isFirstRound: boolean, some: readonly BlobId[]) => {
    const due = all.filter((one) => one.isReachable && (one.isRepository || confirmed.has(one.peer)) === isFirstRound);
    return Promise.all(some.length === 0 ? [] : due.map((holder) => limit.run(() => query(holder, some))));
  };
  // The first round usually finds the blobs, which spares a large network a query to every member.
  await queryAll(true, blobs);
  const listUnfound = () => blobs.filter((blob) => !found.has(blob));
  await queryAll(false, listUnfound());
  const [standby, unfound] = [holders.standby?.(), listUnfound()];
  const repository = all.find(({ isRepository, isReachable }) => isRepository && isReachable);
  if (standby !== undefined && repository !== undefined && unfound.length > 0) {
    const recall = runWithTimeout(clock, QUERY_TIMEOUT_MS, signal, (deadline) => standby.recall(unfound, deadline));
    if (!(await recall.catch(() => false))) silent.add(standby.name);
    await query(repository, unfound);
  }
  signal.throwIfAborted();
  const missing: FileWhereabouts = silent.size > 0 ? { is: 'unknown', silent: [...silent].sort() } : { is: 'lost' };
  return new Map(
    blobs.map((blob) => {
      const by = found.get(blob);
      return [blob, by === undefined ? missing : { is: 'held', by }];
    }),
  );
}
