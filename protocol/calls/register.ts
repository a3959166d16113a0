/**
 * `/galaxy/register/1`: one long-lived stream from each node to the coordinator. The node says hello, then sends a digest
 * each second; the coordinator welcomes or refuses, then sends what the node must know at once. Nothing of it is the
 * only way to learn something: after a lost stream the node asks for members (`/galaxy/members/1`) and leases
 * (`/galaxy/directory/1`, `leases`) anew. See docs/protocol/register.md.
 */
import { z } from 'zod';
import { THING_KINDS } from '../account/things.js';
import { defineChannel } from '../wire/channel.js';
import { reachability } from './join.js';
import { memberVersion } from './members.js';
import { entityId, multiaddrs, nonce, peerId, publicUrl, time, token, version, words } from './shapes.js';
// Loaded with the calls, so that the calling side knows the errors that the other side throws by code.
import './register-errors.js';
import { rosterToken } from '../trust/roster.js';

const storeId = z.string().regex(/^[0-9a-f]{32}$/);
const mark = z.number().int().nonnegative();
/** Earlier starts that a hello names: the newest, the last one that was welcomed, and one that the coordinator asked for. */
export const HELLO_STARTS_MAX = 20;

export const peerLoad = z.object({
  state: z.enum(['joining', 'serving', 'draining', 'drained']),
  slots: z.number().int().nonnegative(),
  queued: z.number().int().nonnegative(),
  running: z.number().int().nonnegative(),
  freeBytes: z.number().int().nonnegative(),
  /** What its own users may still write; `freeBytes` is for copies of others. Older nodes do not say it. */
  roomBytes: z.number().int().nonnegative().optional(),
  /** Accepted here and not yet safe. */
  atRiskBytes: z.number().int().nonnegative(),
  /** Rises by one with each digest of a process. */
  sequence: z.number().int().nonnegative(),
});

export const hello = z.object({
  kind: z.literal('hello'),
  /** The number of this start; fsynced by the node before it is sent. */
  boot: z.number().int().positive(),
  /** Drawn at each start. */
  bootNonce: nonce,
  storeId,
  /** Earlier starts of this data folder and how far each came; see protocol/runtime/store/lineage.ts. Absent: an older version. */
  starts: z.array(z.object({ nonce, mark })).max(HELLO_STARTS_MAX).optional(),
  /** How far this one has come. */
  mark: mark.optional(),
  /** The coordinator's own word on how far it was; see protocol/trust/witness.ts. */
  witness: token.optional(),
  /** The newest roster that the node has; see protocol/trust/roster.ts. */
  roster: rosterToken.optional(),
  /** The node's clock. */
  time,
  version,
  /** The oldest version that it works with; see protocol/wire/versions.ts. */
  oldest: version.optional(),
  publicUrl: publicUrl.nullable(),
  addresses: multiaddrs,
  /** What it offers for copies of others. */
  capacityBytes: z.number().int().nonnegative(),
  /** It takes guest segments; older versions refuse them. */
  readsGuests: z.boolean().optional(),
  credential: token,
  members: memberVersion,
});
export type HelloMessage = z.output<typeof hello>;

export const HEADS_PER_DIGEST_MAX = 500;

/** Things of one head, and of all heads of one digest. */
export const HEAD_THINGS_MAX = 100;
export const DIGEST_THINGS_MAX = 5000;

/** The last entry that the sender wrote for an account. */
export const accountHead = z.object({
  account: entityId,
  epoch: z.number().int().nonnegative(),
  writer: z.string().regex(/^[0-9a-f]{16}$/),
  seq: z.number().int().positive(),
  /**
   * What the entries since the last word changed, as a person counts it (protocol/account/things.ts), each with the seq of
   * the last entry that did. Beyond the bound the latest are named.
   */
  things: z
    .array(z.object({ kind: z.enum(THING_KINDS), id: entityId, seq: z.number().int().positive() }))
    .max(HEAD_THINGS_MAX)
    .optional(),
});
export type AccountHead = z.output<typeof accountHead>;

export const digest = peerLoad.extend({
  kind: z.literal('digest'),
  publicUrl: publicUrl.nullable(),
  /** Peers that follow this node's journal. */
  logPartners: z.array(peerId).max(8),
  /** How far this node wrote each account that changed since the digest before: what is missing elsewhere is then known. */
  heads: z.array(accountHead).max(HEADS_PER_DIGEST_MAX),
  mark: mark.optional(),
  /**
   * Everything that this node wrote until then, and what others wrote for accounts at home here, is in that store of the
   * repository; and it counts on nobody's copy of what no account here needed then. Absent: not yet, or an older version.
   */
  written: z.object({ until: time, storeId }).optional(),
});

