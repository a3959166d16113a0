/** The format and the limits of the list of a run's discovered outputs. See outputs/discovered-list.ts. */
import { z } from 'zod';
import { datasetContentFileSchema, datasetContentSchema, type JobOutcome } from '../../../protocol/account/entries.js';
import { withoutPeek } from '../../../protocol/account/peeks.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { formatSchemaProblem, validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { DISCOVERED_DATASETS_MAX } from '../../toolbox/outputs/discovery-limit.js';
import { jobErrors } from '../errors.js';

/** Maximum number of extra files across all outputs of one job. */
export const EXTRA_FILES_PER_JOB_MAX = 10_000;
/** Maximum number of files in one dataset: its extra files, its primary file, its index and its large metadata. */
const FILES_MAX = EXTRA_FILES_PER_JOB_MAX + 3;
/** Maximum size of the list of discovered outputs, including dataset descriptions. */
export const DISCOVERED_OUTPUT_LIST_BYTES_MAX = 64 * 2 ** 20;
/** Maximum nesting depth of a discovered collection, which is enough for Galaxy's tools. */
export const DISCOVERED_COLLECTION_DEPTH_MAX = 4;

const key = z.string().min(1).max(4096);

export const discoveredDatasetSchema = z.object({
  /** Identifies the dataset within its job, in the form `output/designation`. */
  key,
  name: z.string().max(1024),
  extension: z.string().max(255),
  genomeBuild: z.string().max(255).optional(),
  visible: z.boolean(),
  /** The dataset's own tags, in addition to those inherited from the job's inputs. */
  tags: z.array(z.string().max(255)).max(200).optional(),
  /** The dataset's content. Files that do not fit in one log entry are written as separate entries. */
  content: datasetContentSchema.extend({ files: z.array(datasetContentFileSchema).max(FILES_MAX) }),
});

export const discoveredCollectionElementSchema = z.object({
  /** Element identifiers from the outermost list to the innermost. */
  identifiers: z.array(z.string().max(1024)).min(1).max(DISCOVERED_COLLECTION_DEPTH_MAX),
  /** The key of the element's dataset among the run's discovered datasets. */
  key,
});

export const discoveredOutputListSchema = z.object({
  version: z.literal(1),
  datasets: z.array(discoveredDatasetSchema).max(DISCOVERED_DATASETS_MAX),
  /** Collection elements, by output name. */
  collections: z.record(z.string(), z.array(discoveredCollectionElementSchema).max(DISCOVERED_DATASETS_MAX)),
  /** Extra files of the declared outputs, by output name. */
  files: z.record(z.string(), z.array(datasetContentFileSchema).max(EXTRA_FILES_PER_JOB_MAX)),
  /** Dataset names and genome builds that the tool provided, by output name. */
  said: z.record(z.string(), z.object({ name: z.string().max(255), genomeBuild: z.string().max(255) }).partial()),
});

export type DiscoveredDataset = z.output<typeof discoveredDatasetSchema>;
export type DiscoveredCollectionElement = z.output<typeof discoveredCollectionElementSchema>;
export type DiscoveredOutputList = z.output<typeof discoveredOutputListSchema>;

/** Removes the peeks, because a job retains its list after a purge. Returns the same list if it has none. */
export function withoutListedPeeks(list: DiscoveredOutputList): DiscoveredOutputList {
  if (list.datasets.every(({ content }) => withoutPeek(content) === content)) return list;
  return { ...list, datasets: list.datasets.map((one) => ({ ...one, content: withoutPeek(one.content) })) };
}

/**
 * Reads an outcome's list of discovered outputs, if it has one. The blob must be local.
 * @throws `jobs/bad-outcome`
 */
export async function readDiscoveredOutputList(
  blobs: Pick<BlobStore, 'read'>,
  outcome: Pick<JobOutcome, 'found'>,
): Promise<DiscoveredOutputList | undefined> {
  if (outcome.found === undefined) return undefined;
  if (outcome.found.size > DISCOVERED_OUTPUT_LIST_BYTES_MAX)
    throw jobErrors('bad-outcome', { reason: 'its list of files is too long' });
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of blobs.read(outcome.found.blob)) {
    length += chunk.length;
    if (length > DISCOVERED_OUTPUT_LIST_BYTES_MAX)
      throw jobErrors('bad-outcome', { reason: 'its list of files is too long' });
    chunks.push(chunk);
  }
  let read: unknown;
  try {
    read = JSON.parse(Buffer.concat(chunks).toString('utf8'));
  } catch {
    throw jobErrors('bad-outcome', { reason: 'its list of files is not valid JSON' });
  }
  const { data, problem } = validateWithSchema(discoveredOutputListSchema, read);
  if (problem !== undefined)
    throw jobErrors('bad-outcome', { reason: formatSchemaProblem(problem, 'its list of files') });
  return data;
}
