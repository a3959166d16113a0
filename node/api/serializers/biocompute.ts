/**
 * An invocation as a BioCompute Object (IEEE 2791-2020): which tools ran, with what parameters, on what, for people who
 * have to judge an analysis. Of a step that ran over a collection the first job stands for all.
 */
import { createHash } from 'node:crypto';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, InvocationInput, JobRecord } from '../../../protocol/account/records.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { toolAddress } from '../../toolbox/tool-address.js';
import { type Invocation, jobsIn, outputOf, outputsOf, withInner } from '../../workflows/invocations/progress.js';
import { versionsOf } from '../../workflows/versions.js';
import { jobParams, toolOf } from './job.js';

const SPECIFICATION = 'https://w3id.org/ieee/ieee-2791-schema/2791object.json';

export interface BiocomputeDeps {
  /** Where people reach this Galaxy. */
  site: string;
  toolbox: Pick<Toolbox, 'tool'>;
  datatypes: Pick<Datatypes, 'get'>;
}

interface Ran {
  job: JobRecord;
  /** As the workflow names it. */
  tool: string;
  outputs: InvocationInput[];
}

export function biocomputeObject(invocation: Invocation, { site, toolbox, datatypes }: BiocomputeDeps): JsonObject {
  const { view, record, definition } = invocation;
  const ran = withInner(invocation).flatMap(ranIn);
  const things = (given: readonly InvocationInput[]) => given.flatMap((one) => thingOf(view, one, site) ?? []);
  const typeOf = (extension: string | undefined) => datatypes.get(extension ?? '')?.mimetype ?? 'text/plain';
  const marked = definition.steps.flatMap((step, index) =>
    step.outputs.flatMap(({ output }) => {
      const made = outputOf(invocation, index, output);
      return made.is === 'known' ? [made.value] : [];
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
    usability_domain: definition.annotation === '' ? [] : [definition.annotation],
    description_domain: {
      keywords: definition.tags,
      platform: ['Galaxy'],
      pipeline_steps: ran.map(({ job, outputs }, index) => {
        const tool = toolOf(toolbox, job);
        return {
          step_number: index + 1,
          name: tool?.name ?? job.tool,
          description: tool?.description ?? '',
          version: job.toolVersion,
          prerequisite: [],
          input_list: things(Object.values(job.inputs).flat()),
          output_list: things(outputs),
        };
      }),
    },
    execution_domain: {
      script: [{ uri: { uri: `${site}/api/workflows/${record.version}/download` } }],
      script_driver: 'Galaxy',
      software_prerequisites: prerequisites(ran),
      external_data_endpoints: [],
      environment_variables: {},
    },
    parametric_domain: ran.flatMap(({ job }, index) =>
      Object.entries(jobParams(job.params)).map(([param, value]) => ({ param, value, step: String(index + 1) })),
    ),
    io_domain: {
      input_subdomain: things(Object.values(record.inputs)).map((uri) => ({ uri })),
      output_subdomain: marked.flatMap((one) =>
        things([one]).map((uri) => ({
          mediatype: typeOf(one.kind === 'dataset' ? view.get('dataset', one.id)?.extension : undefined),
          uri,
        })),
      ),
    },
    error_domain: { empirical_error: {}, algorithmic_error: {} },
  };
  return {
    object_id: `${site}/api/invocations/${record.id}/biocompute`,
    spec_version: SPECIFICATION,
    etag: createHash('sha256').update(JSON.stringify(body)).digest('hex'),
    ...body,
  };
}

function ranIn(invocation: Invocation): Ran[] {
  return invocation.definition.steps.flatMap(({ tool }, index) => {
    const [first = ''] = jobsIn(invocation, index);
    const job = invocation.view.get('job', first);
    return job
      ? [{ job, tool: tool?.id ?? job.tool, outputs: [...(outputsOf(invocation, index)?.values() ?? [])] }]
      : [];
  });
}

/** Each tool once; one of a Tool Shed by its address there. */
function prerequisites(ran: readonly Ran[]): JsonObject[] {
  const known = new Map<string, JsonObject>();
  for (const { job, tool } of ran) {
    const uri = toolAddress(tool) ? `https://${tool}` : `gxstocktools://${encodeURIComponent(job.tool)}`;
    known.set(`${job.tool} ${job.toolVersion}`, { name: job.tool, version: job.toolVersion, uri: { uri } });
  }
  return [...known.values()];
}

function thingOf(view: AccountView, thing: InvocationInput, site: string): JsonObject | undefined {
  if (thing.kind === 'value') return undefined;
  const filename = view.get(thing.kind, thing.id)?.name ?? '';
  const path = thing.kind === 'dataset' ? `datasets/${thing.id}/display` : `dataset_collections/${thing.id}/download`;
  return { filename, uri: `${site}/api/${path}` };
}

/** As Galaxy counts them: the first is 0. */
function versionNumber(view: AccountView, { record }: Invocation): string {
  const number = versionsOf(view, record.workflow).findIndex(({ id }) => id === record.version);
  return `${Math.max(0, number)}.0`;
}
