/**
 * This folder defines the requests, responses and errors that peers exchange, one file per protocol.
 * This file defines `/galaxy/register/1`, each node's long-lived stream to the coordinator. The node sends `hello` and
 * then a heartbeat (`digest`) every second; the coordinator welcomes or rejects it and then pushes updates. No update
 * is available only here: after a lost stream the node fetches the members (`/galaxy/members/1`) and its leases
 * (`/galaxy/directory/1`) again. See docs/design/protocol/register.md.
 */
import { z } from 'zod';
import { CHANGED_ACCOUNT_OBJECT_KINDS } from '../account/changed-objects.js';
import type { Clock } from '../runtime/clock.js';
import { EMAIL_DOMAINS_MAX } from '../runtime/text/email-domain.js';
import { getOwnLagMs } from '../runtime/waiting/loop-lag.js';
import { defineChannel } from '../wire/channel.js';
import { publicUrlReachabilitySchema } from './join.js';
import { memberListDigestSchema } from './members.js';
import {
  entityId,
  httpBaseUrlSchema,
  multiaddrs,
  nonce,
  peerId,
  shortTextSchema,
  signedTokenSchema,
  unixMillisSchema,
  version,
} from './shapes.js';
import { nodeRiskReportSchema } from './stop-report.js';
// Registers the error definitions, so that callers can rebuild remote errors from their codes.
import './register-errors.js';
import { coordinatorListTokenSchema } from '../trust/coordinator-list.js';

const storeId = z.string().regex(/^[0-9a-f]{32}$/);
const mark = z.number().int().nonnegative();
/**
 * Maximum number of earlier process starts that a node lists when it registers: the newest, the last that the
 * coordinator accepted, and any that it requested.
 */
export const NODE_REGISTRATION_PAST_BOOTS_MAX = 20;

/** How late the sender's process has recently run, so that the receiver waits longer for it. */
const lagMs = z.number().int().nonnegative().optional();

/** Returns a message's `lagMs` field, which a punctual process omits. */
export function reportLag(clock: Clock): { lagMs?: number } {
  const lagMs = getOwnLagMs(clock);
  return lagMs > 0 ? { lagMs } : {};
}

const volunteerCount = z.number().int().nonnegative();

export const peerLoadSchema = z.object({
  state: z.enum(['joining', 'serving', 'draining', 'drained']),
  slots: z.number().int().nonnegative(),
  queued: z.number().int().nonnegative(),
  running: z.number().int().nonnegative(),
  /** The slots that the running jobs take, if they exceed their number. */
  slotsUsed: z.number().int().nonnegative().optional(),
  /** Cores that the node can lend besides its `slots`. Absent if there are none. */
  spareCores: z.number().int().nonnegative().optional(),
  freeBytes: z.number().int().nonnegative(),
  /** Free space for the node's own users; `freeBytes` is the space for replicas. */
  roomBytes: z.number().int().nonnegative().optional(),
  /** Bytes that the node has accepted but not yet fully replicated. */
  atRiskBytes: z.number().int().nonnegative(),
  /** Absent up to release 0.6.0. */
  risk: nodeRiskReportSchema.optional(),
  /** Set while replication is paused and data is at risk: the age of the oldest such data. */
  withheldAgeMs: z.number().nonnegative().optional(),
  /** Local-only bytes that lack copies because their institution has too few nodes. Not part of `atRiskBytes`. */
  localOnlyBytes: z.number().int().nonnegative().optional(),
  /** The node's connected volunteers, their cores and their running jobs. Absent if there are none. */
  volunteers: z.object({ connected: volunteerCount, cores: volunteerCount, running: volunteerCount }).optional(),
  /** Set while one of them would take a job. */
  hasFreeVolunteer: z.boolean().optional(),
  /** What the node closes to readers without an account: its pages, or its API too. */
  refusesReaders: z.enum(['pages', 'all']).optional(),
  lagMs,
  /** Increases by one with each heartbeat of a process. */
  sequence: z.number().int().nonnegative(),
});

