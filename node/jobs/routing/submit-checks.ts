/** Reports the parameters that have no effect because their destination is, or is not, in HTCondor. */
import { type ConfigFilePlace, type ConfigProblemCollector, formatIgnoredKeys } from '../../formats/config-problems.js';
import { describeSubmitParam, parseSubmitParams } from './submit-commands.js';
import type { JobConfOrTpvDestination, RunnerKindsByName } from './target.js';
import type { TpvRules } from './tpv-rules.js';

/** The supported parameters that only other runners read. */
const FOR_OTHER_RUNNERS = ['native_specification', 'local_slots', 'mem', 'walltime'];

export function checkPlainSubmitParams(
  { place, runner, params, submitParams }: JobConfOrTpvDestination,
  runners: RunnerKindsByName,
  problems: ConfigProblemCollector,
): void {
  const submit = submitParams?.() ?? new Map<string, string>();
  const isHtcondor = runners.get(runner ?? '') === 'condor';
  noteIgnored(isHtcondor ? FOR_OTHER_RUNNERS.filter((key) => params.has(key)) : [...submit.keys()], place, problems);
  if (isHtcondor) for (const [key, value] of [...params, ...submit]) noteDifference(key, value, place, problems);
}

export function checkTpvSubmitParams(
  rules: TpvRules,
  runners: RunnerKindsByName,
  problems: ConfigProblemCollector,
): void {
  const inHtcondor = rules.destinations.filter(({ runner }) => runners.get(runner ?? '') === 'condor');
  for (const { place, params } of inHtcondor)
    noteIgnored(
      FOR_OTHER_RUNNERS.filter((key) => params.has(key)),
      place,
      problems,
    );
  // What a tool, role or user sets can reach any destination.
  const destinations = new Set(rules.destinations.flatMap((one) => [one, ...one.rules.values()]));
  const ofJobs = inHtcondor.length === 0 ? [] : rules.reachable.filter((one) => !destinations.has(one));
  const effective = [...ofJobs, ...inHtcondor.flatMap((one) => [one, ...one.rules.values()])];
  for (const [key, code] of effective.flatMap(({ params }) => [...params]))
    noteDifference(key, code.source, code.place, problems);
  const used = new Set(effective.flatMap(({ submitParams }) => [...submitParams.values()]));
  for (const [key, code] of rules.reachable.flatMap(({ submitParams }) => [...submitParams])) {
    if (!used.has(code)) {
      noteIgnored([key], code.place, problems);
      continue;
    }
    code.check(rules.vocabulary, problems);
    noteDifference(key, code.source, code.place, problems);
    // An f-string can only be evaluated for a job.
    const parsed = code.source.includes('{') ? undefined : parseSubmitParams(new Map([[key, code.source]]));
    if (parsed && 'level' in parsed) problems.add(parsed.level, code.place, parsed.message);
  }
}

function noteIgnored(keys: readonly string[], place: ConfigFilePlace, problems: ConfigProblemCollector): void {
  if (keys.length > 0) problems.add('note', place, formatIgnoredKeys(keys));
}

function noteDifference(key: string, value: string, place: ConfigFilePlace, problems: ConfigProblemCollector): void {
  const message = describeSubmitParam(key, value);
  if (message) problems.add('note', place, message);
}
