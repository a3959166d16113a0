/**
 * The subset of TPV's `helpers` that published rules use in single expressions and that need only the routing input.
 */
import { equal } from '../../toolbox/cheetah/compare.js';
import { createUnsupportedCheetahError } from '../../toolbox/cheetah/errors.js';
import {
  isSequence,
  PyCallable,
  PyDict,
  type PyValue,
  sequenceItems,
  type TemplateEvaluationMeter,
  toJsNumber,
} from '../../toolbox/cheetah/values.js';
import { JobRoutingGalaxyObjectStub, toInterpreterValue } from './code.js';
import type { JobRoutingInput } from './types.js';

type Helper = (input: JobRoutingInput, given: PyValue[], meter: TemplateEvaluationMeter) => PyValue;

const byVersion =
  (holds: (order: number) => boolean): Helper =>
  ({ tool }, [, version]) =>
    holds(compareVersions(tool.version, version));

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
]);

export function createTpvHelpers(input: JobRoutingInput): JobRoutingGalaxyObjectStub {
  return new JobRoutingGalaxyObjectStub('helpers', (name) => {
    const helper = TPV_HELPERS.get(name);
    if (!helper) return undefined;
    return new PyCallable(name, ({ positional, named }, meter) => {
      if (named.size > 0) throw createUnsupportedCheetahError(`helpers.${name} supports only positional arguments`);
      return helper(input, positional, meter);
    });
  });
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
