/** The subset of TPV's `helpers` that needs only the routing input. */
import { equal } from '../../toolbox/cheetah/compare.js';
import { createUnsupportedCheetahError } from '../../toolbox/cheetah/errors.js';
import { callPyValue, defineBuiltin } from '../../toolbox/cheetah/functions.js';
import { collectIterable } from '../../toolbox/cheetah/iterate.js';
import {
  isSequence,
  isTruthy,
  PyDict,
  PyFloat,
  type PyValue,
  sequenceItems,
  type TemplateEvaluationMeter,
  toJsNumber,
} from '../../toolbox/cheetah/values.js';
import { JobRoutingGalaxyObjectStub, toInterpreterValue } from './code.js';
import { JobRoutingGalaxyObjects } from './galaxy-objects.js';
import { TPV_TAG_KINDS } from './tpv-entity.js';
import type { JobRoutingDataset, JobRoutingInput } from './types.js';

type Helper = (
  input: JobRoutingInput,
  given: readonly (PyValue | undefined)[],
  meter: TemplateEvaluationMeter,
) => PyValue;

const byVersion =
  (holds: (order: number) => boolean): Helper =>
  ({ tool }, [, version]) =>
    version === null ? null : holds(compareVersions(tool.version, version));

export const TPV_HELPERS: ReadonlyMap<string, Helper> = new Map<string, Helper>([
  ['tool_version_eq', byVersion((order) => order === 0)],
  ['tool_version_lt', byVersion((order) => order < 0)],
  ['tool_version_lte', byVersion((order) => order <= 0)],
  ['tool_version_gt', byVersion((order) => order > 0)],
  ['tool_version_gte', byVersion((order) => order >= 0)],
  [
    'job_args_match',
    ({ params }, [, , wanted], meter) => argumentsMatch(toInterpreterValue(params, true), wanted, meter),
  ],
  ['weighted_random_sampling', ({ job }, [destinations]) => weightedShuffle(job, destinations)],
  ['tag_values_match', (_, given, meter) => tagsMatch(given, meter)],
  ['input_size', ({ inputBytes }) => new PyFloat(inputBytes / 2 ** 30)],
  [
    'get_dataset_size',
    (_, [dataset], meter) => new PyFloat(Number(callPyValue(attributeOf(dataset, 'get_size'), [], meter))),
  ],
  ['get_input_datasets', (input, [, name]) => datasetObjectsOf(input, name)],
  ['get_input_dataset', (input, [, name]) => datasetObjectsOf(input, name)[0] ?? null],
  ['get_input_size', estimateInputSize],
]);

/** The helpers' parameters. Those that are not listed compare versions. */
const SIGNATURES: Record<string, string> = {
  job_args_match: 'job app args',
  weighted_random_sampling: 'destinations',
  tag_values_match: 'entity match_tag_values? exclude_tag_values?',
  input_size: 'job',
  get_dataset_size: 'dataset',
  get_input_datasets: 'job param_name?',
  get_input_dataset: 'job param_name',
  get_input_size: 'job param_name? estimate_uncompressed_size? compression_factor?',
};

export function createTpvHelpers(input: JobRoutingInput): JobRoutingGalaxyObjectStub {
  return new JobRoutingGalaxyObjectStub('helpers', (name) => {
    const helper = TPV_HELPERS.get(name);
    if (!helper) return undefined;
    return defineBuiltin(name, SIGNATURES[name] ?? 'tool version', (given, meter) => helper(input, given, meter));
  });
}

function attributeOf(object: PyValue | undefined, name: string): PyValue {
  if (object instanceof JobRoutingGalaxyObjectStub) return object.attribute(name);
  throw createUnsupportedCheetahError(`a helper was given a value that has no ${name}`);
}

function tagsMatch([entity, wanted, excluded]: Parameters<Helper>[1], meter: TemplateEvaluationMeter): boolean {
  const list = (value: PyValue | undefined) => collectIterable(value ?? [], meter);
  const tags = new Set(TPV_TAG_KINDS.flatMap((kind) => list(attributeOf(attributeOf(entity, 'tpv_tags'), kind))));
  return list(wanted).every((tag) => tags.has(tag)) && !list(excluded).some((tag) => tags.has(tag));
}

/** Lists the distinct datasets of the named parameter, or of all. As in TPV, `input` also covers `input1`. */
function datasetsOf({ datasets }: JobRoutingInput, name: PyValue | undefined): JobRoutingDataset[] {
  const isWanted = ({ parameter }: JobRoutingDataset) =>
    typeof name !== 'string' || (parameter.startsWith(name) && /^\d*$/.test(parameter.slice(name.length)));
  return [...new Map((datasets?.() ?? []).filter(isWanted).map((one) => [one.id, one])).values()];
}

