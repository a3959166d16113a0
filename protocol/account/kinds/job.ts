/** Log entries and records for jobs and their outcomes. */

import { z } from 'zod';
import { deriveEntityId } from '../../wire/ids.js';
import { datasetContentSchema, getFileBlobs, getLinkedFileIndexKeys } from '../content.js';
import type { JsonObject } from '../entry.js';
import { jobIntermediatesSchema } from '../intermediates.js';
import {
  type AccountLogRecordBase,
  type BlobReferencedByLogEntry,
  type ChangedAccountObjectRef,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  jsonObject,
  roleIdsSchema,
  timestampSchema,
} from '../kind.js';
import { requiredDataTableRowsSchema, toolCodeDigestSchema } from '../needs.js';
import { getJobOutcomeRank } from '../outcome-rank.js';

export const jobOutcomeState = z.enum(['ok', 'error', 'deleted', 'failed', 'stopped', 'skipped']);

/**
 * A workflow step's post-job actions, for an output whose datasets or properties are known only when the job finishes.
 */
const outputChange = z.object({
  name: z.string().max(1024).optional(),
  extension: z.string().max(255).optional(),
  addedTags: z.array(z.string()).optional(),
  removedTags: z.array(z.string()).optional(),
  /** Set if the step hides the output. The output is shown if the job fails, so that the user sees the error. */
  hidden: z.literal(true).optional(),
});
export type OutputPostJobActions = z.output<typeof outputChange>;

/** Describes an upload into a library. The job may be stored in another account than the uploader's. */
const libraryUpload = z.object({
  uploader: entityId,
  /** The permissions and note of every dataset that the job creates, including those unpacked from an archive. */
  datasets: z
    .object({ access: roleIdsSchema, modify: roleIdsSchema, manage: roleIdsSchema, message: z.string().max(4096) })
    .partial(),
  /** The roles that replace those of `datasets` in subfolders with other permissions, by folder id. */
  subfolders: z.record(entityId, z.object({ modify: roleIdsSchema, manage: roleIdsSchema })).optional(),
});
export type LibraryUpload = z.output<typeof libraryUpload>;

const submitted = z.object({
  id: entityId,
  tool: z.string().max(255),
  toolVersion: z.string().max(255),
  history: entityId,
  /** The tool's parameter state, nested as Galaxy nests it; datasets as {src: "hda", id}. */
  params: jsonObject,
  /** Parameter name (`queries_0|input2`) → datasets, in order. */
  inputs: z.record(z.string(), z.array(z.object({ kind: z.enum(['dataset', 'collection']), id: entityId }))),
  /** Output name → dataset. */
  outputs: z.record(z.string(), entityId),
  outputCollections: z.record(z.string(), entityId).optional(),
  createdAt: timestampSchema,
  /** The earlier job whose cached result this job reused instead of running. */
  copiedFrom: entityId.optional(),
  /** Whether the user asked for the job cache, and no job matched at submission. Absent up to 0.4.0. */
  useCached: z.literal(true).optional(),
  /** The finished job that this one runs again, because one of its files is needed and gone. Absent up to 0.6.0. */
  repeats: entityId.optional(),
  /** The datasets from which a workflow read parameter values. The outputs inherit their restrictions. */
  valuesFrom: z.array(entityId).optional(),
  /** The workflow run that submitted the job. The job does not start once that is cancelled. Absent up to 0.6.0. */
  invocation: entityId.optional(),
  /** The failed job whose outputs and place in a run this job has taken over. Absent up to 0.6.0. */
  replaces: entityId.optional(),
  /** Which outputs are intermediates, in a run that keeps only its marked outputs. Absent up to 0.6.0. */
  intermediates: jobIntermediatesSchema.optional(),
  outputChanges: z.record(z.string(), outputChange).optional(),
  /**
   * Set for a collection operation in a skipped step. Its outputs have their usual structure, but contain null
   * datasets.
   */
  skipped: z.literal(true).optional(),
  /** Whether the outputs are validated against their datatypes before the job finishes. */
  validates: z.literal(true).optional(),
  /**
   * Digest of the tool's code at submission. Absent for uploads, collection operations, user-defined tools and before
   * 0.3.0.
   */
  toolCode: toolCodeDigestSchema.optional(),
  /** The data table rows that the job was submitted with. Absent if its tool reads no table, and before 0.3.0. */
  references: requiredDataTableRowsSchema.optional(),
  /** Ids of the credential groups that the job uses. Absent if its tool declares no credentials. */
  credentials: z.array(entityId).max(100).optional(),
  /** PeerId of the temporary home that accepted the job and runs it. */
  standIn: z.string().max(128).optional(),
  library: libraryUpload.optional(),
  /** Marks an upload of one URL that materialises no deferred dataset. Absent up to 0.3.0. */
  isDirect: z.literal(true).optional(),
  /** The id of the secret that lists the files of a download, so that any home can run it. Absent up to 0.6.0. */
  transferPlan: entityId.optional(),
  /** The update time of a job from a Galaxy server, which never changes afterwards. Absent up to 0.3.0. */
  finalUpdateTime: timestampSchema.optional(),
  /** The Galaxy version at submission. Absent up to 0.6.0, and after a server's import. */
  galaxyVersion: z.string().max(255).optional(),
});
type Submitted = Omit<z.output<typeof submitted>, 'id'>;

