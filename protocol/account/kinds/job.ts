/** Jobs and how they ended. */

import { z } from 'zod';
import { derivedId } from '../../wire/ids.js';
import { blobsOfFiles, content, nodesOfLinks } from '../content.js';
import type { JsonObject } from '../entry.js';
import {
  defineKind,
  entityId,
  entry,
  type Folded,
  jsonObject,
  type NamedBlob,
  type Thing,
  time,
  upsert,
} from '../kind.js';
import { referencesSchema, toolCodeSchema } from '../needs.js';
import { outcomeRank } from '../outcome-rank.js';

export const jobOutcomeState = z.enum(['ok', 'error', 'deleted', 'failed', 'stopped', 'skipped']);

/** The effect of a workflow step's actions on an output whose datasets, or their properties, appear when the job ends. */
const outputChange = z.object({
  name: z.string().max(1024).optional(),
  extension: z.string().max(255).optional(),
  addedTags: z.array(z.string()).optional(),
  removedTags: z.array(z.string()).optional(),
});
export type OutputChange = z.output<typeof outputChange>;

const submitted = z.object({
  id: entityId,
  tool: z.string().max(255),
  toolVersion: z.string().max(255),
  history: entityId,
  /** The tool's parameter state, nested as Galaxy nests it; datasets as {src: "hda", id}. */
  params: jsonObject,
  /** Parameter name (`queries_0|input2`) → datasets, in order. */
  inputs: z.record(
    z.string(),
    z.array(z.object({ kind: z.enum(['dataset', 'collection']), id: entityId })).max(10_000),
  ),
  /** Output name → dataset. */
  outputs: z.record(z.string(), entityId),
  outputCollections: z.record(z.string(), entityId).optional(),
  createdAt: time,
  /** The earlier job whose result it took, instead of running. */
  copiedFrom: entityId.optional(),
  outputChanges: z.record(z.string(), outputChange).optional(),
  /** A collection operation in a skipped step: its outputs get their structure, and every dataset in them is null. */
  skipped: z.literal(true).optional(),
  /** Its outputs are checked against their datatypes before it ends. */
  validates: z.literal(true).optional(),
  /** The code that the job was accepted with. Absent for uploads, operations and users' own tools, and before 0.3.0. */
  toolCode: toolCodeSchema.optional(),
  /** The data table lines that the job was accepted with. Absent if its tool reads no table, and before 0.3.0. */
  references: referencesSchema.optional(),
  /** PeerId of the node that took it in place of the home, and runs it. */
  standIn: z.string().max(128).optional(),
});
type Submitted = Omit<z.output<typeof submitted>, 'id'>;

/** The source of each package of a tool. `source` is the name of the conda environment or of the image. */
export const usedPrograms = z
  .array(
    z.object({
      name: z.string(),
      version: z.string().optional(),
      by: z.string(),
      source: z.string().optional(),
      exact: z.boolean(),
    }),
  )
  .max(100);

const outcome = z.object({
  id: entityId,
  epoch: z.number().int().nonnegative(),
  attempt: z.number().int().positive(),
  state: jobOutcomeState,
  executor: z.string().max(128),
  exitCode: z.number().int().nullable(),
  /** Why it failed, in one plain sentence. */
  message: z.string().max(4096).optional(),
  /** It never ran: that node lacked what it needs. Any other outcome counts more (outcome-rank.ts). */
  unable: z.literal(true).optional(),
  /** A digest of a good run's outputs. The job keeps one outcome for each digest, whichever is shown. Since 0.3.0. */
  result: z.string().max(64).optional(),
  commandLine: z.string().max(16_384),
  /** The first 8 KiB; the rest is a blob. */
  stdout: z.string().max(8192),
  stderr: z.string().max(8192),
  stdoutBlob: z.string().max(128).optional(),
  stderrBlob: z.string().max(128).optional(),
  startedAt: time.nullable(),
  endedAt: time,
  outputs: z.record(z.string(), content),
  /** What the tool called its version. */
  toolVersion: z.string().max(1024).optional(),
  /** A list, as a blob, of what was found after the run beside the outputs: node/jobs/outputs/found.ts. */
  found: z.object({ blob: z.string().max(128), size: z.number().int().nonnegative() }).optional(),
  /** The blobs the inputs had, by dataset. */
  inputBlobs: z.record(z.string(), z.string().max(128)).optional(),
  /** Digests of the tool and of the inputs' properties when the command was rendered, for the job cache. */
  digests: z.object({ tool: z.string().max(64), inputs: z.string().max(64) }).optional(),
  programs: usedPrograms.optional(),
  metrics: jsonObject.optional(),
});
export type JobOutcome = z.output<typeof outcome>;

