/** A workflow out of what was done: jobs become steps, and data that was there before them its inputs. */

import type { JsonValue } from '../../protocol/account/entry.js';
import type { AccountView, CollectionRecord, JobRecord } from '../../protocol/account/records.js';
import { collectionsIn, datasetsIn } from '../data/collections/places.js';
import { isUpload } from '../data/datasets/job-state.js';

export interface Extraction {
  name: string;
  jobs: readonly string[];
  inputs: readonly ChosenInput[];
}

/** A dataset or collection that is to be an input, and what that is called; otherwise as the data is. */
export interface ChosenInput {
  id: string;
  name?: string | undefined;
}

interface Source {
  id: number;
  output_name: string;
}

/** As Galaxy's own file. */
export function extracted(view: AccountView, wish: Extraction): object {
  const sources = new Map<string, Source>();
  const { steps, add } = canvas();
  const labels = new Set<string>();
  const input = (type: string, id: string, name: string, state: object) => {
    let label = name;
    for (let n = 2; labels.has(label); n += 1) label = `${name} (${n})`;
    labels.add(label);
    sources.set(id, { id: add({ type, label, tool_state: state }), output_name: 'output' });
  };
  const jobs = wish.jobs.flatMap((id) => view.get('job', id) ?? []).sort((a, b) => (a.id < b.id ? -1 : 1));
  const uploaded = jobs.filter(isUpload).flatMap(({ outputs }) => Object.values(outputs).map((id) => ({ id })));
  for (const { id, name } of [...wish.inputs, ...uploaded] as ChosenInput[]) {
    if (sources.has(id)) continue;
    const dataset = view.get('dataset', id);
    if (dataset) input('data_input', id, name || dataset.name, {});
    const collection = view.get('collection', id);
    if (!collection) continue;
    input('data_collection_input', id, name || collection.name, { collection_type: collection.collectionType });
    for (const element of datasetsIn(view, collection)) {
      if (!sources.has(element.id)) sources.set(element.id, sources.get(id) as Source);
    }
  }
  const around = implicitAround(view, new Set(jobs.map(({ history }) => history)));
  const done = new Set<string>();
  for (const job of jobs.filter((one) => !isUpload(one))) {
    const made = Object.entries({ ...job.outputs, ...job.outputCollections });
    // The first job that one run over a collection made stands for all of them.
    const run = made.flatMap(([, id]) => around.get(id) ?? [])[0]?.id ?? job.id;
    if (done.has(run)) continue;
    done.add(run);
    const connections = connectionsOf(view, job, sources);
    const step = {
      type: 'tool',
      tool_id: job.tool,
      tool_version: job.toolVersion,
      tool_state: withoutData(job.params, '', connections),
      input_connections: connections,
    };
    const id = add(step, Object.values(connections).flat());
    for (const [output_name, one] of made) {
      const source = { id, output_name };
      sources.set(one, source);
      for (const whole of around.get(one) ?? []) {
        for (const element of [whole, ...datasetsIn(view, whole)]) sources.set(element.id, source);
      }
    }
  }
  return { name: wish.name, steps };
}

/** Each step stands to the right of what it takes from. */
function canvas() {
  const steps: object[] = [];
  const levels: number[] = [];
  const heights: number[] = [];
  const add = (fields: object, from: readonly Source[] = []): number => {
    const level = Math.max(-1, ...from.map(({ id }) => levels[id] as number)) + 1;
    const row = heights[level] ?? 0;
    heights[level] = row + 1;
    levels.push(level);
    const id = steps.length;
    steps.push({ ...fields, id, position: { left: 10 + 220 * level, top: 10 + 120 * row } });
    return id;
  };
  return { steps, add };
}

/** The collections that runs over others made, by each thing in them. */
function implicitAround(view: AccountView, histories: ReadonlySet<string>): Map<string, CollectionRecord[]> {
  const around = new Map<string, CollectionRecord[]>();
  for (const whole of [...histories].flatMap((id) => view.items(id).collections)) {
    if (!whole.implicit) continue;
    for (const { id } of [...datasetsIn(view, whole), ...collectionsIn(view, whole)]) {
      const known = around.get(id);
      if (known) known.push(whole);
      else around.set(id, [whole]);
    }
  }
  return around;
}

function connectionsOf(
  view: AccountView,
  job: JobRecord,
  sources: ReadonlyMap<string, Source>,
): { [input: string]: Source[] } {
  const connections: { [input: string]: Source[] } = {};
  for (const [input, given] of Object.entries(job.inputs)) {
    const found = given.flatMap((one) => sourceOf(view, one.id, sources) ?? []);
    const distinct = new Map(found.map((source) => [JSON.stringify(source), source]));
    if (distinct.size > 0) connections[input] = [...distinct.values()];
  }
  return connections;
}

/** A copy stands for what it was copied from. */
function sourceOf(view: AccountView, id: string, sources: ReadonlyMap<string, Source>): Source | undefined {
  const seen = new Set<string>();
  for (let at: string | undefined = id; at !== undefined && !seen.has(at); at = view.get('dataset', at)?.copiedFrom) {
    const found = sources.get(at);
    if (found) return found;
    seen.add(at);
  }
  return undefined;
}

function withoutData(value: JsonValue, path: string, connections: { [input: string]: Source[] }): JsonValue {
  if (connections[path]) return { __class__: 'ConnectedValue' };
  if (Array.isArray(value)) {
    if (value.some(isReference)) return { __class__: 'RuntimeValue' };
    return value.map((one, index) => withoutData(one, `${path}_${index}`, connections));
  }
  if (typeof value !== 'object' || value === null) return value;
  if (isReference(value) || Array.isArray(value.values)) return { __class__: 'RuntimeValue' };
  const inner = path === '' ? '' : `${path}|`;
  const fields = Object.entries(value).filter(([name]) => name !== 'rerun_remap_job_id');
  return Object.fromEntries(fields.map(([name, one]) => [name, withoutData(one, `${inner}${name}`, connections)]));
}

function isReference(value: JsonValue): boolean {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && 'src' in value && 'id' in value;
}
