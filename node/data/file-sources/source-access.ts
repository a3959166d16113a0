/** The dependencies and types that the drivers of all file sources share. */
import { join, resolve } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { UrlDownloadDeps, UrlDownloadOptions } from '../../remote/download.js';

export interface FileSourceDeps extends UrlDownloadDeps {
  /** This node's folder for host keys and transfer records. Writing and rclone need it. */
  stateFolder?: string | undefined;
  /** The non-public hosts that a source with `hasUserHost` may reach. The default is none. */
  privateHosts?: readonly string[] | undefined;
  /** The space that must stay free on the disk of `stateFolder`. */
  minFreeBytes?: number | undefined;
  /** How long a server may make no progress, instead of the default of each operation. */
  idleMs?: number | undefined;
}

export interface FileSourceReadOptions extends Omit<UrlDownloadOptions, 'privateHosts'> {
  /** Waits for a remote server after a failure, or throws the error. The read then continues, if it can. */
  awaitRetry?: (error: unknown) => Promise<void>;
}

/** A stream that is opened only when it is needed, and may be opened again. */
export interface FileSourceContent {
  open: () => AsyncIterable<Uint8Array>;
  size?: number | undefined;
}

export interface FileSourceStat {
  isFolder: boolean;
  size: number;
}

/** Content on its way to a driver. `read` fails unless the content is complete. */
export interface MeteredContent {
  size: number | undefined;
  read(): AsyncIterable<Uint8Array>;
  /** Restarts the idle deadline, and reports the progress if it is given. */
  report(progress?: { sent: number; size: number | undefined }): void;
}

/** The steps of one transfer. Paths are relative to the source's root, and have passed `checkSourcePath`. */
export interface FileSourceWriter {
  stat(path: string, signal: AbortSignal): Promise<FileSourceStat | undefined>;
  /** Stores the content where it is not yet visible as `path`, creates missing parents, and returns the stored size. */
  stage(path: string, content: MeteredContent, signal: AbortSignal): Promise<number>;
  /** Gives the staged content its name. Returns false if the name has been taken in the meantime. */
  commit(path: string, signal: AbortSignal): Promise<boolean>;
  /** Removes staged content, also that of an earlier process. Returns true if it was certainly never committed. */
  discard(path: string, signal: AbortSignal): Promise<boolean>;
}

export function getFileSourceStateFolder(dataFolder: string): string {
  return join(resolve(dataFolder), 'file-sources');
}

/** Returns the dependencies for a node's current options. `ApiDeps` is a suitable argument. */
export function getFileSourceDeps(node: {
  clock: Clock;
  options: { dataFolder: string; 'uploads.privateHosts': readonly string[]; 'storage.minFreeBytes'?: number };
}): FileSourceDeps {
  const { clock, options } = node;
  return {
    clock,
    stateFolder: getFileSourceStateFolder(options.dataFolder),
    privateHosts: options['uploads.privateHosts'],
    minFreeBytes: options['storage.minFreeBytes'],
  };
}

export function getStateSubfolder({ stateFolder }: FileSourceDeps, name: string): string {
  if (stateFolder === undefined) throw new Error('this file source needs the dependencies from getFileSourceDeps');
  return join(stateFolder, name);
}

/** Whether an operation may succeed later without anybody changing anything. */
export function isRetryableSourceError(error: unknown): boolean {
  return isDomainError(error, 'file-sources/down') || isDomainError(error, 'file-sources/slow');
}
