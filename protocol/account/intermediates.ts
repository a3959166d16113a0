/**
 * Intermediates: the unmarked outputs of a run with "Keep only the marked outputs". They are not replicated, and are
 * purged when the run has succeeded. See docs/design/intermediates.md. All functions are pure.
 */
import { z } from 'zod';
import type { DraftLogEntry } from './entry.js';
import { entityId } from './kind.js';

export const OUTPUT_NAME_CHARS_MAX = 255;

/** Carried by every job of such a run. `run` is the outermost invocation. */
export const jobIntermediatesSchema = z.object({
  run: entityId,
  /** The names of the outputs and output collections that are ordinary data. All others are intermediates. */
  except: z.union([z.literal('all'), z.array(z.string().max(OUTPUT_NAME_CHARS_MAX))]),
});
export type JobIntermediates = z.output<typeof jobIntermediatesSchema>;

export interface IntermediateFields {
  /** The outermost invocation of the run that created the dataset as an intermediate, or whose owner freed it as one. */
  intermediateOf?: string | undefined;
  /** Set once an intermediate has become ordinary data. */
  kept?: boolean | undefined;
  purged?: boolean | undefined;
}

/** The `listedFor` index key of the runs that keep only their marked outputs, and of the intermediates that repeats made. */
export const INTERMEDIATE_RUNS_INDEX_KEY = 'with intermediates';

/** Returns the `listedFor` index key of a run's unpurged intermediates. */
export function getIntermediatesIndexKey(run: string): string {
  return `intermediates of ${run}`;
}

/** Whether a dataset is an intermediate, purged or not. */
export function isIntermediate(dataset: IntermediateFields | undefined): boolean {
  return dataset?.intermediateOf !== undefined && !dataset.kept;
}

export function isPurgedIntermediate(dataset: IntermediateFields | undefined): boolean {
  return isIntermediate(dataset) && dataset?.purged === true;
}

export function isUnpurgedIntermediate(dataset: IntermediateFields | undefined): boolean {
  return isIntermediate(dataset) && !dataset?.purged;
}

/**
 * Returns the marker for a dataset that a job creates, to be spread into its `dataset.created` entry. `names` are those
 * of its output and of that output's collection.
 */
export function getIntermediateMarker(
  { intermediates }: { intermediates?: JobIntermediates | undefined },
  ...names: (string | undefined)[]
): { intermediateOf?: string } {
  if (intermediates === undefined) return {};
  const { run, except } = intermediates;
  return except === 'all' || except.some((name) => names.includes(name)) ? {} : { intermediateOf: run };
}

/** Returns the purge of a dataset. An ordinary one becomes an intermediate of `run` with it, and so can be computed again. */
export function buildIntermediatePurge(id: string, run: string | undefined): DraftLogEntry {
  return { type: 'dataset.purged', payload: run === undefined ? { id } : { id, intermediateOf: run } };
}

/** Returns the purge of a new copy of a purged intermediate. In an ordinary run, the copy has no marker yet. */
export function buildCopyPurge(id: string, original: IntermediateFields & { wasOrdinary?: boolean }): DraftLogEntry {
  return buildIntermediatePurge(id, original.wasOrdinary ? original.intermediateOf : undefined);
}