export const nodeRegistrationHelloSchema = z.object({
  kind: z.literal('hello'),
  /** The node's boot counter, which it fsyncs before sending. */
  boot: z.number().int().positive(),
  /** A random value generated at each start. */
  bootNonce: nonce,
  storeId,
  /**
   * Earlier process starts on this data folder with their write counters, from which the coordinator detects a restored
   * or copied folder. See protocol/runtime/store/lineage.ts.
   */
  starts: z.array(z.object({ nonce, mark })).max(NODE_REGISTRATION_PAST_BOOTS_MAX).optional(),
  /**
   * This process's write counter, which advances as it stores data. Used to detect a data folder restored from a
   * backup.
   */
  mark: mark.optional(),
  /** The coordinator's last signed progress record, which lets it detect a restore; see protocol/trust/witness.ts. */
  witness: signedTokenSchema.optional(),
  /** The newest signed coordinator list that the node has. */
  roster: coordinatorListTokenSchema.optional(),
  /** The node's clock. */
  time: unixMillisSchema,
  version,
  /** The oldest peer version that the node supports; see protocol/wire/versions.ts. */
  oldest: version.optional(),
  publicUrl: httpBaseUrlSchema.nullable(),
  addresses: multiaddrs,
  /** Storage that the node offers for other nodes' replicas. */
  capacityBytes: z.number().int().nonnegative(),
  /** Always true. Version 0.6.0 turns failover off unless every member states that it reads temporary homes' segments. */
  readsGuests: z.boolean().optional(),
  credential: signedTokenSchema,
  members: memberListDigestSchema,
  lagMs,
});
export type NodeRegistrationHelloMessage = z.output<typeof nodeRegistrationHelloSchema>;

export const HEARTBEAT_ACCOUNT_LOG_HEADS_MAX = 500;

/** Maximum number of changed items reported for one account in a heartbeat. */
export const HEARTBEAT_CHANGES_PER_ACCOUNT_MAX = 100;
export const HEARTBEAT_CHANGED_USER_ITEMS_MAX = 5000;

/** The last entry that the sender wrote for an account. */
export const accountLogHeadSchema = z.object({
  account: entityId,
  epoch: z.number().int().nonnegative(),
  writer: z.string().regex(/^[0-9a-f]{16}$/),
  seq: z.number().int().positive(),
  /**
   * The user-visible items changed since the last report, each with the seq of its latest change. Only the latest are
   * listed if there are too many.
   */
  things: z
    .array(z.object({ kind: z.enum(CHANGED_ACCOUNT_OBJECT_KINDS), id: entityId, seq: z.number().int().positive() }))
    .max(HEARTBEAT_CHANGES_PER_ACCOUNT_MAX)
    .optional(),
});
export type AccountLogHead = z.output<typeof accountLogHeadSchema>;

export const HEARTBEAT_FAILING_TASKS_MAX = 5;
export const HEARTBEAT_RESUMPTIONS_MAX = 4;
export const HEARTBEAT_ENDED_MEMBERS_MAX = 4;

/** What a node has yet to send to the repository's store `storeId`. */
const deliveryReportSchema = z.object({
  storeId,
  /** The store has all log entries that are older than this. 0 if it has every one, and null if that is not known. */
  lagMs: z.number().int().nonnegative().nullable(),
  /** Whether the node may still send files. */
  isSending: z.boolean(),
});
export type DeliveryReport = z.output<typeof deliveryReportSchema>;

/** Whom a node admits. It only guides newcomers; the node still applies its rules itself. */
export const announcedSignUpRulesSchema = z.object({
  /** Whether newcomers may register with a Galaxy password. */
  takesPasswords: z.boolean(),
  /** Whether they may come through an OpenID provider, a directory or a proxy. */
  hasOwnSignIn: z.boolean(),
  /** The e-mail domains that it admits, or null for all. */
  domains: z.array(z.string().max(255)).max(EMAIL_DOMAINS_MAX).nullable(),
});
export type AnnouncedSignUpRules = z.output<typeof announcedSignUpRulesSchema>;

