/**
 * Log entries and records for workflow invocations. Derivable data is not stored: job ids derive from the invocation
 * and the step, so a single-job step needs only that job's own entries. An invocation that ran on an imported Galaxy
 * server names them instead.
 */

import { z } from 'zod';
import type { JsonObject } from '../entry.js';
import { INTERMEDIATE_RUNS_INDEX_KEY } from '../intermediates.js';
import { jobStretchSchema, sampleChangeSchema, toLaterEndKey, toRevisedStepKey } from '../invocation-revisions.js';
import {
  type AccountLogRecordBase,
  anyJsonSchema,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  type JobAttemptRank,
  jsonObject,
  timestampSchema,
} from '../kind.js';
import { workflowStepRequirementsSchema } from '../needs.js';

const index = z.string().regex(/^\d{1,5}$/);

const historyItem = z.object({ kind: z.enum(['dataset', 'collection']), id: entityId });

const invocationInput = z.union([
  historyItem,
  // `from` is the dataset from which an enclosing workflow read the value.
  z.object({ kind: z.literal('value'), value: anyJsonSchema, from: entityId.optional() }),
]);
export type InvocationInput = z.output<typeof invocationInput>;

const created = z.object({
  id: entityId,
  createdAt: timestampSchema,
  workflow: entityId,
  /** The workflow version. Its definition is stored in the same log. */
  version: entityId,
  history: entityId,
  /** The UUID and the update time that the invocation had on an imported server. */
  uuid: z.guid().optional(),
  finalUpdateTime: timestampSchema.optional(),
  /** The workflow's inputs, keyed by step index. */
  inputs: z.record(index, invocationInput),
  /** Parameter overrides given at invocation, keyed by step index, with flat names as in the tool form. */
  parameters: z.record(index, jsonObject).optional(),
  /** Values for `${name}` placeholders in the steps' rename actions. */
  replacements: z.record(z.string().max(255), z.string().max(4096)).optional(),
  useCached: z.boolean().optional(),
  /** The tool versions and reference data that the workflow was invoked with. Absent before 0.3.0. */
  needs: workflowStepRequirementsSchema.optional(),
  /** Inputs given as URLs, each with its step. No job is scheduled until all of them have been downloaded. */
  fetched: z.array(z.object({ step: z.number().int().nonnegative(), data: invocationInput })).optional(),
  /** Whether step values that a changed tool no longer accepts are replaced with the tool's defaults. */
  corrected: z.literal(true).optional(),
  /** Whether to delete intermediate datasets once all jobs have succeeded. */
  tidy: z.literal(true).optional(),
  /** Whether the unmarked outputs are intermediates. Only on the outermost invocation. Absent up to 0.6.0. */
  keepsOnlyMarked: z.literal(true).optional(),
  /** Whether to notify the owner when all jobs have finished. */
  told: z.literal(true).optional(),
  /** For a subworkflow: the parent invocation and the index of the subworkflow's step in it. */
  parent: z.object({ invocation: entityId, step: z.number().int().nonnegative() }).optional(),
  /** Set if the subworkflow's `when` condition was false, so that none of its steps run. */
  skipped: z.literal(true).optional(),
  /**
   * For a mapped subworkflow, which runs once per element: the collection, the number of outer levels mapped over, and
   * a `skipped` flag per run.
   */
  runs: z
    .object({
      collection: entityId,
      levels: z.number().int().positive(),
      skipped: z.array(z.boolean()).max(10_000).optional(),
    })
    .optional(),
  /** Marks a run from an archive, and has the changes of samples that it lists, oldest first. Absent up to 0.6.0. */
  importedSampleChanges: z.array(sampleChangeSchema).optional(),
});
type Created = Omit<z.output<typeof created>, 'id'>;

const stepProgress = z.object({
  /** The step's number of jobs. Defaults to 1. */
  jobs: z.number().int().nonnegative().optional(),
  /** Names of the outputs that are implicit collections of the outputs of the step's jobs. */
  implicit: z.array(z.string().max(255)).max(1000).optional(),
  /** The number of outer collection levels in the step's outputs that come from mapping over a subworkflow. */
  runLevels: z.number().int().positive().optional(),
  /** The ids of an imported step, its subworkflow invocation and its outputs. They replace the derived ones. */
  id: entityId.optional(),
  invocation: entityId.optional(),
  /** Also set by a `pick_value` step, which has no job to name its output. */
  outputs: z.record(z.string().max(255), historyItem).optional(),
});
export type InvocationStepProgress = z.output<typeof stepProgress>;