function datasetObjectsOf(input: JobRoutingInput, name: PyValue | undefined): PyValue[] {
  const objects = new JobRoutingGalaxyObjects(input, true);
  return datasetsOf(input, name).map((one) => objects.dataset(one));
}

/** Returns the inputs' size in GiB. By default, a compressed input counts 3.4 times. */
function estimateInputSize(
  input: JobRoutingInput,
  [, name, estimates = true, factor = new PyFloat(3.4)]: Parameters<Helper>[1],
): PyValue {
  const growth = isTruthy(estimates) ? Number(toJsNumber(factor)) : 1;
  const sizes = datasetsOf(input, name).map(
    ({ bytes, extension }) => bytes * (/\.(gz|bz2)$/.test(extension) ? growth : 1),
  );
  return new PyFloat(sizes.reduce((sum, size) => sum + size, 0) / 2 ** 30);
}

/** Compares versions as Python does: numerically, then by the part after `+`, where `galaxy10` precedes `galaxy2`. */
function compareVersions(one: string, other: PyValue | undefined): number {
  const [left, right] = [versionOf(one), versionOf(other)];
  for (let at = 0; at < Math.max(left.release.length, right.release.length); at++) {
    const order = (left.release[at] ?? 0) - (right.release[at] ?? 0);
    if (order !== 0) return order;
  }
  for (const [at, mine] of left.local.entries()) {
    const theirs = right.local[at];
    if (theirs === undefined) break;
    if (typeof mine !== typeof theirs) return typeof mine === 'number' ? 1 : -1;
    if (mine !== theirs) return mine < theirs ? -1 : 1;
  }
  return left.local.length - right.local.length;
}

function versionOf(text: PyValue | undefined): { release: number[]; local: (string | number)[] } {
  if (typeof text !== 'string') throw createUnsupportedCheetahError('a version must be a quoted string');
  const [, release, local] = /^v?(\d+(?:\.\d+)*)(?:\+([a-z\d]+(?:[._-][a-z\d]+)*))?$/.exec(text.toLowerCase()) ?? [];
  if (release === undefined)
    throw createUnsupportedCheetahError(
      `cannot compare the version ${text}: only versions like 1.2+galaxy3 are supported`,
    );
  return {
    release: release.split('.').map(Number),
    local: local?.split(/[._-]/).map((part) => (/^\d+$/.test(part) ? Number(part) : part)) ?? [],
  };
}

function argumentsMatch(params: PyValue, wanted: PyValue | undefined, meter: TemplateEvaluationMeter): boolean {
  if (!(wanted instanceof PyDict) || wanted.size === 0) return false;
  const has = (within: PyValue | undefined, [key, value]: [PyValue, PyValue]): boolean => {
    meter.step();
    const found = within instanceof PyDict ? within.get(key) : undefined;
    if (!(value instanceof PyDict)) return found !== undefined && equal(found, value, meter);
    const [inner, ...more] = value.entries.values();
    if (!inner || more.length > 0)
      throw createUnsupportedCheetahError('helpers.job_args_match supports only one key in each nested section');
    return has(found, inner);
  };
  return [...wanted.entries.values()].every((entry) => has(params, entry));
}

/** Shuffles destinations by weight. Seeded with the job id, so that a job always gets the same order. */
function weightedShuffle(job: string, destinations: PyValue | undefined): PyValue[] {
  const refuse = () => createUnsupportedCheetahError('helpers.weighted_random_sampling takes a list of destinations');
  if (destinations === undefined || !isSequence(destinations)) throw refuse();
  const turns = sequenceItems(destinations).map((one) => {
    if (!(one instanceof JobRoutingGalaxyObjectStub)) throw refuse();
    const weight = Number(toJsNumber(one.attribute('weight')) ?? 1);
    return {
      one,
      turn: weight > 0 ? -Math.log(hashToUnit(`${job} ${one.attribute('id')}`)) / weight : Number.MAX_VALUE,
    };
  });
  return turns.sort((a, b) => a.turn - b.turn).map(({ one }) => one);
}

/** Hashes text to a uniformly distributed number between 0 and 1. */
function hashToUnit(text: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (((hash ^ (hash >>> 16)) >>> 0) + 0.5) / 2 ** 32;
}