/** The source of each package of a tool. `source` is the name of the conda environment or of the image. */
export const packagesUsedByJobSchema = z
  .array(
    z.object({
      name: z.string(),
      version: z.string().optional(),
      /** The version that ran, if it is known and `version` does not name it. Absent up to 0.6.0. */
      found: z.string().optional(),
      by: z.string(),
      source: z.string().optional(),
      exact: z.boolean(),
    }),
  )
  .max(100);

/** The wrapper's `<stdio>` rules that matched. `stream` and `match` are absent for a rule about the exit code. */
export const matchedToolRulesSchema = z
  .array(
    z.object({
      level: z.string().max(20),
      text: z.string().max(512),
      description: z.string().max(512),
      stream: z.string().max(20).optional(),
      match: z.string().max(512).optional(),
    }),
  )
  .max(20);

const digest = z.string().max(64);
const itemIdMap = z.record(entityId, entityId);

/** Digests of what decides a run's result, which are equal on all nodes. See node/jobs/submit/fingerprint.ts. */
const fingerprint = z.object({
  /** The content and datatypes of the inputs. */
  data: digest,
  programs: digest,
  command: digest,
  references: digest.optional(),
  /** Present if the command uses the number of cores. */
  cores: z.number().optional(),
});
export type JobFingerprint = z.output<typeof fingerprint>;

export const NOT_REUSED_REASONS_MAX = 25;
export const NOT_REUSED_REASON_CHARS_MAX = 400;

const outcome = z.object({
  id: entityId,
  epoch: z.number().int().nonnegative(),
  attempt: z.number().int().positive(),
  state: jobOutcomeState,
  executor: z.string().max(128),
  exitCode: z.number().int().nullable(),
  /** The reason for the job's failure, as one sentence. */
  message: z.string().max(4096).optional(),
  matchedRules: matchedToolRulesSchema.optional(),
  /** Set if the job never ran because the node lacked its tool or input. Any other outcome wins (outcome-rank.ts). */
  unable: z.literal(true).optional(),
  /** Digest of a successful run's outputs. The job retains one outcome per distinct digest. Since 0.3.0. */
  result: z.string().max(64).optional(),
  commandLine: z.string().max(16_384),
  /** The first 8 KiB of standard output. Longer output is stored in `stdoutBlob`. */
  stdout: z.string().max(8192),
  stderr: z.string().max(8192),
  stdoutBlob: z.string().max(128).optional(),
  stderrBlob: z.string().max(128).optional(),
  startedAt: timestampSchema.nullable(),
  endedAt: timestampSchema,
  outputs: z.record(z.string(), datasetContentSchema),
  /** The version string that the tool reported. */
  toolVersion: z.string().max(1024).optional(),
  /** The blob that lists the datasets discovered after the run. See node/jobs/outputs/discovered-list.ts. */
  found: z.object({ blob: z.string().max(128), size: z.number().int().nonnegative() }).optional(),
  /** The blob id of each input at run time, keyed by dataset id. */
  inputBlobs: z.record(z.string(), z.string().max(128)).optional(),
  /** Digests of the tool and of the inputs' properties when the command was rendered, for the job cache. */
  digests: z
    .object({
      tool: digest,
      inputs: digest,
      /** Since 0.5.0, a run has this or an `obstacle` to its reuse. Since 0.6.0, it has both if that is only a guess. */
      fingerprint: fingerprint.optional(),
      obstacle: z.string().max(64).optional(),
    })
    .optional(),
  /** The published job whose result this is, and where and when that job ran. Absent up to 0.4.0. */
  reusedFrom: z
    .object({ history: entityId, job: entityId, institution: z.string().max(255), endedAt: timestampSchema })
    .optional(),
  programs: packagesUsedByJobSchema.optional(),
  metrics: jsonObject.optional(),
});
export type JobOutcome = z.output<typeof outcome>;