export const STEP_JOB_IDS_PER_PART = 1000;
/** The job ids of imported steps, by `STEP.PART`. Parts are numbered from 0, and only a step's last may be short. */
const stepJobIds = z.record(z.string().regex(/^\d{1,5}\.\d{1,5}$/), z.array(entityId).max(STEP_JOB_IDS_PER_PART));

/**
 * A workflow step that was planned again after the account moved to another home node. Its job ids derive from `base`
 * instead of the invocation's id.
 */
const stepFork = stepProgress.extend({ base: entityId });
/** A step as a revision has planned it. The ids of its new jobs and of its collections derive from `base`. */
const revisedPlan = stepFork.extend({ stretches: z.array(jobStretchSchema).optional() });
export type RevisedStepPlan = z.output<typeof revisedPlan>;

const revision = z.object({
  id: entityId,
  /** Counts from 1. Of two revisions that two home nodes gave the same number, the earlier one holds. */
  number: z.number().int().positive(),
  /** All inputs that differ from those of the request, by step index. */
  inputs: z.record(index, historyItem),
  /** For each step that does not follow the request's plan, the revision whose plan it follows. */
  steps: z.record(index, entityId),
});
export type InvocationRevision = z.output<typeof revision>;

const revisionCause = sampleChangeSchema.extend({
  /** The revision that this one has changed. Absent for the first. */
  follows: entityId.optional(),
  /** The inputs that have samples, before and after the revision: collection ids by step index. */
  before: z.record(index, entityId),
  after: z.record(index, entityId),
  /** For each of these inputs, the one that names its samples. The jobs show that only once the steps are planned. */
  namedBy: z.record(index, z.number().int().nonnegative()).optional(),
  /** The revision whose change this one repeats, because another home node's revision has displaced it. */
  repeats: entityId.optional(),
});
export type RevisionCause = z.output<typeof revisionCause>;

/** Lists invocations with steps replanned by a later home node. Nothing reads it, but its rows are in stored folders. */
const REPLANNED_INVOCATIONS_INDEX_KEY = 'forked';

const ended = z.object({
  id: entityId,
  /** The final scheduling state. `scheduled` means that every step has its jobs or was skipped. */
  state: z.enum(['scheduled', 'cancelled', 'failed']),
  endedAt: timestampSchema,
  /** Galaxy's invocation messages that explain the state: `reason`, `workflow_step_id` (the step index), … */
  messages: z.array(jsonObject).max(100).optional(),
  /**
   * Marks an invocation failure that is ignored if another home node of the account scheduled the same invocation
   * successfully. Since 0.3.0. An import marks the end of an invocation that the old server may still finish.
   */
  yields: z.literal(true).optional(),
  /** The revision that has ended, and the number of repairs by then. A cancellation has neither, and is final. */
  revision: entityId.optional(),
  repairs: z.number().int().positive().optional(),
});
type End = Omit<z.output<typeof ended>, 'id'>;

/** Precedence of conflicting final states. A cancellation wins even if another home node was unaware of it. */
const STATE_PRECEDENCE = { scheduled: 0, failed: 1, cancelled: 2 } as const;

/** The `listedFor` index key of the runs that have a `missingOutput`. */
export const MISSING_OUTPUT_INDEX_KEY = 'with a missing output';

const missingOutput = z.object({
  dataset: entityId,
  /** The index of the outermost workflow's step that made it. */
  step: z.number().int().nonnegative(),
  details: z.string().max(4096),
  /** The value of `countInvocationChanges` for which it holds. */
  changes: z.number().int().nonnegative(),
  at: timestampSchema,
});

export interface InvocationRecord extends AccountLogRecordBase, Created {
  /** Progress by step index. Ordinary single-job steps are omitted. */
  steps: { [index: string]: InvocationStepProgress };
  jobIds?: z.output<typeof stepJobIds>;
  /**
   * Workflow steps that a new home node planned again from its own data after the account moved, by step index. These
   * override `steps`.
   */
  forks?: { [index: string]: z.output<typeof stepFork> };
  /** The user's decisions at pause steps, by step index. True means continue. */
  reviews: { [index: string]: boolean };
  ended?: End;
  tidied: boolean;
  /** The current revision. `inputs`, `reviews`, `ended` and `tidied` are those of this revision. */
  revision?: InvocationRevision;
  /** The change of samples that led to each revision, by its id. */
  causes?: Record<string, RevisionCause>;
  /** The plans and reviews of all revisions, by `toRevisedStepKey`. */
  plans?: Record<string, RevisedStepPlan>;
  laterReviews?: Record<string, boolean>;
  /** The ends after a revision or repair, by `toLaterEndKey`. */
  laterEnds?: Record<string, End>;
  /** A kept output that has no file and cannot be computed again. It turns the end `scheduled` into `failed`. */
  missingOutput?: z.output<typeof missingOutput> | null;
  /** How often a failed job of the run has been replaced. */
  repairs?: number;
  /** The value of `countInvocationChanges` at the last cleanup. */
  tidiedAfter?: number;
  /** The secret part of the link by which the owner last shared the invocation. */
  linkSecret?: string;
}

