/** Serialises the jobs and inputs of a history that can be extracted into a workflow. */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import type { WorkflowExtractionCandidate } from '../../workflows/extractable.js';
import { findToolForJob } from './job.js';

export type WorkflowExtractionJob = components['schemas']['WorkflowExtractionJob'];

export function serializeExtractionJob(
  { is, job, mapped, items }: WorkflowExtractionCandidate,
  toolbox: Pick<Toolbox, 'tool'>,
  ownTools: { find(uuid: string): Tool | undefined; isAllowed: boolean },
): WorkflowExtractionJob {
  const own = job && ownTools.find(job.tool);
  const isForbidden = own !== undefined && !ownTools.isAllowed;
  const tool = own ?? (job && findToolForJob(toolbox, job));
  const isOther = tool !== undefined && tool.version !== job?.toolVersion;
  return {
    id: job?.id ?? null,
    step_type: is,
    tool_id: own?.declaredId ?? job?.tool ?? null,
    tool_name: tool?.name ?? job?.tool ?? null,
    tool_version: job?.toolVersion ?? null,
    tool_version_warning: isOther
      ? `the job used version ${job?.toolVersion}, but version ${tool.version} is installed`
      : null,
    invalid: isForbidden ? 'custom_tool_inaccessible' : job && !tool ? 'tool_missing_or_inaccessible' : null,
    checked: !isForbidden && items.some(({ deleted }) => !deleted),
    implicit_collection_jobs_id: mapped?.collection ?? null,
    implicit_collection_jobs_size: mapped?.jobs ?? null,
    outputs: items.map(({ kind, id, hid, record, state, deleted }) => ({
      id,
      hid,
      name: record.name,
      state,
      deleted,
      history_content_type: kind === 'dataset' ? 'dataset' : 'dataset_collection',
    })),
  };
}
