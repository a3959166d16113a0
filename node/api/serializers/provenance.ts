/** Serialises a dataset's provenance: its job and, recursively, that job's inputs. */

import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { findProducingJob } from '../../data/provenance/lineage.js';
import type { IncompleteAnswerMarker } from '../../data/sharing/access.js';
import { getDisplayedStderr, serializeJobParams } from './job.js';

/** Maximum depth of provenance in one response. Clients must request a longer chain in parts. */
const DEPTH_MAX = 50;
const STEPS_MAX = 1000;

export function serializeDatasetProvenance(
  view: Pick<AccountView, 'get'>,
  dataset: string,
  follow: boolean,
  markIncomplete?: IncompleteAnswerMarker,
): JsonObject {
  const budget = { steps: STEPS_MAX, isCut: false };
  const provenance = describe(view, dataset, follow ? DEPTH_MAX : 1, budget);
  if (follow && budget.isCut) markIncomplete?.('limit');
  return provenance;
}

function describe(
  view: Pick<AccountView, 'get'>,
  id: string,
  depth: number,
  budget: { steps: number; isCut: boolean },
): JsonObject {
  const dataset = view.get('dataset', id);
  const maker = dataset && findProducingJob(view, dataset);
  const job = maker && view.get('job', maker.job);
  const brief: JsonObject = { id, uuid: dataset?.uuid ?? null };
  budget.steps -= 1;
  if (depth === 0 || budget.steps <= 0) {
    budget.isCut ||= job !== undefined;
    return brief;
  }
  const parameters: JsonObject = job === undefined ? {} : { ...serializeJobParams(job.params) };
  for (const [name, inputs] of Object.entries(job?.inputs ?? {})) {
    const followed = inputs
      .filter(({ kind }) => kind === 'dataset')
      .map((input) => describe(view, input.id, depth - 1, budget));
    if (followed[0] !== undefined) parameters[name] = followed.length === 1 ? followed[0] : followed;
  }
  return {
    ...brief,
    job_id: job?.id ?? null,
    tool_id: job?.tool ?? null,
    parameters,
    stderr: getDisplayedStderr(job?.outcome),
    stdout: job?.outcome?.stdout ?? '',
  };
}
