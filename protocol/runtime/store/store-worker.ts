/** The worker's end of store-thread.ts: gives the worker a store and a logger, and serves the main thread's calls. */
import { parentPort, workerData } from 'node:worker_threads';
import type { LogLineLevel } from '../logging/log-deduplicator.js';
import type { Logger } from '../logging/logger.js';
import { type ClonedError, ThreadCalls, type ThreadHandlers, toClonedError } from '../thread-calls.js';
import { Listeners } from '../waiting/listeners.js';
import { openSharedStoreReader } from './shared-store.js';
import type { KeyValueStore, KeyValueWriteOp } from './store.js';

export interface StoreWorkerData<Settings> {
  folder: string;
  /** The number of failed writes before this worker started. */
  failures: number;
  settings: Settings;
}

export type StoreOwnerCalls = {
  /** `failures` is the number of failed writes that the worker knew of when it computed the operations. */
  commit(ops: readonly KeyValueWriteOp[], failures: number): Promise<void>;
  log(level: LogLineLevel, data: object, error: ClonedError | undefined, message: string): void;
};

export type StoreWorkerCalls = {
  ping(): void;
  writeFailed(failures: number): void;
  close(): Promise<void>;
};

export interface StoreWorkerDeps<Owner extends ThreadHandlers> {
  store: KeyValueStore;
  log: Logger;
  /** Calls the main thread. */
  owner: ThreadCalls<Owner>;
}

/** Runs this thread as the worker of a `StoreThread`. `open` returns the functions that the main thread may call. */
export async function runStoreWorker<Owner extends ThreadHandlers, Settings>(
  open: (deps: StoreWorkerDeps<Owner>, settings: Settings) => Promise<ThreadHandlers>,
): Promise<void> {
  const port = parentPort;
  if (port === null) throw new Error('this script must run as a worker thread');
  const data = workerData as StoreWorkerData<Settings>;
  let { failures } = data;
  const calls = new ThreadCalls<StoreOwnerCalls>(port);
  const listeners = new Listeners();
  const store: KeyValueStore = {
    ...(await openSharedStoreReader(data.folder)),
    commit: (ops) => (ops.length === 0 ? Promise.resolve() : calls.call('commit', ops, failures)),
    onFailure: (listener) => listeners.add(listener),
  };
  const own: StoreWorkerCalls = {
    ping: () => {},
    writeFailed: (count) => {
      failures = count;
      listeners.tell(undefined);
    },
    close: () => store.close().finally(() => port.close()),
  };
  const owner = calls as unknown as ThreadCalls<Owner>;
  const handlers = { ...(await open({ store, log: createForwardingLogger(calls, {}), owner }, data.settings)), ...own };
  port.on('message', (messages) => calls.dispatch(messages, handlers));
}

/** Returns a logger that writes through the main thread's, which has the level and suppresses duplicates. */
function createForwardingLogger(calls: ThreadCalls<StoreOwnerCalls>, bindings: object): Logger {
  const at =
    (level: LogLineLevel) =>
    ({ err, ...data }: { err?: unknown }, message: string) =>
      calls.notify('log', level, { ...bindings, ...data }, err === undefined ? err : toClonedError(err), message);
  return {
    debug: at('debug'),
    info: at('info'),
    warn: at('warn'),
    error: at('error'),
    child: (more) => createForwardingLogger(calls, { ...bindings, ...more }),
  };
}
