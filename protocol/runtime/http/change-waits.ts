/**
 * What nodes and the gateway share about the requests with which open pages wait for a change
 * (docs/design/decisions/147-pages-wait.md). They are idle for most of a minute, so they take no ordinary slots.
 */
import { readOpenFileLimit } from './open-files.js';

export const CHANGE_WAIT_PATH = '/history/wait_for_change';
/** The header with which the gateway says that it has room for a wait. Other proxies would run out of slots. */
export const MAY_WAIT_HEADER = 'x-galaxy-may-wait';
export const CHANGE_WAITS_PER_NODE_MAX = 2048;
const CHANGE_WAITS_MAX = 4096;

export function isChangeWait({ method, url }: { method?: string | undefined; url?: string | undefined }): boolean {
  return method === 'GET' && url?.startsWith(`${CHANGE_WAIT_PATH}?`) === true;
}

/** Returns how many pages may wait at this process: half of the connections that it can have (web-connections.ts). */
export function getChangeWaitLimit(): number {
  return Math.min(CHANGE_WAITS_MAX, Math.floor((readOpenFileLimit() ?? Number.POSITIVE_INFINITY) / 4));
}
