/**
 * The jobs of an archive: which tool made a dataset, with which parameters. They have all ended, whatever the archive says of
 * them, and nobody runs them again by themselves.
 */

import { draftOf, type JobOutcome } from '../../../protocol/account/entries.js';
import type { Draft, JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { parseNestedJson } from '../../../protocol/runtime/input/json.js';
import { ENTRY_PAYLOAD_BYTES_MAX } from '../../../protocol/wire/limits.js';
import { clip, fitOutcome, jsonBytes } from '../datasets/outcome-size.js';
import type { JobAttributes } from './attributes.js';

/** Room for ids and the tool's name beside what it made and was given. */
const JOB_BYTES_MAX = ENTRY_PAYLOAD_BYTES_MAX - 4 * 1024;
const OUTPUTS_BYTES_MAX = JOB_BYTES_MAX / 2;
const NAMES_MAX = 1000;
const DEPTH_MAX = 20;
const KEPT_STATES = ['ok', 'deleted', 'skipped'] as const;

export interface KeptJobs {
  drafts: Draft[];
  /** By the new id of a dataset. */
  makers: Map<string, { job: string; output: string }>;
}

export interface Importing {
  history: string;
  now: number;
  /** PeerId of this node. */
  node: string;
  nextId(): string;
  /** Ids of the archive → new ones. */
  ids: { datasets: ReadonlyMap<string, string>; collections: ReadonlyMap<string, string> };
  /** Ids that some have to have, by those of the archive. */
  decided?: { jobs: ReadonlyMap<string, string> };
  timeOf(text: string | null | undefined): number;
}

/** Calls for the same archive share `makers`. */
export function keptJobs(
  jobs: readonly JobAttributes[],
  into: Importing,
  makers: KeptJobs['makers'] = new Map(),
): KeptJobs {
  const kept: KeptJobs = { drafts: [], makers };
  for (const one of jobs) {
    if (!one.tool_id) continue;
    const id = into.decided?.jobs.get(String(one.encoded_id)) ?? into.nextId();
    const outputs: Record<string, string> = {};
    let left = JOB_BYTES_MAX;
    for (const [output, [dataset]] of renamed(one.output_dataset_mapping, into.ids.datasets)) {
      if (dataset === undefined || kept.makers.has(dataset)) continue;
      left -= jsonBytes({ [output]: dataset });
      if (left < OUTPUTS_BYTES_MAX) break;
      outputs[output] = dataset;
      kept.makers.set(dataset, { job: id, output });
    }
    /** What there is no room for in one entry is left out: the rest is worth having. */
    const ifItFits = <T extends object>(value: T): T | Record<string, never> => {
      const bytes = jsonBytes(value);
      if (bytes > left) return {};
      left -= bytes;
      return value;
    };
    const lists = renamed(one.output_dataset_collection_mapping, into.ids.collections);
    const outputCollections = ifItFits(
      Object.fromEntries(lists.flatMap(([name, [list]]) => (list === undefined ? [] : [[name, list]]))),
    );
    // Names are the archive's own: `constructor` is one like any other.
    const inputs = new Map<string, JsonObject[]>();
    for (const [kind, mapping] of [
      ['dataset', one.input_dataset_mapping],
      ['collection', one.input_dataset_collection_mapping],
    ] as const) {
      for (const [name, found] of renamed(mapping, into.ids[`${kind}s`])) {
        inputs.set(name, [...(inputs.get(name) ?? []), ...found.map((given) => ({ kind, id: given }))]);
      }
    }
    const createdAt = into.timeOf(one.create_time);
    const endedAt = Math.max(createdAt, into.timeOf(one.update_time));
    const params = ifItFits(paramsOf(one, into.ids));
    const job = {
      id,
      tool: one.tool_id,
      toolVersion: one.tool_version ?? '',
      history: into.history,
      outputs,
      ...(Object.keys(outputCollections).length > 0 ? { outputCollections } : {}),
      createdAt,
    };
    kept.drafts.push(
      {
        type: 'job.submitted',
        payload: { ...job, params, inputs: ifItFits(Object.fromEntries(inputs)) },
      },
      draftOf('job.outcome', outcomeOf(one, { id, createdAt, endedAt, node: into.node })),
    );
  }
  return kept;
}

function outcomeOf(
  one: JobAttributes,
  { id, createdAt, endedAt, node }: { id: string; createdAt: number; endedAt: number; node: string },
): JobOutcome {
  const state = KEPT_STATES.find((known) => known === one.state) ?? 'error';
  const hadEnded = state !== 'error' || one.state === 'error';
  const outcome: JobOutcome = {
    ...{ id, epoch: 0, attempt: 1, state, executor: node, exitCode: one.exit_code ?? null },
    ...(hadEnded ? {} : { message: 'The job had not ended when its history was exported.' }),
    commandLine: clip(one.command_line ?? '', 16_384),
    stdout: clip(one.tool_stdout ?? one.stdout ?? '', 8192),
    stderr: clip(one.tool_stderr ?? one.stderr ?? '', 8192),
    ...{ startedAt: createdAt, endedAt, outputs: {} },
  };
  return fitOutcome(outcome);
}

/** Names → datasets that are in the archive. */
function renamed(
  mapping: JobAttributes['input_dataset_mapping'],
  ids: ReadonlyMap<string, string>,
): [name: string, datasets: string[]][] {
  return Object.entries(mapping ?? {})
    .slice(0, NAMES_MAX)
    .map(([name, list]) => [name.slice(0, 255), (list ?? []).flatMap((id) => ids.get(String(id)) ?? [])]);
}

/** Each value is JSON in a text of its own. */
function paramsOf({ params }: JobAttributes, ids: Importing['ids']): JsonObject {
  const read = Object.entries(params ?? {}).map(([name, value]): [string, JsonValue] => {
    if (typeof value !== 'string') return [name, withNewIds(value as JsonValue, ids, 0)];
    const parsed = parseNestedJson(value, 'A parameter of a job in the archive') as JsonValue | undefined;
    return [name, parsed === undefined ? value : withNewIds(parsed, ids, 0)];
  });
  return Object.fromEntries(read);
}

/** A dataset that is not in the archive is nobody's here. */
function withNewIds(value: JsonValue, ids: Importing['ids'], depth: number): JsonValue {
  if (typeof value !== 'object' || value === null) return value;
  if (depth > DEPTH_MAX) return null;
  if (Array.isArray(value)) return value.map((one) => withNewIds(one, ids, depth + 1));
  if (typeof value.src === 'string' && value.id !== undefined) {
    const id = ids[value.src === 'hdca' ? 'collections' : 'datasets'].get(String(value.id));
    return id === undefined ? null : { ...value, id };
  }
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, withNewIds(one, ids, depth + 1)]));
}
