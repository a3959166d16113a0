/**
 * What nodes and the gateway share about the requests with which open pages wait for changes
 * (docs/design/decisions/147-pages-wait.md). They are idle most of the time, so they take no ordinary slots.
 */
import { readOpenFileLimit } from './open-files.js';

export const EVENT_STREAM_PATH = '/api/events/stream';
export const CHANGE_WAIT_PATH = '/history/wait_for_change';
/** The header with which a proxying peer says that it has a place for a wait. Without one, it would run out of slots. */
export const MAY_WAIT_HEADER = 'x-galaxy-may-wait';
export const CHANGE_WAITS_PER_NODE_MAX = 2048;
/** A whole campus may share one address. */
export const CHANGE_WAITS_PER_ADDRESS_MAX = 1024;

/** Whether a request is for the event stream, or a single wait for a change. */
export function isChangeWait({ method, url = '' }: { method?: string | undefined; url?: string | undefined }): boolean {
  const [path] = url.split('?', 1);
  return method === 'GET' && (path === EVENT_STREAM_PATH || path === CHANGE_WAIT_PATH);
}

/** Counts the waits of a program, in total and for each client. */
export class ChangeWaitPlaces {
  private readonly taken = new Map<string, number>();
  private left: number;

  constructor(totalMax: number) {
    // Waits may have half of the connections that a process can have (web-connections.ts).
    this.left = Math.min(totalMax, Math.floor((readOpenFileLimit() ?? Number.POSITIVE_INFINITY) / 4));
  }

  /** Takes a place, and returns a function that frees it, which must be called once. Undefined if none is free. */
  take(client: string, perClientMax: number): (() => void) | undefined {
    if (this.left === 0 || (this.taken.get(client) ?? 0) >= perClientMax) return undefined;
    this.count(client, 1);
    return () => this.count(client, -1);
  }

  private count(client: string, change: 1 | -1): void {
    this.left -= change;
    const count = (this.taken.get(client) ?? 0) + change;
    if (count === 0) this.taken.delete(client);
    else this.taken.set(client, count);
  }
}
