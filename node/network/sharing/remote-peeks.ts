/**
 * Exchanges peeks with other nodes, which saves sending the first MiB of each file. A peek cannot be verified, so only
 * nodes that have written the account's log are asked, and the node of a linked file.
 */
import { type DatasetPrimaryFile, getPrimaryFile } from '../../../protocol/account/entries.js';
import { getDatasetContent } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { PEEKS_PER_CALL_MAX, type PeekQuery } from '../../../protocol/calls/sharing.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { type Clock, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { DatasetPeeks, PeekRequest, RemotePeekSource } from '../../data/datasets/peeks.js';

/** Even if all are silent, a response must have time left to ask the other holders. */
const WRITERS_ASKED_MAX = 2;
const CALL_TIMEOUT_MS = 2000;
/** A node responds with the peeks that it has computed in this time, so that its caller does not time out. */
const COMPUTE_MS_MAX = 1000;
/** Leaves half of the protocol's streams to its other calls. */
const CONCURRENT_CALLS_MAX = 8;

export interface RemotePeekClientDeps {
  accountLog: Pick<AccountLog, 'writingNodes'>;
  /** Whether the peer is another member that responds. */
  isReachable(peer: string): boolean;
  /** Whether the peer may still hold the account's data. If not, it must not learn of the account's files. */
  mayPlace(account: string, peer: string): boolean;
  call(peer: string, queries: PeekQuery[], signal: AbortSignal): Promise<(string | null)[]>;
  readFirstChunk: RemotePeekSource['readFirstChunk'];
  clock: Clock;
  logger: Logger;
}

export class RemotePeekClient implements RemotePeekSource {
  private readonly calls = new Semaphore(CONCURRENT_CALLS_MAX);

  constructor(private readonly deps: RemotePeekClientDeps) {}

  async ask<T extends PeekRequest>(
    requests: readonly T[],
    onPeek: (request: T, peek: string) => void,
    signal: AbortSignal,
  ): Promise<void> {
    const askInTurn = async (peers: readonly string[], batch: readonly T[]) => {
      let missing = batch;
      for (const peer of peers) missing = await this.askPeer(peer, missing, onPeek, signal);
    };
    const asking: Promise<void>[] = [];
    const getGroup = ({ account, file }: T) => file.linked?.node ?? account;
    for (const [group, example] of new Map(requests.map((one) => [getGroup(one), one]))) {
      const peers = (await this.listPeers(example).catch(this.noteFailure)) ?? [];
      const left = requests.filter((one) => getGroup(one) === group);
      while (left.length > 0) asking.push(askInTurn(peers, left.splice(0, PEEKS_PER_CALL_MAX)));
    }
    await Promise.all(asking);
  }

  readFirstChunk(file: DatasetPrimaryFile, signal: AbortSignal): Promise<Uint8Array | undefined> {
    return this.deps.readFirstChunk(file, signal).catch(this.noteFailure);
  }

  /** Asks for as long as the peer makes progress, and returns the requests that it did not fulfil. */
  private async askPeer<T extends PeekRequest>(
    peer: string,
    requests: readonly T[],
    onPeek: (request: T, peek: string) => void,
    signal: AbortSignal,
  ): Promise<T[]> {
    const left = [...requests];
    const missing: T[] = [];
    while (left.length > 0) {
      const peeks = await this.call(peer, left, signal).catch(this.noteFailure);
      if (!peeks?.length) break;
      for (const [index, request] of left.splice(0, peeks.length).entries()) {
        const peek = peeks[index];
        if (typeof peek === 'string') onPeek(request, peek);
        else missing.push(request);
      }
    }
    return [...missing, ...left];
  }

  private async listPeers({ account, file }: PeekRequest): Promise<string[]> {
    const { accountLog, isReachable, mayPlace } = this.deps;
    if (file.linked) return [file.linked.node].filter(isReachable);
    const writers = (await accountLog.writingNodes?.(account)) ?? [];
    return writers.filter((peer) => isReachable(peer) && mayPlace(account, peer)).slice(0, WRITERS_ASKED_MAX);
  }

  private call(peer: string, requests: readonly PeekRequest[], signal: AbortSignal): Promise<(string | null)[]> {
    const queries = requests.map(({ file, extension, dataset, original }) => ({
      file: file.id,
      extension,
      ...(file.linked && { linkedBy: original ? [original, dataset] : [dataset] }),
    }));
    return runWithTimeout(this.deps.clock, CALL_TIMEOUT_MS, signal, async (limit) => {
      await this.calls.enter(limit);
      return this.deps.call(peer, queries, limit).finally(() => this.calls.leave());
    });
  }

  private readonly noteFailure = (error: unknown): undefined => {
    this.deps.logger.debug({ reason: describeError(error) }, 'failed to get a peek from another node');
  };
}

export interface PeekServerDeps {
  accountLog: Pick<AccountLog, 'ownerOf' | 'view'>;
  blobs: Pick<BlobStore, 'size'>;
  peeks: Pick<DatasetPeeks, 'readLocal'>;
  /** Whether the calling peer may have a blob, or the log of an account. */
  mayHaveBlob(blob: string): Promise<boolean>;
  mayHaveLog(account: string): Promise<boolean>;
  clock: Pick<Clock, 'monotonic'>;
}

/** Computes peeks for a peer, with null for each file that this node lacks or the peer may not have. */
export async function servePeeks(deps: PeekServerDeps, queries: readonly PeekQuery[]): Promise<(string | null)[]> {
  const until = deps.clock.monotonic() + COMPUTE_MS_MAX;
  const peeks: (string | null)[] = [];
  for (const query of queries) {
    const file = await findPermittedFile(deps, query);
    peeks.push((file && (await deps.peeks.readLocal(file, query.extension))) ?? null);
    if (deps.clock.monotonic() >= until) break;
    await yieldToEventLoop();
  }
  return peeks;
}

/** A linked file's path comes from this node's logs, so that a request cannot name another file in its folders. */
async function findPermittedFile(
  { accountLog, blobs, mayHaveBlob, mayHaveLog }: PeekServerDeps,
  { file: id, linkedBy }: PeekQuery,
): Promise<DatasetPrimaryFile | undefined> {
  if (linkedBy === undefined) {
    const size = blobs.size(id);
    return size !== undefined && (await mayHaveBlob(id)) ? { id, size } : undefined;
  }
  for (const dataset of linkedBy) {
    const owner = await accountLog.ownerOf(dataset);
    if (owner === undefined || !(await mayHaveLog(owner))) continue;
    const view = await accountLog.view(owner, { inPassing: true });
    const record = view.get('dataset', dataset);
    const file = record && getPrimaryFile(getDatasetContent(view, record));
    if (file?.linked && file.id === id) return file;
  }
  return undefined;
}
