/**
 * Serialises an invocation as a BioCompute Object (IEEE 2791-2020), which documents tools, parameters and data for
 * reviewers. A step that was mapped over a collection is represented by its first job.
 */
import { createHash } from 'node:crypto';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, InvocationInput, JobRecord } from '../../../protocol/account/records.js';
import { findCurrentAttempt, serializeEarlierAttempts } from '../../data/provenance/attempts.js';
import { getDescribedJob } from '../../data/sharing/reader-view.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { parseShedToolId } from '../../toolbox/tool-address.js';
import {
  flattenInvocations,
  getExistingStepJobs,
  getToolStepOutputs,
  iteratePlannedJobs,
  type ResolvedWorkflowInvocation,
  resolveStepOutput,
} from '../../workflows/invocations/progress.js';
import { listStepSoftware, type StepSoftware } from '../../workflows/methods/step-software.js';
import { describeSampleChanges } from '../../workflows/revisions/sample-changes.js';
import { listWorkflowVersions } from '../../workflows/versions.js';
import { findToolForJob, serializeJobParams } from './job.js';

const SPECIFICATION = 'https://w3id.org/ieee/ieee-2791-schema/2791object.json';

export interface BiocomputeDeps {
  /** The public base URL of this Galaxy. */
  site: string;
  toolbox: Pick<Toolbox, 'tool'>;
  datatypes: Pick<Datatypes, 'get'>;
}

interface ExecutedStep {
  job: JobRecord;
  /** The tool id as written in the workflow. */
  tool: string;
  /** The tool's own id. The job names a user-defined tool by its UUID. */
  name: string;
  outputs: InvocationInput[];
}

export function buildBioComputeObject(
  invocation: ResolvedWorkflowInvocation,
  { site, toolbox, datatypes }: BiocomputeDeps,
): JsonObject {
  const { view, record, definition } = invocation;
  const executed = flattenInvocations(invocation).flatMap(listExecutedSteps);
  const toUris = (given: readonly InvocationInput[]) => given.flatMap((one) => toUriObject(view, one, site) ?? []);
  const typeOf = (extension: string | undefined) => datatypes.get(extension ?? '')?.mimetype ?? 'text/plain';
  const marked = definition.steps.flatMap((step, index) =>
    step.outputs.flatMap(({ output }) => {
      const result = resolveStepOutput(invocation, index, output);
      return result.is === 'known' ? [result.value] : [];
    }),
  );
  const at = (time: number) => new Date(time).toISOString();
  const { license } = definition.rest;
  const body: JsonObject = {
    provenance_domain: {
      name: view.get('workflow', record.workflow)?.name ?? definition.name,
      version: versionNumber(view, invocation),
      created: at(record.createdAt),
      modified: at(record.ended?.endedAt ?? record.createdAt),
      contributors: [{ name: view.get('account', view.account)?.username ?? '', contribution: ['createdBy'] }],
      license: typeof license === 'string' ? license : '',
    },
    usability_domain: [
      ...(definition.annotation === '' ? [] : [definition.annotation]),
      ...describeSampleChanges(record),
    ],
    description_domain: {
      keywords: definition.tags,
      platform: ['Galaxy'],
      pipeline_steps: executed.map(({ job, name, outputs }, index) => {
        const tool = findToolForJob(toolbox, job);
        return {
          step_number: index + 1,
          name: tool?.name ?? name,
          description: tool?.description ?? '',
          version: job.toolVersion,
          prerequisite: [],
          input_list: toUris(Object.values(job.inputs).flat()),
          output_list: toUris(outputs),
        };
      }),
    },
    execution_domain: {
      script: [{ uri: { uri: `${site}/api/workflows/${record.version}/download` } }],
      script_driver: 'Galaxy',
      software_prerequisites: [...prerequisites(executed), ...listPrograms(listStepSoftware(invocation))],
      external_data_endpoints: [],
      environment_variables: {},
    },
    parametric_domain: executed.flatMap(({ job }, index) =>
      Object.entries(serializeJobParams(job.params)).map(([param, value]) => ({
        param,
        value,
        step: String(index + 1),
      })),
    ),
    io_domain: {
      input_subdomain: toUris(Object.values(record.inputs)).map((uri) => ({ uri })),
      output_subdomain: marked.flatMap((one) =>
        toUris([one]).map((uri) => ({
          mediatype: typeOf(one.kind === 'dataset' ? view.get('dataset', one.id)?.extension : undefined),
          uri,
        })),
      ),
    },
    error_domain: { empirical_error: {}, algorithmic_error: listRepairs(invocation) },
  };
  return {
    object_id: `${site}/api/invocations/${record.id}/biocompute`,
    spec_version: SPECIFICATION,
    etag: createHash('sha256').update(JSON.stringify(body)).digest('hex'),
    ...body,
  };
}

