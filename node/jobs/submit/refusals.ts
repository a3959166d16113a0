/**
 * Rejects jobs at submission if their programs are missing, they may not run on this node, or they read a file that is
 * linked on another node.
 */

import type { LinkedFile } from '../../../protocol/account/entries.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { fileSourceErrors } from '../../remote/errors.js';
import type { Tool } from '../../toolbox/tool.js';
import { findCollectionOperation } from '../collection-ops/operations.js';
import type { JobSubmission } from '../job.js';
import { listJobInputDatasets } from '../rules/job-inputs.js';
import {
  conversionFailedError,
  createConvertedInputLookup,
  type DatatypeConversionDeps,
  findJobTool,
  getRequiredConversions,
  type InputConversionStatus,
} from './conversions.js';

/**
 * Throws if a submission cannot run.
 * @throws A toolbox error, `jobs/not-converted` or `file-sources/linked-elsewhere`
 */
export function assertSubmissionsRunnable(
  deps: DatatypeConversionDeps,
  view: AccountView,
  submissions: readonly JobSubmission[],
  { peerId, now }: { peerId: string; now: number },
): void {
  const jobs = submissions.map(({ tool, toolVersion, history, state: params, inputs }) => {
    return { tool, toolVersion, history, params, inputs, createdAt: now };
  });
  const { programs } = deps;
  if (programs) {
    const known = new Set<Tool>();
    for (const one of jobs) {
      const tool = findJobTool(deps, view, one);
      if (tool !== undefined) known.add(tool);
    }
    for (const tool of known) programs.refuse(tool);
  }
  for (const one of jobs) {
    const operation = findCollectionOperation(one.tool);
    if (operation && operation.files === undefined) continue;
    const conversions = getRequiredConversions(deps, view, one);
    // Collection operations only rearrange datasets, so the content may be on any node.
    const remote = operation ? undefined : findRemoteLinkedInput(view, one, conversions, peerId);
    if (remote) throw fileSourceErrors('linked-elsewhere', { name: remote.dataset.name, node: remote.linked.nodeName });
    const failed = programs && conversions.find(({ is }) => is === 'failed');
    if (failed?.is === 'failed') throw conversionFailedError(failed, failed.reason);
  }
}

/** Returns a linked input that only another node can read. Ignores inputs whose conversion is already in progress. */
export function findRemoteLinkedInput(
  view: AccountView,
  job: Pick<JobRecord, 'inputs'>,
  conversions: readonly InputConversionStatus[],
  peerId: string,
): { dataset: DatasetRecord; linked: LinkedFile } | undefined {
  const converting = new Set(conversions.flatMap((one) => (one.is === 'under way' ? [one.source.record.id] : [])));
  for (const { id, dataset } of listJobInputDatasets(view, job, createConvertedInputLookup(conversions))) {
    const linked = dataset && getDatasetContent(view, dataset)?.linked;
    if (linked && linked.node !== peerId && !converting.has(id)) return { dataset, linked };
  }
  return undefined;
}
