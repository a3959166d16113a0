/**
 * Log entries and records for clean-up: the rules in an institution's log, and their progress in each user's log.
 * Versions before 0.5.0 ignore them. See docs/design/decisions/128-cleanup.md.
 */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  timestampSchema,
} from '../kind.js';

export const CLEANUP_RULE_NAMES = ['purge-deleted', 'expire-unused'] as const;
export type CleanupRuleName = (typeof CLEANUP_RULE_NAMES)[number];
export const CLEANUP_PERIOD_MS = { min: 5000, max: 36_500 * 24 * 3_600_000 };
export const CLEANUP_ITEMS_PER_ENTRY_MAX = 50;

const period = z.number().int().min(CLEANUP_PERIOD_MS.min).max(CLEANUP_PERIOD_MS.max);
const count = z.number().int().nonnegative();
const token = z.string().max(128);
const items = z.array(entityId).max(CLEANUP_ITEMS_PER_ENTRY_MAX);

const ruleSet = z.object({
  id: entityId,
  name: z.enum(CLEANUP_RULE_NAMES),
  /** The only user to whom the rule applies, in place of the general one. */
  user: entityId.optional(),
  /** Null while the rule is off. A new `version` restarts the rule's periods. */
  setting: z
    .object({
      version: entityId,
      periodMs: period,
      noticeMs: count,
      setAt: timestampSchema,
      /** The store of the standalone node that set it. The rule applies nowhere else. */
      storeId: token.optional(),
    })
    .nullable(),
});
type RuleSet = Omit<z.output<typeof ruleSet>, 'id'>;
export interface CleanupRuleRecord extends AccountLogRecordBase, RuleSet {}

export const cleanupRuleKind = defineRecordKind<CleanupRuleRecord, RuleSet>()({
  defaults: {},
  entries: {
    'cleanup_rule.set': defineLogEntryType({
      said: "switches a clean-up rule on or off in an institution's log",
      schema: ruleSet,
      patches: (payload) => [createUpsertPatch('cleanupRule', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});

/** Relates an account's counted time to the running time of its home node. */
const reading = z.object({
  epoch: count,
  serial: count,
  node: token,
  storeId: token,
  countedMs: count,
  runningMs: count,
  /** Whether the network had members that record no use. */
  isMixed: z.boolean(),
  /** Whether a history can expire, so that its use must be recorded. */
  tracksUse: z.boolean(),
  /** Whether no time counts, because the user cannot sign in. */
  isLockedOut: z.boolean(),
  /** The boot number up to which an older release last ran on the home's folder, or 0. Absent up to 0.5.0. */
  olderRun: count.optional(),
  /** A new value restarts the periods of that rule. */
  starts: z.object({ 'purge-deleted': token, 'expire-unused': token }),
});
export type CleanupClockReading = z.output<typeof reading>;

/** An account has at most one, with the account's id. */
export interface CleanupClockRecord extends AccountLogRecordBase {
  reading: CleanupClockReading;
}

export const cleanupClockKind = defineRecordKind<CleanupClockRecord, { reading: CleanupClockReading }>()({
  defaults: {},
  entries: {
    'cleanup.counted': defineLogEntryType({
      said: 'records the time that has counted towards the periods of clean-up rules; the latest home wins',
      schema: z.object({ id: entityId, reading }),
      patches: ({ id, reading: value }) => [
        { kind: 'cleanupClock', id, creates: true, best: { reading: { rank: [value.epoch, value.serial], value } } },
      ],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});

/** An item has had this `state` since the counted time `sinceMs`. `use` is the stamp of the last use before then. */
const timer = z.object({ state: token, sinceMs: count, use: token.optional(), notice: entityId.optional() });
export type CleanupTimer = z.output<typeof timer>;

/** Has the id of its history or dataset. It is a separate record, so that it never changes that item's update time. */
export interface CleanupItemRecord extends AccountLogRecordBase {
  timer?: CleanupTimer | null;
  usedAt?: number;
  /** The last rule that has deleted or purged the item. */
  removedBy?: CleanupRuleName;
}

export const cleanupItemKind = defineRecordKind<CleanupItemRecord, object>()({
  defaults: {},
  entries: {
    'cleanup.timed': defineLogEntryType({
      said: 'starts the periods of histories and datasets; null stops one',
      schema: z.object({ timers: z.record(entityId, timer.nullable()) }),
      patches: ({ timers }) =>
        Object.entries(timers).map(([id, one]) => ({ kind: 'cleanupItem', id, creates: true, last: { timer: one } })),
      thing: 'nothing',
      blobs: 'none',
    }),
    'cleanup.used': defineLogEntryType({
      said: 'records that a history was used or kept',
      schema: z.object({ id: entityId, usedAt: timestampSchema }),
      patches: (payload) => [createUpsertPatch('cleanupItem', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
    'cleanup.applied': defineLogEntryType({
      said: 'names the rule that caused the preceding deletions or purges',
      schema: z.object({ rule: z.enum(CLEANUP_RULE_NAMES), periodMs: period, histories: items, datasets: items }),
      patches: ({ rule, histories }) =>
        histories.map((id) => ({ kind: 'cleanupItem', id, creates: true, last: { removedBy: rule } })),
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});

/** Has the id of its notification. */
export interface CleanupNoticeRecord extends AccountLogRecordBase {
  histories: string[];
  /** Whether a mail server has accepted the notice. */
  isMailed?: true;
  /** The counted time from which the notice runs. */
  startMs?: number;
}

export const cleanupNoticeKind = defineRecordKind<CleanupNoticeRecord, object>()({
  defaults: { histories: [] },
  entries: {
    'cleanup.noticed': defineLogEntryType({
      said: 'records a notice that histories will expire, its delivery by e-mail, or the start of its period',
      schema: z.object({
        id: entityId,
        histories: items.optional(),
        isMailed: z.literal(true).optional(),
        startMs: count.optional(),
      }),
      patches: (payload) => [createUpsertPatch('cleanupNotice', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
