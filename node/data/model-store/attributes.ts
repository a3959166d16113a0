/**
 * This folder imports and exports Galaxy's archives of histories, invocations and libraries ("model stores"). This file
 * has the schemas of the JSON attribute files in an archive, derived from what Galaxy's code reads and writes. Unused
 * fields are ignored.
 */
import { z } from 'zod';
import type { SampleSheet } from '../../../protocol/account/entries.js';
import { sampleSheetSchema } from '../../../protocol/account/kinds/collection.js';
import { ranSoftwareSchema } from '../provenance/job-programs.js';

export const MODEL_STORE_FILES = {
  version: 'export_attrs.txt',
  history: 'history_attrs.txt',
  datasets: 'datasets_attrs.txt',
  /** The file that lists the datasets exported without their content. */
  provenance: 'datasets_attrs.txt.provenance',
  collections: 'collections_attrs.txt',
  jobs: 'jobs_attrs.txt',
  implicit: 'implicit_collection_jobs_attrs.txt',
  libraries: 'libraries_attrs.txt',
  invocations: 'invocation_attrs.txt',
} as const;

export const MODEL_STORE_FORMAT_VERSION = '2';
/** Galaxy's prefix for the output name of a dataset that was discovered after the run. */
export const DISCOVERED_OUTPUT_PREFIX = '__new_primary_file_';
/** Maximum nesting depth of an imported collection. */
const DEPTH_MAX = 6;
export const MODEL_STORE_ITEMS_MAX = 10_000;
/** Schema of an imported hid. It is capped because new items are numbered from the highest hid. */
const hid = z.number().int().positive().max(1_000_000_000).nullish();

const text = z
  .string()
  .max(1024 * 1024)
  .nullish();
const time = z.string().max(100).nullish();
/** Schema of tags: a list of strings or, in older archives, an object of names and values. */
const tags = z.union([z.array(z.string()), z.record(z.string(), z.string().nullable())]).nullish();

const key = z.union([z.string().max(255), z.number()]);
const keys = z.array(key.nullable()).max(MODEL_STORE_ITEMS_MAX).nullish();

export const modelStoreHistorySchema = z.looseObject({
  encoded_id: key.nullish(),
  name: text,
  annotation: text,
  genome_build: text,
  tags,
  create_time: time,
});

const named = z.looseObject({ encoded_id: key.nullish() }).nullish();

export const modelStoreDatasetSchema = z.looseObject({
  /** Galaxy's class name for the dataset. If omitted, it is a history dataset. */
  model_class: text,
  encoded_id: key.nullish(),
  history_encoded_id: key.nullish(),
  copied_from_history_dataset_association_id_chain: keys,
  /** The whole chain, if the one above omits an original. Galaxy neither writes nor reads this field. */
  all_originals: keys,
  uuid: text,
  designation: text,
  hid,
  name: text,
  extension: text,
  info: text,
  blurb: text,
  peek: text,
  annotation: text,
  tags,
  state: text,
  visible: z.boolean().nullish(),
  deleted: z.boolean().nullish(),
  metadata: z.record(z.string(), z.unknown()).nullish(),
  file_name: text,
  /** Archive paths of the dataset's index files, by metadata name. Galaxy neither writes nor reads this field. */
  metadata_files: z.record(z.string().regex(/^\w{1,100}$/), z.string()).nullish(),
  file_metadata: z
    .looseObject({
      created_from_basename: text,
      sources: z
        .array(
          z.looseObject({
            source_uri: text,
            /** The name of the institution at which the URI holds. Galaxy neither writes nor reads this field. */
            source_institution: z.string().max(255).nullish(),
            /** If set, the source belongs to this extra file instead of the primary file. */
            extra_files_path: text,
            requested_transform: z.array(z.looseObject({ action: text })).nullish(),
          }),
        )
        .nullish(),
      hashes: z.array(z.looseObject({ hash_function: text, hash_value: text, extra_files_path: text })).nullish(),
    })
    .nullish(),
  extra_files_path: text,
  create_time: time,
});