export const nodeToCoordinatorHeartbeatSchema = peerLoadSchema.extend({
  kind: z.literal('digest'),
  publicUrl: httpBaseUrlSchema.nullable(),
  /** The node's own address, if it signs its institution's users in by a directory or proxy. */
  signInUrl: httpBaseUrlSchema.optional(),
  /** Sent in a stream's first heartbeat, and after each change. */
  signUp: announcedSignUpRulesSchema.optional(),
  /** Peers that follow this node's journal. */
  logPartners: z.array(peerId).max(8),
  /**
   * The latest log position of each account changed since the previous heartbeat, which reveals unreplicated entries.
   */
  heads: z.array(accountLogHeadSchema).max(HEARTBEAT_ACCOUNT_LOG_HEADS_MAX),
  mark: mark.optional(),
  /**
   * The node's watermark for blob deletion. Up to the time `until`, the repository (`storeId`) has all log entries that
   * this node wrote or that belong to its accounts. The node also no longer relies on copies of blobs that its accounts
   * did not reference at that time. `logUntil`, since 0.7.0, asserts only the first, and is more recent. Absent at first.
   */
  written: z.object({ until: unixMillisSchema, logUntil: unixMillisSchema.optional(), storeId }).optional(),
  delivery: deliveryReportSchema.optional(),
  /**
   * The names of the background tasks that keep failing, worst first. The errors stay on the node, because they may
   * name its files and users. Absent if there are none.
   */
  failingTasks: z.array(shortTextSchema).max(HEARTBEAT_FAILING_TASKS_MAX).optional(),
  /** Announcements of nodes that have started since the departure in their credentials. */
  resumptions: z.array(signedTokenSchema).max(HEARTBEAT_RESUMPTIONS_MAX).optional(),
  /** The last announcements of members that have shut down or failed, and that the coordinator does not hear. */
  ended: z.array(signedTokenSchema).max(HEARTBEAT_ENDED_MEMBERS_MAX).optional(),
});

/** Reports that a command has finished. `code` is the error code if it failed. */
export const coordinatorCommandResultSchema = z.object({
  kind: z.literal('done'),
  command: z.number().int().positive(),
  code: z.string().max(128).optional(),
});

/** Messages from a node to the coordinator. */
export const nodeToCoordinatorSchema = z.discriminatedUnion('kind', [
  nodeRegistrationHelloSchema,
  nodeToCoordinatorHeartbeatSchema,
  coordinatorCommandResultSchema,
]);
export type NodeToCoordinatorMessage = z.output<typeof nodeToCoordinatorSchema>;

/** The coordinator's erasure state: `digest` hashes its tombstones, and `progress` changes with each confirmation. */
const erasureState = z.object({ digest: z.string().max(64), progress: mark });
export type AccountErasureSyncDigest = z.output<typeof erasureState>;

export const nodeRegistrationWelcomeSchema = z.object({
  kind: z.literal('welcome'),
  /** The coordinator's version. */
  version: version.optional(),
  /** The node's new membership credential, if the old one was due for renewal. */
  credential: signedTokenSchema.optional(),
  /** Interval at which the node should send heartbeats. */
  digestIntervalMs: z.number().int().positive(),
  networkUrl: z.string().max(512),
  /** PeerId of the repository: the coordinator's own. */
  repository: peerId,
  /** The repository's store id. If it changes, the copies that the repository confirmed earlier no longer count. */
  repositoryStore: storeId.optional(),
  /**
   * The coordinator's term. It increases after a restore or takeover, and nodes then resend what may have been lost.
   */
  term: z.number().int().positive().optional(),
  /** The coordinator's signed progress record, which the node stores and presents in its next hello. */
  witness: signedTokenSchema.optional(),
  roster: coordinatorListTokenSchema.optional(),
  erasures: erasureState.optional(),
  /** Present if a member has imported a Galaxy server. Until then, nodes look for no old ids, links or keys. */
  hasImports: z.boolean().optional(),
  time: unixMillisSchema,
  members: memberListDigestSchema,
  lagMs,
});

