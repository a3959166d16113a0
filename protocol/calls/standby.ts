/**
 * `/galaxy/standby/1`: the calls of members and of the coordinator's two machines. See docs/design/protocol/standby.md.
 */

import { z } from 'zod';
import { defineErrors } from '../runtime/errors.js';
import { coordinatorListTokenSchema } from '../trust/coordinator-list.js';
import { defineCall } from '../wire/rpc.js';
import { entityId, multiaddrs } from './shapes.js';

export const standbyErrors = defineErrors('standby', {
  superseded: {
    kind: 'unavailable',
    say: 'Another coordinator has taken over in term {term}.',
    mend: 'Use that coordinator. The former one becomes its standby.',
  },
  'no-authority': {
    kind: 'unavailable',
    say: 'The coordinator is in contact with only {heard} of {members} members, so its standby may have taken over; nothing was changed.',
    mend: 'Bring more than half of the members back, or revoke those that are lost.',
  },
  'no-second-machine': {
    kind: 'unavailable',
    say: 'The change is in force at this coordinator, but neither its standby nor enough members have confirmed it.',
    mend: 'Repeat the change when the standby or a member is reachable.',
  },
  'deposits-full': {
    kind: 'no-space',
    say: 'This node has reached its limit of directory changes stored for the disconnected standby.',
    mend: 'Start the standby, or run `galaxy-coordinator standby remove`.',
  },
  'not-enrolled': {
    kind: 'forbidden',
    say: "This machine is not the network's standby: it was removed, or another machine has used its enrolment file.",
    mend: 'Run `galaxy-coordinator standby add` at the active coordinator, and set the standby up in an empty folder.',
  },
  'erasure-pending': {
    kind: 'unavailable',
    say: "The erased account is still in the standby's copy of the directory.",
    mend: 'Wait until the standby has caught up with the active coordinator.',
  },
  exists: {
    kind: 'conflict',
    say: 'The network already has a standby.',
    mend: 'Run `galaxy-coordinator standby remove` first.',
  },
  none: {
    kind: 'not-found',
    say: 'The network has no standby.',
    mend: 'Run `galaxy-coordinator standby add` to enrol a standby.',
  },
  passive: {
    kind: 'unavailable',
    say: 'This coordinator is the standby.',
    mend: 'Use the active coordinator, or make this one active with `galaxy-coordinator promote`.',
  },
  'no-copy': {
    kind: 'conflict',
    say: 'This standby has not copied the directory yet; nothing was changed.',
    mend: 'Let the standby connect to the active coordinator. If the active coordinator is lost, restore it from a backup.',
  },
  'bad-file': {
    kind: 'bad-request',
    say: 'The enrolment file {file} cannot be used: {reason}.',
    mend: '`standby add` needs the path of a new file, and `--standby` needs an unchanged copy of that file.',
  },
  etcd: {
    kind: 'unavailable',
    say: 'The etcd cluster cannot be used: {reason}.',
    mend: 'Check etcd and the etcd.* options. Until then a takeover needs `galaxy-coordinator promote`.',
    isList: true,
  },
});

export const STANDBY_SYNC_PAGE_ITEMS = 1000;
/** Approximate page size: a page ends with the item that exceeds it. */
export const STANDBY_SYNC_PAGE_CHARS = 512 * 1024;

const protocol = 'standby';
const count = z.number().int().nonnegative();
const name = z.string().max(128);
const empty = z.object({});
const page = <T extends z.ZodType>(item: T) => z.array(item).max(STANDBY_SYNC_PAGE_ITEMS);

/** A row of the coordinator's store. A null value deletes it. */
const row = z.object({ ns: name, key: z.string().max(1024), value: z.string().nullable() });
export type CoordinatorDirectoryRow = z.output<typeof row>;
export const coordinatorDirectoryRowsSchema = page(row);

const deposit = z.object({ number: count, sealed: z.string().max(STANDBY_SYNC_PAGE_CHARS) });
export type EncryptedAccountDirectoryChange = z.output<typeof deposit>;

/** Exchanges coordinator lists with a member or the active coordinator. Both sides keep the newer one. */
export const exchangeCoordinatorListCall = defineCall({
  protocol,
  name: 'roster',
  request: z.object({ roster: coordinatorListTokenSchema.optional() }),
  response: z.object({ roster: coordinatorListTokenSchema.optional() }),
});

/**
 * A member's request for files that it finds nowhere else. If `isAnswered`, the standby has sent the repository those
 * that it has.
 */