/** A command was carried out, or why not. */
export const commandDone = z.object({
  kind: z.literal('done'),
  command: z.number().int().positive(),
  code: z.string().max(128).optional(),
});

/** Node → coordinator. */
export const registerUp = z.discriminatedUnion('kind', [hello, digest, commandDone]);
export type RegisterUp = z.output<typeof registerUp>;

/** `digest` covers the coordinator's tombstones, and `progress` changes with each confirmation. Older versions send none. */
const erasureNews = z.object({ digest: z.string().max(64), progress: mark });
export type ErasureNews = z.output<typeof erasureNews>;

export const welcome = z.object({
  kind: z.literal('welcome'),
  /** The coordinator's own. Absent: 0.1.0. */
  version: version.optional(),
  /** A renewed credential, when it was due. */
  credential: token.optional(),
  /** How often to send digests. */
  digestIntervalMs: z.number().int().positive(),
  networkUrl: z.string().max(512),
  /** PeerId of the repository: the coordinator's own. */
  repository: peerId,
  /** The repository's store: with another one, what it confirmed before is gone. */
  repositoryStore: storeId.optional(),
  /** Rises when the coordinator was restored from a backup: what it forgot is told to it. */
  term: z.number().int().positive().optional(),
  /** To be kept, and shown at the next hello. */
  witness: token.optional(),
  roster: rosterToken.optional(),
  erasures: erasureNews.optional(),
  time,
  members: memberVersion,
});

export const refused = z.object({
  kind: z.literal('refused'),
  code: z.string().max(128),
  data: z.record(z.string().max(64), z.union([words, z.number(), z.boolean()])),
  message: words,
});

/** How one other member is doing; sent on change, at most each second. */
export const peerStatus = z.object({
  peerId,
  state: z.enum(['joined', 'joining', 'serving', 'draining', 'drained', 'revoked']),
  /** The start of its last registration: another one means that nothing it ran before runs any more. Absent: it never registered. */
  boot: z.number().int().nonnegative().optional(),
  /** The node's store at that registration: with another one, what it confirmed before is gone. */
  storeId: storeId.optional(),
  /** Answers at the moment. */
  routable: z.boolean(),
  /** It went away for a while, and said that it is back by then. */
  awayUntil: time.optional(),
  addresses: multiaddrs,
  publicUrl: z.string().max(512).nullable(),
  /** As in its last hello. */
  readsGuests: z.boolean().optional(),
  /** The version in its last hello. Coordinators before 0.3.0 omit it. */
  version: version.optional(),
  capacityBytes: z.number().int().nonnegative(),
  freeBytes: z.number().int().nonnegative(),
  slots: z.number().int().nonnegative(),
  queued: z.number().int().nonnegative(),
  running: z.number().int().nonnegative(),
});
export type PeerStatus = z.output<typeof peerStatus>;

export const command = z.object({
  kind: z.literal('command'),
  id: z.number().int().positive(),
  do: z.discriminatedUnion('what', [
    /** This node is no longer the home: seal the segment, push the tail, redirect to the new home. */
    z.object({ what: z.literal('seal'), account: entityId, to: peerId, epoch: z.number().int().nonnegative() }),
    /** This node is the new home: take the account over from the holders of its log. */
    z.object({
      what: z.literal('adopt'),
      account: entityId,
      /** The former home; this node itself when only the lease is new. */
      from: peerId,
      lease: token,
      /** As `leases` of `/galaxy/directory/1` says it. */
      preferred: peerId.optional(),
    }),
  ]),
});
export type Command = z.output<typeof command>['do'];

/** Coordinator → node. */
export const registerDown = z.discriminatedUnion('kind', [
  welcome,
  refused,
  z.object({ kind: z.literal('members'), version: memberVersion, tokens: z.array(token).max(1000) }),
  z.object({ kind: z.literal('peers'), peers: z.array(peerStatus).max(1000) }),
  /** The public URL was fetched just now. */
  z.object({ kind: z.literal('reachable'), url: reachability }),
  /** Sent each second when there is nothing else, so that the node knows that the coordinator is there. */
  z.object({
    kind: z.literal('beat'),
    time,
    witness: token.optional(),
    roster: rosterToken.optional(),
    erasures: erasureNews.optional(),
  }),
  command,
]);
export type RegisterDown = z.output<typeof registerDown>;

export const registerChannel = defineChannel({ protocol: 'register', up: registerUp, down: registerDown });