export interface ModelStoreCollectionTree {
  encoded_id?: string | number | null | undefined;
  type: string;
  populated_state?: string | null | undefined;
  populated_state_message?: string | null | undefined;
  column_definitions?: SampleSheet['columns'] | null | undefined;
  elements?: ModelStoreCollectionElement[] | null | undefined;
}
export interface ModelStoreCollectionElement {
  encoded_id?: string | number | null | undefined;
  columns?: SampleSheet['rows'][string] | null | undefined;
  element_identifier: string;
  element_index?: number | null | undefined;
  hda?: { encoded_id?: string | number | null | undefined } | null | undefined;
  child_collection?: ModelStoreCollectionTree | null | undefined;
}

function collectionTree(depth: number): z.ZodType<ModelStoreCollectionTree> {
  const element: z.ZodType<ModelStoreCollectionElement> = z.object({
    encoded_id: key.nullish(),
    columns: sampleSheetSchema.shape.rows.valueType.nullish(),
    element_identifier: z.string().max(1024),
    element_index: z.number().nullish(),
    hda: z.object({ encoded_id: z.union([z.string(), z.number()]).nullish() }).nullish(),
    child_collection: (depth > 0 ? collectionTree(depth - 1) : z.never()).nullish(),
  });
  return z.object({
    encoded_id: key.nullish(),
    column_definitions: sampleSheetSchema.shape.columns.nullish(),
    type: z.string().max(255),
    populated_state: text,
    populated_state_message: text,
    elements: z.array(element).max(MODEL_STORE_ITEMS_MAX).nullish(),
  });
}

export const modelStoreCollectionSchema = z.looseObject({
  encoded_id: key.nullish(),
  hid,
  history_encoded_id: key.nullish(),
  copied_from_history_dataset_collection_association_id_chain: keys,
  implicit_output_name: text,
  display_name: text,
  visible: z.boolean().nullish(),
  deleted: z.boolean().nullish(),
  tags,
  collection: collectionTree(DEPTH_MAX).nullish(),
});

const mapping = z
  .record(
    z.string(),
    z
      .array(z.union([z.string(), z.number()]).nullable())
      .max(MODEL_STORE_ITEMS_MAX)
      .nullable(),
  )
  .nullish();

export const modelStoreJobSchema = z.looseObject({
  encoded_id: key.nullish(),
  tool_id: z.string().max(255).nullish(),
  tool_version: z.string().max(255).nullish(),
  state: text,
  exit_code: z.number().int().nullish(),
  command_line: text,
  stdout: text,
  stderr: text,
  tool_stdout: text,
  tool_stderr: text,
  params: z.record(z.string(), z.unknown()).nullish(),
  input_dataset_mapping: mapping,
  output_dataset_mapping: mapping,
  input_dataset_collection_mapping: mapping,
  output_dataset_collection_mapping: mapping,
  implicit_output_dataset_collection_mapping: mapping,
  /** Galaxy 19.01 writes `input_mapping` and `output_datasets` instead of the newer mappings. */
  input_mapping: z.record(z.string(), key.nullable()).nullish(),
  output_datasets: keys,
  galaxy_version: z.string().max(255).nullish(),
  software: ranSoftwareSchema.optional().catch(undefined),
  info: text,
  create_time: time,
  update_time: time,
});

/** Schema of the ordered list of jobs created by mapping one tool over a collection. */
export const modelStoreImplicitJobsSchema = z.looseObject({
  encoded_id: key.nullish(),
  jobs: z.array(key.nullable()).max(MODEL_STORE_ITEMS_MAX).nullish(),
});

export interface ModelStoreLibraryFolder {
  name?: string | null | undefined;
  description?: string | null | undefined;
  deleted?: boolean | null | undefined;
  folders?: ModelStoreLibraryFolder[] | null | undefined;
  datasets?:
    | {
        name?: string | null | undefined;
        ldda?: { encoded_id?: string | number | null | undefined } | null | undefined;
      }[]
    | null
    | undefined;
}

/** Maximum nesting depth of imported library folders. */
const FOLDERS_DEPTH_MAX = 20;