export const recallStandbyFilesCall = defineCall({
  protocol,
  name: 'recall-files',
  request: z.object({ blobs: page(name) }),
  response: z.object({ isAnswered: z.boolean() }),
});

/**
 * Calls with which the coordinator stores directory changes on members while the standby is down. The member saves the
 * coordinator list first.
 * @throws `standby/superseded`
 */
export const offlineStandbyChangeBufferCalls = {
  put: defineCall({
    protocol,
    name: 'deposit',
    request: deposit.extend({ roster: coordinatorListTokenSchema }),
    response: empty,
  }),
  collect: defineCall({
    protocol,
    name: 'collect',
    request: z.object({ roster: coordinatorListTokenSchema, after: count }),
    response: z.object({ deposits: page(deposit) }),
  }),
  release: defineCall({
    protocol,
    name: 'release',
    request: z.object({ roster: coordinatorListTokenSchema, through: count }),
    response: empty,
  }),
} as const;

/** A position in a change feed. The feed's id changes whenever it is reset. */
const cursor = z.object({ feed: name, position: count });
export type StandbyFeedCursor = z.output<typeof cursor>;
/** A request for the changes after a cursor. `isStored` acknowledges everything up to `after`. */
const poll = z.object({ after: cursor.optional(), isStored: z.boolean() });
export type StandbyChangeFeedPollRequest = z.output<typeof poll>;
/**
 * A page of changes. If `items` is null the cursor is unknown, and the caller must compare everything and continue from
 * `next`.
 */
const changes = <T extends z.ZodType>(item: T) =>
  z.object({ items: page(item).nullable(), next: cursor, more: z.boolean() });

const repositoryChange = z.object({ kind: z.enum(['log', 'file']), id: name });
export type ChangedAccountLogOrBlobRef = z.output<typeof repositoryChange>;

const lag = z.object({ changes: count, ms: count }).nullable();
/** How far the standby lags behind a feed. Null during a full comparison. */
export type StandbyFeedLag = z.output<typeof lag>;

/**
 * Calls with which the standby replicates from the active coordinator.
 * @throws `standby/not-enrolled`
 */
export const standbyReplicationCalls = {
  attach: defineCall({
    protocol,
    name: 'attach',
    request: z.object({ machine: z.string().max(64), addresses: multiaddrs, lobby: multiaddrs }),
    response: empty,
  }),
  rows: defineCall({
    protocol,
    name: 'rows',
    request: z.object({ ns: name, after: row.shape.key }),
    response: z.object({ rows: coordinatorDirectoryRowsSchema }),
  }),
  merge: defineCall({
    protocol,
    name: 'merge',
    request: z.object({ rows: coordinatorDirectoryRowsSchema }),
    response: empty,
  }),
  directory: defineCall({
    protocol,
    name: 'directory-changes',
    request: poll,
    response: changes(row).extend({
      roster: coordinatorListTokenSchema,
      hasAuthority: z.boolean(),
      repositoryLag: lag,
    }),
  }),
  repository: defineCall({ protocol, name: 'repository-changes', request: poll, response: changes(repositoryChange) }),
  logs: defineCall({
    protocol,
    name: 'compare-logs',
    request: z.object({ logs: page(z.object({ account: entityId, digest: name })) }),
    response: z.object({ states: page(z.enum(['same', 'different', 'withheld', 'evicted'])) }),
  }),
  files: defineCall({
    protocol,
    name: 'compare-files',
    request: z.object({ blobs: page(name) }),
    response: z.object({ states: page(z.enum(['held', 'missing', 'withheld'])) }),
  }),
} as const;

/** Splits items into pages that fit a message. */
export async function* splitIntoStandbySyncPages<T>(items: AsyncIterable<T> | Iterable<T>): AsyncGenerator<T[]> {
  const pageItems: T[] = [];
  let chars = 0;
  for await (const item of items) {
    chars += JSON.stringify(item).length;
    if (pageItems.push(item) < STANDBY_SYNC_PAGE_ITEMS && chars < STANDBY_SYNC_PAGE_CHARS) continue;
    yield pageItems.splice(0);
    chars = 0;
  }
  if (pageItems.length > 0) yield pageItems;
}

export async function takeFirstStandbySyncPage<T>(items: AsyncIterable<T> | Iterable<T>): Promise<T[]> {
  for await (const first of splitIntoStandbySyncPages(items)) return first;
  return [];
}
