/**
 * Runs of workflows. What is written is what does not follow from anything else: the ids of a step's jobs follow from the
 * invocation and the step, so a step of one job is told by that job's own entries alone.
 */

import { z } from 'zod';
import type { JsonObject } from '../entry.js';
import { defineKind, entityId, entry, type Folded, json, jsonObject, time, upsert } from '../kind.js';
import { stepNeedsSchema } from '../needs.js';

const index = z.string().regex(/^\d{1,5}$/);

const invocationInput = z.union([
  z.object({ kind: z.enum(['dataset', 'collection']), id: entityId }),
  z.object({ kind: z.literal('value'), value: json }),
]);
export type InvocationInput = z.output<typeof invocationInput>;

const created = z.object({
  id: entityId,
  createdAt: time,
  workflow: entityId,
  /** Which version of it; its definition is in the same log. */
  version: entityId,
  history: entityId,
  /** By the index of the input's step. */
  inputs: z.record(index, invocationInput),
  /** What was said of parameters of steps at the start, by their index; flat, as a tool's form names them. */
  parameters: z.record(index, jsonObject).optional(),
  /** For `${name}` in the names that steps give. */
  replacements: z.record(z.string().max(255), z.string().max(4096)).optional(),
  useCached: z.boolean().optional(),
  /** The tool versions and reference data that the workflow was invoked with. Absent before 0.3.0. */
  needs: stepNeedsSchema.optional(),
  /** The data that the request named by URL, each with its step. No job is planned before all of it has arrived. */
  fetched: z.array(z.object({ step: z.number().int().nonnegative(), data: invocationInput })).optional(),
  /** What a tool does not take of a step's own values, because it has changed since, gives way to its default. */
  corrected: z.literal(true).optional(),
  /** What only its own steps needed is deleted when all jobs have ended well. */
  tidy: z.literal(true).optional(),
  /** Its owner is told when all jobs have ended. */
  told: z.literal(true).optional(),
  /** A subworkflow names the invocation that it is part of, and the index of its step there. */
  parent: z.object({ invocation: entityId, step: z.number().int().nonnegative() }).optional(),
  /** The `when` of this subworkflow was false: none of its steps runs. */
  skipped: z.literal(true).optional(),
  /** A mapped subworkflow runs once for each element of these outer levels; `skipped` has one flag for each run. */
  runs: z
    .object({
      collection: entityId,
      levels: z.number().int().positive(),
      skipped: z.array(z.boolean()).max(10_000).optional(),
    })
    .optional(),
});
type Created = Omit<z.output<typeof created>, 'id'>;

const stepProgress = z.object({
  /** Left out: one. */
  jobs: z.number().int().nonnegative().optional(),
  /** Outputs that are collections around those of all its jobs. */
  implicit: z.array(z.string().max(255)).max(1000).optional(),
  /** The number of outer levels of its outputs that separate the runs of a mapped subworkflow. */
  runLevels: z.number().int().positive().optional(),
});
export type StepProgress = z.output<typeof stepProgress>;

/** The ids of a forked step's jobs derive from `base` instead of the invocation's id. */
const stepFork = stepProgress.extend({ base: entityId });
/** The index of listed records has the invocations with forks under this name, for `upgrade --undo`. */
export const FORKED = 'forked';

const ended = z.object({
  id: entityId,
  /** `scheduled`: every step has its jobs, or was left out. */
  state: z.enum(['scheduled', 'cancelled', 'failed']),
  endedAt: time,
  /** Why, in Galaxy's terms: `reason`, `workflow_step_id` (the step's index), … */
  messages: z.array(jsonObject).max(100).optional(),
  /** The failure ranks below `scheduled`, which another home may have reached. Since 0.3.0. */
  yields: z.literal(true).optional(),
});

/** What was cancelled stays so, whatever a home that had not heard of it says. */
const WEIGHT = { scheduled: 0, failed: 1, cancelled: 2 } as const;

export interface InvocationRecord extends Folded, Created {
  /** By index: steps of which more is to be said than that their one job is there. */
  steps: { [index: string]: StepProgress };
  /** By index: steps that a later home planned from data. These take precedence over `steps`. */
  forks?: { [index: string]: z.output<typeof stepFork> };
  /** Pause steps, by index: whether it goes on. */
  reviews: { [index: string]: boolean };
  ended?: Omit<z.output<typeof ended>, 'id'>;
  tidied: boolean;
}

/** Its steps have their jobs, and what its owner wanted at their end is still to be done. */
export function isUntidy({ tidy, told, tidied, ended }: InvocationRecord): boolean {
  return (tidy || told) === true && !tidied && ended?.state === 'scheduled';
}

/** Its home has something left to do for it. */
export function isUnderWay(record: InvocationRecord): boolean {
  return record.ended === undefined || isUntidy(record);
}

export const invocation = defineKind<InvocationRecord, Created>()({
  defaults: { steps: {}, reviews: {}, tidied: false },
  isShareable: true,
  listedFor: ({ forks }) => (forks ? [FORKED] : []),
  entries: {
    'invocation.created': entry({
      said: 'a workflow is run: which version, in which history, on what',
      schema: created,
      patches: (payload) => [upsert('invocation', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'invocation.pinned': entry({
      said: 'the invocation’s tool versions and reference data, with what was not known when it was accepted',
      schema: z.object({ id: entityId, needs: stepNeedsSchema }),
      patches: (payload) => [upsert('invocation', payload)],
      thing: 'nothing',
      blobs: 'none',
    }),
    'invocation.advanced': entry({
      said: 'steps that have several jobs, or none',
      schema: z.object({ id: entityId, steps: z.record(index, stepProgress) }),
      patches: ({ id, steps }) => [{ kind: 'invocation', id, keys: { steps: steps as JsonObject } }],
      thing: 'nothing',
      blobs: 'none',
    }),
    'invocation.forked': entry({
      said: 'steps whose jobs have ids of their own, because a former home may have planned them from other data',
      schema: z.object({ id: entityId, steps: z.record(index, stepFork) }),
      patches: ({ id, steps }) => [{ kind: 'invocation', id, keys: { forks: steps as JsonObject } }],
      thing: 'nothing',
      blobs: 'none',
    }),
    'invocation.reviewed': entry({
      said: 'a person has decided whether it goes on after a pause',
      schema: z.object({ id: entityId, reviews: z.record(index, z.boolean()) }),
      patches: ({ id, reviews }) => [{ kind: 'invocation', id, keys: { reviews } }],
      thing: 'settings',
      blobs: 'none',
    }),
    'invocation.tidied': entry({
      said: 'all jobs have ended, and what its owner wanted then was done',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'invocation', id, once: ['tidied'] }],
      thing: 'nothing',
      blobs: 'none',
    }),
    'invocation.ended': entry({
      said: 'no more steps are scheduled: all have been, it was cancelled, or one cannot be',
      schema: ended,
      patches: ({ id, yields, ...rest }) => [
        {
          kind: 'invocation',
          id,
          best: { ended: { rank: [yields ? -1 : WEIGHT[rest.state], 0], value: rest as JsonObject } },
        },
      ],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