function folderAttributes(depth: number): z.ZodType<ModelStoreLibraryFolder> {
  return z.object({
    name: text,
    description: text,
    deleted: z.boolean().nullish(),
    folders: z
      .array(depth > 0 ? folderAttributes(depth - 1) : z.never())
      .max(MODEL_STORE_ITEMS_MAX)
      .nullish(),
    datasets: z
      .array(z.looseObject({ name: text, ldda: named }))
      .max(MODEL_STORE_ITEMS_MAX)
      .nullish(),
  });
}

export const modelStoreLibrarySchema = z.looseObject({
  name: text,
  description: text,
  synopsis: text,
  root_folder: folderAttributes(FOLDERS_DEPTH_MAX).nullish(),
});

const order = z.number().int().nonnegative().max(100_000);
const STEPS_MAX = 3000;
const ofSteps = <S extends z.ZodRawShape>(shape: S) =>
  z
    .array(z.looseObject({ order_index: order, ...shape }))
    .max(STEPS_MAX)
    .nullish();

const invocationFields = {
  encoded_id: key.nullish(),
  /** The runs of the subworkflow steps, each of which is another entry in the list of invocations. */
  subworkflow_invocations: ofSteps({ subworkflow_invocation: named }),
  output_values: ofSteps({ value: z.json().nullish() }),
  state: text,
  create_time: time,
  update_time: time,
  input_parameters: z
    .array(z.looseObject({ name: text, value: z.json().nullish(), type: text }))
    .max(1000)
    .nullish(),
  input_step_parameters: ofSteps({ parameter_value: z.json().nullish() }),
  input_datasets: ofSteps({ dataset: named }),
  input_dataset_collections: ofSteps({ dataset_collection: named }),
};

export interface ModelStoreInvocationStep {
  order_index: number;
  action?: unknown;
  outputs?:
    | {
        output_name?: string | null | undefined;
        dataset?: { encoded_id?: string | number | null | undefined } | null | undefined;
      }[]
    | null
    | undefined;
  job?: { encoded_id?: string | number | null | undefined } | null | undefined;
  implicit_collection_jobs?: { encoded_id?: string | number | null | undefined } | null | undefined;
  output_collections?:
    | {
        output_name: string;
        dataset_collection?: { encoded_id?: string | number | null | undefined } | null | undefined;
      }[]
    | null
    | undefined;
  /** The step's subworkflow invocation. Only releases up to 0.6.0 wrote it here. */
  subworkflow_invocation?: ModelStoreInvocationWithSteps | null | undefined;
}
const run = z.looseObject(invocationFields);
export type ModelStoreInvocationWithSteps = z.output<typeof run> & {
  steps?: ModelStoreInvocationStep[] | null | undefined;
};

/** Maximum nesting depth of imported subworkflow invocations. */
const RUNS_DEPTH_MAX = 10;

function runAttributes(depth: number): z.ZodType<ModelStoreInvocationWithSteps> {
  return run.extend({
    steps: ofSteps({
      action: z.unknown().optional(),
      outputs: z
        .array(z.looseObject({ output_name: z.string().max(255).nullish(), dataset: named }))
        .nullish()
        .catch(undefined),
      job: named,
      implicit_collection_jobs: named,
      output_collections: z
        .array(z.looseObject({ output_name: z.string().max(255), dataset_collection: named }))
        .max(1000)
        .nullish(),
      subworkflow_invocation: (depth > 0 ? runAttributes(depth - 1) : z.never()).nullish(),
    }),
  });
}

export const modelStoreInvocationSchema = z.intersection(
  runAttributes(RUNS_DEPTH_MAX),
  /** `workflow` is the name of the workflow's file in the archive, without the extension. */
  z.looseObject({ workflow: z.string().max(1024) }),
);

export type ModelStoreImplicitJobs = z.output<typeof modelStoreImplicitJobsSchema>;
export type ModelStoreLibrary = z.output<typeof modelStoreLibrarySchema>;
export type ModelStoreInvocation = z.output<typeof modelStoreInvocationSchema>;
export type ModelStoreJob = z.output<typeof modelStoreJobSchema>;
export type ModelStoreHistory = z.output<typeof modelStoreHistorySchema>;
export type ModelStoreDataset = z.output<typeof modelStoreDatasetSchema>;
export type ModelStoreCollection = z.output<typeof modelStoreCollectionSchema>;