/** A finished or uploaded file of a download. `name` is the one that its server suggested. */
const carriedTransferFile = z.object({
  blob: z.string().max(128),
  size: z.number().int().nonnegative(),
  name: z.string().max(255).optional(),
});
export type CarriedTransferFile = z.output<typeof carriedTransferFile>;
/** So many files fit into an entry even if JSON escapes every character of their names. */
export const CARRIED_FILES_PER_ENTRY_MAX = 32;

export interface JobRecord extends AccountLogRecordBase, Submitted {
  /** The executing node and start time of each attempt, keyed by attempt number. */
  attempts: Record<string, { executor: string; startedAt: number; lender?: string | undefined }>;
  cancelled: boolean;
  cancelReason?: string;
  /** The last job that named this one in `replaces`. See `findCurrentAttempt`. */
  replacedBy?: string;
  /** Why the search for a published result found none. */
  notReused?: string[];
  /** PeerId of the node that has taken a download over from the one that accepted it. */
  transferNode?: string;
  /** The files that a download has brought from a former home, by their position in its plan. */
  transferFiles?: Record<string, CarriedTransferFile>;
  outcome?: Omit<JobOutcome, 'id'>;
  /** Successful outcomes of other runs whose results differ, highest rank first. */
  outcomeRivals?: Omit<JobOutcome, 'id'>[];
  /** Result digests of the `outcomeRivals` that the home node has saved as separate datasets. */
  keptResults?: Record<string, true>;
  /**
   * For each input that was switched to the result of another run of its producing job: the item that the user
   * originally submitted.
   */
  submittedInputs?: Record<string, string>;
  /** For each input that stands in for an intermediate that was gone: the item that was submitted. */
  recomputedInputs?: Record<string, string>;
}

export function getUnsavedConflictingJobOutcomes({
  outcomeRivals = [],
  keptResults,
}: Partial<JobRecord>): Omit<JobOutcome, 'id'>[] {
  return outcomeRivals.filter(({ result = '' }) => keptResults?.[result] !== true);
}

/** A run's blobs other than its outputs: the list of discovered datasets and the logs. */
type AuxiliaryBlobs = Pick<JobOutcome, 'found' | 'stdoutBlob' | 'stderrBlob'>;

function getAuxiliaryBlobs({ found, stdoutBlob, stderrBlob }: AuxiliaryBlobs): BlobReferencedByLogEntry[] {
  const logs = [stdoutBlob, stderrBlob].flatMap((blob) => (blob === undefined ? [] : [{ blob, size: undefined }]));
  return [...(found ? [found] : []), ...logs];
}

function getRunBlobs({ outputs, ...auxiliary }: Omit<JobOutcome, 'id'>): BlobReferencedByLogEntry[] {
  return [...Object.values(outputs).flatMap(({ files }) => getFileBlobs(files)), ...getAuxiliaryBlobs(auxiliary)];
}

function getCarriedBlobs(files: readonly CarriedTransferFile[]): BlobReferencedByLogEntry[] {
  return files.map(({ blob, size }) => ({ blob, size }));
}