export interface JobRecord extends Folded, Submitted {
  /** Attempt number → who started it and when. */
  attempts: Record<string, { executor: string; startedAt: number; lender?: string | undefined }>;
  cancelled: boolean;
  cancelReason?: string;
  outcome?: Omit<JobOutcome, 'id'>;
  /** Good outcomes of other runs, with other results, best rank first. */
  outcomeRivals?: Omit<JobOutcome, 'id'>[];
  /** The digests of the rivals that the home has turned into datasets. */
  keptResults?: Record<string, true>;
  /** For each input that is the result of another run: the item that the job was submitted with. */
  submittedInputs?: Record<string, string>;
}

export function unkeptResults({ outcomeRivals = [], keptResults }: Partial<JobRecord>): Omit<JobOutcome, 'id'>[] {
  return outcomeRivals.filter(({ result = '' }) => keptResults?.[result] !== true);
}

/** What a run leaves besides its outputs: the list of what was found, and its logs. */
type Beside = Pick<JobOutcome, 'found' | 'stdoutBlob' | 'stderrBlob'>;

function blobsBeside({ found, stdoutBlob, stderrBlob }: Beside): NamedBlob[] {
  const logs = [stdoutBlob, stderrBlob].flatMap((blob) => (blob === undefined ? [] : [{ blob, size: undefined }]));
  return [...(found ? [found] : []), ...logs];
}

function blobsOfRun({ outputs, ...beside }: Omit<JobOutcome, 'id'>): NamedBlob[] {
  return [...Object.values(outputs).flatMap(({ files }) => blobsOfFiles(files)), ...blobsBeside(beside)];
}

export const job = defineKind<JobRecord, Submitted>()({
  defaults: { attempts: {}, cancelled: false },
  isShareable: true,
  listedFor: ({ outcome }) => nodesOfLinks(Object.values(outcome?.outputs ?? {})),
  // A job's outputs are needed by the datasets that show them. A rival has no datasets until it is kept.
  needs: (job) => (job.outcome ? [...blobsBeside(job.outcome), ...unkeptResults(job).flatMap(blobsOfRun)] : []),
  entries: {
    'job.submitted': entry({
      said: 'a job: tool, parameters, inputs, outputs',
      schema: submitted,
      patches: (payload) => [upsert('job', payload, { creates: true })],
      // A job is its outputs; only one without any is counted itself.
      thing: ({ id, outputs }) => (Object.keys(outputs).length > 0 ? [] : [{ kind: 'job', id }]),
      blobs: 'none',
    }),
    'job.pinned': entry({
      said: 'newer digests from the accepting node: of reference data that is now hashed, or of a repaired tool',
      schema: submitted.pick({ id: true, toolCode: true, references: true }),
      patches: (payload) => [upsert('job', payload)],
      thing: 'nothing',
      blobs: 'none',
    }),
    'job.started': entry({
      said: 'an attempt, and at which node',
      schema: z.object({
        id: entityId,
        attempt: z.number().int().positive(),
        /** PeerId of the node that executes. */
        executor: z.string().max(128),
        startedAt: time,
        /** That node's name, when it is not the home and only lends a slot: node/jobs/lending. */
        lender: z.string().max(255).optional(),
      }),
      patches: ({ id, attempt, ...rest }) => [{ kind: 'job', id, keys: { attempts: { [String(attempt)]: rest } } }],
      thing: 'nothing',
      blobs: 'none',
    }),
    'job.cancelled': entry({
      said: 'its owner does not want it any more',
      schema: z.object({ id: entityId, reason: z.string().max(1024).optional() }),
      patches: ({ id, reason }) => [
        { kind: 'job', id, once: ['cancelled'], ...(reason ? { last: { cancelReason: reason } } : {}) },
      ],
      thing: 'job',
      blobs: 'none',
    }),
    'job.outcome': entry({
      said: 'how a run ended: state, exit code, the beginning of its logs, content of every declared output, `found`',
      schema: outcome,
      patches: ({ id, ...outcome }) => [
        {
          kind: 'job',
          id,
          best: { outcome: { rank: outcomeRank(outcome), value: outcome as JsonObject, variant: outcome.result } },
        },
      ],
      thing: ({ id, outputs }): Thing[] => {
        const names = Object.keys(outputs);
        if (names.length === 0) return [{ kind: 'job', id }];
        return names.map((name) => ({ kind: 'dataset', id: derivedId(id, name) }));
      },
      blobs: blobsOfRun,
    }),
    'job.result_kept': entry({
      said: 'the different result of another run has become a job and datasets of its own',
      schema: z.object({ id: entityId, result: z.string().max(64) }),
      patches: ({ id, result }) => [{ kind: 'job', id, keys: { keptResults: { [result]: true } } }],
      thing: 'nothing',
      blobs: 'none',
    }),
    'job.inputs': entry({
      said: 'the inputs that the job really read, where these are the results of other runs',
      schema: submitted
        .pick({ id: true, inputs: true, params: true })
        .extend({ submittedInputs: z.record(entityId, entityId) }),
      patches: (payload) => [upsert('job', payload)],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