export const nodeRegistrationRejectionSchema = z.object({
  kind: z.literal('refused'),
  code: z.string().max(128),
  data: z.record(z.string().max(64), z.union([shortTextSchema, z.number(), z.boolean()])),
  message: shortTextSchema,
});

/** The status of another member, sent when it changes. */
export const peerStatusSchema = z.object({
  peerId,
  state: z.enum(['joined', 'joining', 'serving', 'draining', 'drained', 'revoked']),
  /** The boot number of the peer's last registration, if any. A change means that its previous process has ended. */
  boot: z.number().int().nonnegative().optional(),
  /**
   * The peer's store id at its last registration. If it changes, the copies that the peer confirmed earlier no longer
   * count.
   */
  storeId: storeId.optional(),
  /** Whether the peer is currently responding. */
  routable: z.boolean(),
  /** Announced end of the peer's temporary absence. */
  awayUntil: unixMillisSchema.optional(),
  /** Set once the peer has shut down in order, until it registers again. */
  isStopped: z.boolean().optional(),
  addresses: multiaddrs,
  publicUrl: z.string().max(512).nullable(),
  /** Where the peer signs its institution's users in, if it does. It is not verified, and may be on a private network. */
  signInUrl: httpBaseUrlSchema.optional(),
  /** As in the hello. Only members of 0.6.0 read it. */
  readsGuests: z.boolean().optional(),
  /** The version that the peer last registered with. Absent if it has never registered. */
  version: version.optional(),
  capacityBytes: z.number().int().nonnegative(),
  freeBytes: z.number().int().nonnegative(),
  slots: z.number().int().nonnegative(),
  queued: z.number().int().nonnegative(),
  running: z.number().int().nonnegative(),
  spareCores: peerLoadSchema.shape.spareCores,
});
export type PeerStatus = z.output<typeof peerStatusSchema>;

export const coordinatorCommandSchema = z.object({
  kind: z.literal('command'),
  id: z.number().int().positive(),
  do: z.discriminatedUnion('what', [
    /**
     * The node is no longer the account's home: it must seal the segment, push unreplicated entries and redirect to the
     * new home.
     */
    z.object({ what: z.literal('seal'), account: entityId, to: peerId, epoch: z.number().int().nonnegative() }),
    /** This node is the new home: take the account over from the holders of its log. */
    z.object({
      what: z.literal('adopt'),
      account: entityId,
      /**
       * PeerId of the account's former home node. It is the recipient itself if the account has not moved and only gets
       * a new lease.
       */
      from: peerId,
      lease: signedTokenSchema,
      /** The node to which the account fails back. Absent if that is the node receiving this command. */
      preferred: peerId.optional(),
    }),
  ]),
});
export type CoordinatorAccountCommand = z.output<typeof coordinatorCommandSchema>['do'];

/** Messages from the coordinator to a node. */
export const coordinatorToNodeSchema = z.discriminatedUnion('kind', [
  nodeRegistrationWelcomeSchema,
  nodeRegistrationRejectionSchema,
  z.object({
    kind: z.literal('members'),
    version: memberListDigestSchema,
    tokens: z.array(signedTokenSchema).max(1000),
  }),
  z.object({ kind: z.literal('peers'), peers: z.array(peerStatusSchema).max(1000) }),
  /** The result of the latest check of the node's public URL. */
  z.object({ kind: z.literal('reachable'), url: publicUrlReachabilitySchema }),
  /** The coordinator's heartbeat, sent every second. */
  z.object({
    kind: z.literal('beat'),
    time: unixMillisSchema,
    witness: signedTokenSchema.optional(),
    roster: coordinatorListTokenSchema.optional(),
    erasures: erasureState.optional(),
    /** When a holder last asked for current write reports. */
    reportsWantedAt: unixMillisSchema.optional(),
    hasImports: z.boolean().optional(),
    lagMs,
  }),
  coordinatorCommandSchema,
]);
export type CoordinatorToNodeMessage = z.output<typeof coordinatorToNodeSchema>;

export const nodeRegistrationChannel = defineChannel({
  protocol: 'register',
  up: nodeToCoordinatorSchema,
  down: coordinatorToNodeSchema,
});