/** Whether the invocation is fully scheduled but its requested cleanup or notification is still pending. */
export function hasPendingCompletionActions({ tidy, told, tidied, ended }: InvocationRecord): boolean {
  return (tidy || told) === true && !tidied && ended?.state === 'scheduled';
}

/** Whether the invocation is still being scheduled, or has cleanup or a notification pending. */
export function isInvocationInProgress(record: InvocationRecord): boolean {
  return record.ended === undefined || hasPendingCompletionActions(record);
}

/** Counts the revisions and repairs, after each of which the run finishes once more. */
export function countInvocationChanges({ revision, repairs = 0 }: Partial<InvocationRecord>): number {
  return (revision?.number ?? 0) + repairs;
}

/** Gives a revised or repaired invocation the inputs, reviews and end that hold now. */
function resolveChanges(stored: Partial<InvocationRecord>): Partial<InvocationRecord> {
  const changes = countInvocationChanges(stored);
  if (changes === 0) return stored;
  const { ended: first, ...record } = stored;
  const { revision, repairs, laterEnds = {}, laterReviews = {}, fetched, tidiedAfter = 0 } = stored;
  const holds = first?.state === 'cancelled' || (first?.state === 'scheduled' && revision === undefined);
  const findEnd = (state: string) => laterEnds[toLaterEndKey(revision?.id, state, repairs)];
  const ended = holds ? first : (findEnd('scheduled') ?? findEnd('failed'));
  const reviews = Object.entries(stored.reviews ?? {}).filter(([step]) => revision?.steps[step] === undefined);
  for (const [step, id] of Object.entries(revision?.steps ?? {})) {
    const review = laterReviews[toRevisedStepKey(id, step)];
    if (review !== undefined) reviews.push([step, review]);
  }
  return {
    ...record,
    ...(ended && { ended }),
    ...(fetched && { fetched: fetched.filter(({ step }) => revision?.inputs[step] === undefined) }),
    inputs: { ...stored.inputs, ...revision?.inputs },
    reviews: Object.fromEntries(reviews),
    tidied: tidiedAfter >= changes,
  };
}

function resolveMissingOutput(record: Partial<InvocationRecord>): Partial<InvocationRecord> {
  const { ended, missingOutput: missing } = record;
  if (ended?.state !== 'scheduled' || missing?.changes !== countInvocationChanges(record)) return record;
  const message = { reason: 'unexpected_failure', workflow_step_id: missing.step, details: missing.details };
  return { ...record, ended: { state: 'failed', endedAt: missing.at, messages: [message] } };
}