export const jobRecordKind = defineRecordKind<JobRecord, Submitted>()({
  defaults: { attempts: {}, cancelled: false },
  isShareable: true,
  listedFor: ({ outcome }) => getLinkedFileIndexKeys(Object.values(outcome?.outputs ?? {})),
  // Output blobs are retained through their datasets. A conflicting result has no datasets until it is saved, so the
  // job retains its blobs.
  needs: (job) =>
    job.outcome
      ? [...getAuxiliaryBlobs(job.outcome), ...getUnsavedConflictingJobOutcomes(job).flatMap(getRunBlobs)]
      : getCarriedBlobs(job.cancelled ? [] : Object.values(job.transferFiles ?? {})),
  entries: {
    'job.submitted': defineLogEntryType({
      said: 'submits a job with its tool, parameters, inputs and outputs',
      schema: submitted,
      mayBeLong: true,
      patches: (payload) => [
        createUpsertPatch('job', payload, { creates: true }),
        ...(payload.replaces ? [{ kind: 'job', id: payload.replaces, last: { replacedBy: payload.id } }] : []),
      ],
      // In the count of a user's changed objects, include a job only if it has no outputs. Otherwise its output
      // datasets are counted instead.
      thing: ({ id, outputs }) => (Object.keys(outputs).length > 0 ? [] : [{ kind: 'job', id }]),
      blobs: 'none',
    }),
    'job.pinned': defineLogEntryType({
      said: 'updates the digests of a job after the accepting node has hashed its reference data or its tool was repaired',
      schema: submitted.pick({ id: true, toolCode: true, references: true }),
      patches: (payload) => [createUpsertPatch('job', payload)],
      thing: 'nothing',
      blobs: 'none',
    }),
    'job.reused': defineLogEntryType({
      said: "names the owner's earlier job whose result a job has taken after its submission",
      schema: z.object({ id: entityId, copiedFrom: entityId }),
      patches: (payload) => [createUpsertPatch('job', payload)],
      thing: 'nothing',
      blobs: 'none',
    }),
    'job.not_reused': defineLogEntryType({
      said: 'records why a job that asked for the job cache takes no earlier result, and so runs',
      schema: z.object({
        id: entityId,
        reasons: z.array(z.string().max(NOT_REUSED_REASON_CHARS_MAX)).max(NOT_REUSED_REASONS_MAX),
      }),
      patches: ({ id, reasons }) => [{ kind: 'job', id, last: { notReused: reasons } }],
      thing: 'nothing',
      blobs: 'none',
    }),
    'job.started': defineLogEntryType({
      said: 'records the start of a job attempt and the node that runs it',
      schema: z.object({
        id: entityId,
        attempt: z.number().int().positive(),
        /** PeerId of the node that runs the attempt. */
        executor: z.string().max(128),
        startedAt: timestampSchema,
        /** The executing node's name, if it is a lender and not the home node. See node/jobs/lending. */
        lender: z.string().max(255).optional(),
      }),
      patches: ({ id, attempt, ...rest }) => [{ kind: 'job', id, keys: { attempts: { [String(attempt)]: rest } } }],
      thing: 'nothing',
      blobs: 'none',
    }),
    'job.transfer_files': defineLogEntryType({
      said: "hands the finished and uploaded files of a download to the account's next home node as blobs",
      schema: z.object({
        id: entityId,
        files: z
          .array(carriedTransferFile.extend({ key: z.string().regex(/^\d{1,6}(?:-\d{1,6})?$/) }))
          .max(CARRIED_FILES_PER_ENTRY_MAX),
      }),
      patches: ({ id, files }) => {
        const transferFiles = Object.fromEntries(files.map(({ key, ...file }) => [key, file as JsonObject]));
        return [{ kind: 'job', id, keys: { transferFiles } }];
      },
      thing: 'nothing',
      blobs: ({ files }) => getCarriedBlobs(files),
    }),
    'job.transfer_claimed': defineLogEntryType({
      said: 'records that a new home node runs a download from now on, so that the former node stops it',
      schema: z.object({ id: entityId, node: z.string().max(128) }),
      patches: ({ id, node }) => [{ kind: 'job', id, last: { transferNode: node } }],
      thing: 'nothing',
      blobs: 'none',
    }),
    'job.cancelled': defineLogEntryType({
      said: 'cancels a job',
      schema: z.object({ id: entityId, reason: z.string().max(1024).optional() }),
      patches: ({ id, reason }) => [
        { kind: 'job', id, once: ['cancelled'], ...(reason ? { last: { cancelReason: reason } } : {}) },
      ],
      thing: 'job',
      blobs: 'none',
    }),
    'job.outcome': defineLogEntryType({
      said: 'records the result of a run: state, exit code, start of the logs, declared outputs and discovered datasets (`found`)',
      schema: outcome,
      mayBeLong: true,
      patches: ({ id, ...outcome }) => [
        {
          kind: 'job',
          id,
          best: {
            outcome: { rank: getJobOutcomeRank(outcome), value: outcome as JsonObject, variant: outcome.result },
          },
        },
      ],
      thing: ({ id, outputs }): ChangedAccountObjectRef[] => {
        const names = Object.keys(outputs);
        if (names.length === 0) return [{ kind: 'job', id }];
        return names.map((name) => ({ kind: 'dataset', id: deriveEntityId(id, name) }));
      },
      blobs: getRunBlobs,
    }),
    'job.result_kept': defineLogEntryType({
      said: 'records that a conflicting result of another run was saved as a separate job with its own datasets',
      schema: z.object({ id: entityId, result: z.string().max(64) }),
      patches: ({ id, result }) => [{ kind: 'job', id, keys: { keptResults: { [result]: true } } }],
      thing: 'nothing',
      blobs: 'none',
    }),
    'job.inputs': defineLogEntryType({
      said: 'records the inputs that a job actually reads, if they come from other runs or were computed again',
      schema: submitted
        .pick({ id: true, inputs: true, params: true })
        .extend({ submittedInputs: itemIdMap.optional(), recomputedInputs: itemIdMap.optional() }),
      mayBeLong: true,
      patches: (payload) => [createUpsertPatch('job', payload)],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