/** Names the failed attempts whose place another job has taken. */
function listRepairs(run: ResolvedWorkflowInvocation): JsonObject {
  const repairs: JsonObject[] = [];
  for (const one of flattenInvocations(run)) {
    for (const first of one.definition.steps.flatMap((_, step) => [...iteratePlannedJobs(one, step)])) {
      const job = findCurrentAttempt(run.view, first);
      if (job !== first)
        repairs.push({ job_id: job.id, tool_id: job.tool, ...serializeEarlierAttempts(run.view, job, first) });
    }
  }
  return repairs.length > 0 ? { repaired_jobs: repairs } : {};
}

function listExecutedSteps(invocation: ResolvedWorkflowInvocation): ExecutedStep[] {
  return invocation.definition.steps.flatMap(({ tool }, index) => {
    const [first = ''] = getExistingStepJobs(invocation, index);
    const job = getDescribedJob(invocation.view, first);
    if (!job) return [];
    const name = (tool?.uuid === job.tool && tool.id) || job.tool;
    const outputs = [...(getToolStepOutputs(invocation, index)?.values() ?? [])];
    return [{ job, tool: tool?.id ?? job.tool, name, outputs }];
  });
}

/** Lists each wrapper version once. Tool Shed tools are identified by their Tool Shed URL. */
function prerequisites(executed: readonly ExecutedStep[]): JsonObject[] {
  const known = new Map<string, JsonObject>();
  for (const { job, tool, name } of executed) {
    const uri = parseShedToolId(tool) ? `https://${tool}` : `gxstocktools://${encodeURIComponent(job.tool)}`;
    known.set(`${job.tool} ${job.toolVersion}`, { name, version: job.toolVersion, uri: { uri } });
  }
  return [...known.values()];
}

/** Lists what the jobs of all steps ran. The standard requires a URI, which only identifies the entry here. */
function listPrograms(steps: readonly StepSoftware[]): JsonObject[] {
  const entries = steps.flatMap(({ name: tool, variants }) =>
    variants.flatMap(({ software }) => [
      ...(software?.programs ?? []),
      ...(software?.image ? [{ name: `Container image of ${tool}`, version: software.image, source: 'image' }] : []),
      ...(software?.reported ? [{ name: `Programs of ${tool}`, version: software.reported, source: 'reported' }] : []),
    ]),
  );
  const known = new Map(entries.map((one) => [JSON.stringify(one), one]));
  return Array.from(known.values(), ({ name, version, source }) => {
    const parts = [source, name].map((part) => encodeURIComponent(Buffer.from(part).toString()));
    return { name, version, uri: { uri: `urn:galaxy:program:${parts.join(':')}` } };
  });
}

function toUriObject(view: AccountView, item: InvocationInput, site: string): JsonObject | undefined {
  if (item.kind === 'value' || view.isListed?.(item.kind, item.id) === false) return undefined;
  const filename = view.get(item.kind, item.id)?.name ?? '';
  const path = item.kind === 'dataset' ? `datasets/${item.id}/display` : `dataset_collections/${item.id}/download`;
  return { filename, uri: `${site}/api/${path}` };
}

/** Returns the invoked workflow's version number, counted from 0 as in Galaxy. */
function versionNumber(view: AccountView, { record }: ResolvedWorkflowInvocation): string {
  const number = listWorkflowVersions(view, record.workflow).findIndex(({ id }) => id === record.version);
  return `${Math.max(0, number)}.0`;
}