export const invocationKind = defineRecordKind<InvocationRecord, Created>()({
  defaults: { steps: {}, reviews: {}, tidied: false },
  isShareable: true,
  resolve: (stored) => resolveMissingOutput(resolveChanges(stored)),
  listedFor: ({ forks, keepsOnlyMarked, missingOutput }) => [
    ...(missingOutput ? [MISSING_OUTPUT_INDEX_KEY] : []),
    ...(forks ? [REPLANNED_INVOCATIONS_INDEX_KEY] : []),
    ...(keepsOnlyMarked ? [INTERMEDIATE_RUNS_INDEX_KEY] : []),
  ],
  entries: {
    'invocation.created': defineLogEntryType({
      said: 'invokes a workflow version with the given history and inputs',
      schema: created,
      mayBeLong: true,
      patches: (payload) => [createUpsertPatch('invocation', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'invocation.pinned': defineLogEntryType({
      said: 'updates the tool versions and reference data of an invocation with details that were unknown at submission',
      schema: z.object({ id: entityId, needs: workflowStepRequirementsSchema }),
      patches: (payload) => [createUpsertPatch('invocation', payload)],
      thing: 'nothing',
      blobs: 'none',
    }),
    'invocation.advanced': defineLogEntryType({
      said: 'records the progress of workflow steps that have several jobs or none, or that were imported',
      schema: z.object({ id: entityId, steps: z.record(index, stepProgress), jobIds: stepJobIds.optional() }),
      patches: ({ id, steps, jobIds }) => [
        { kind: 'invocation', id, keys: { steps: steps as JsonObject, ...(jobIds && { jobIds }) } },
      ],
      thing: 'nothing',
      blobs: 'none',
    }),
    'invocation.forked': defineLogEntryType({
      said: 'gives workflow steps new job ids, because a former home node may have planned them from different data',
      schema: z.object({ id: entityId, steps: z.record(index, stepFork) }),
      patches: ({ id, steps }) => [{ kind: 'invocation', id, keys: { forks: steps as JsonObject } }],
      thing: 'nothing',
      blobs: 'none',
    }),
    'invocation.revised': defineLogEntryType({
      said: 'gives an invocation other input collections, names the steps to plan again, and records who did so and why',
      schema: z.object({ id: entityId, revision, cause: revisionCause.optional() }),
      mayBeLong: true,
      patches: ({ id, revision, cause }) => [
        {
          kind: 'invocation',
          id,
          best: { revision: { rank: [revision.number, 0], value: revision } },
          ...(cause && { keys: { causes: { [revision.id]: cause as JsonObject } } }),
        },
      ],
      thing: 'settings',
      blobs: 'none',
    }),
    'invocation.replanned': defineLogEntryType({
      said: "records a revision's plan of a workflow step, with the jobs that it adopts from earlier plans",
      schema: z.object({ id: entityId, revision: entityId, step: z.number().int().nonnegative(), plan: revisedPlan }),
      mayBeLong: true,
      patches: ({ id, revision, step, plan }) => [
        { kind: 'invocation', id, keys: { plans: { [toRevisedStepKey(revision, step)]: plan as JsonObject } } },
      ],
      thing: 'nothing',
      blobs: 'none',
    }),
    'invocation.repaired': defineLogEntryType({
      said: 'records that a failed job was replaced, so that an invocation continues and finishes once more',
      schema: z.object({ id: entityId, repairs: z.number().int().positive() }),
      patches: ({ id, repairs }) => [
        { kind: 'invocation', id, best: { repairs: { rank: [repairs, 0], value: repairs } } },
      ],
      thing: 'nothing',
      blobs: 'none',
    }),
    'invocation.output_missing': defineLogEntryType({
      said: 'fails a scheduled invocation whose kept output has no file and cannot be computed again; null withdraws that',
      schema: z.object({ id: entityId, missingOutput: missingOutput.nullable() }),
      patches: (payload) => [createUpsertPatch('invocation', payload)],
      thing: 'nothing',
      blobs: 'none',
    }),
    'invocation.reviewed': defineLogEntryType({
      said: 'records whether the user continued an invocation at a pause step',
      schema: z.object({ id: entityId, reviews: z.record(index, z.boolean()), revision: entityId.optional() }),
      patches: ({ id, reviews, revision }) => {
        if (revision === undefined) return [{ kind: 'invocation', id, keys: { reviews } }];
        const later = Object.entries(reviews).map(([step, review]) => [toRevisedStepKey(revision, step), review]);
        return [{ kind: 'invocation', id, keys: { laterReviews: Object.fromEntries(later) } }];
      },
      thing: 'settings',
      blobs: 'none',
    }),
    'invocation.shared': defineLogEntryType({
      said: 'shares an invocation by a secret link, until the link of its history or workflow is withdrawn or changed',
      schema: z.object({ id: entityId, linkSecret: z.string().min(1).max(255) }),
      patches: (payload) => [createUpsertPatch('invocation', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
    'invocation.tidied': defineLogEntryType({
      said: 'records that the cleanup and notification after an invocation are complete',
      schema: z.object({ id: entityId, changes: z.number().int().positive().optional() }),
      patches: ({ id, changes }) => [
        {
          kind: 'invocation',
          id,
          once: ['tidied'],
          ...(changes && { best: { tidiedAfter: { rank: [changes, 0], value: changes } } }),
        },
      ],
      thing: 'nothing',
      blobs: 'none',
    }),
    'invocation.ended': defineLogEntryType({
      said: 'finishes the scheduling of an invocation as scheduled, cancelled or failed',
      schema: ended,
      patches: ({ id, yields, revision, repairs, ...rest }) => {
        const value = rest as JsonObject;
        if (revision !== undefined || (repairs !== undefined && rest.state === 'failed')) {
          const laterEnds = { [toLaterEndKey(revision, rest.state, repairs)]: value };
          return [{ kind: 'invocation', id, keys: { laterEnds } }];
        }
        const rank: JobAttemptRank = [yields ? -1 : STATE_PRECEDENCE[rest.state], 0];
        return [{ kind: 'invocation', id, best: { ended: { rank, value } } }];
      },
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
