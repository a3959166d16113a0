/** Parses pytest's report and compares it with the recorded baseline. */
import { DOMParser } from '@xmldom/xmldom';

export type PytestResult = 'passed' | 'failed' | 'skipped';

/** Test results by test id, such as `TestGalaxyJobs.TestGalaxyJobs::test_cancel_job`. */
export type PytestResults = Record<string, PytestResult>;

export interface ConformanceBaseline {
  /** Version of BioBlend whose tests these are. */
  bioblend: string;
  tests: PytestResults;
  /** Tests that prove nothing, because they also pass against a server that always responds with `{}`. */
  vacuous: string[];
  /** Flaky tests, each with its reason. They are excluded from the comparison and from `--update`. */
  unsteady: Record<string, string>;
  /** Reasons why tests do not pass, by test id or id prefix. */
  reasons: Record<string, string>;
}

export interface BaselineComparison {
  /** Tests that pass in the baseline but not in this run. */
  lost: string[];
  /** Tests that pass in this run but not in the baseline. Record them with `--update`. */
  gained: string[];
  /** Tests that pass both in the baseline and in this run. */
  kept: string[];
}

/** Severity of each result. The worst one wins, because pytest reports a test again when its teardown fails. */
const RANK: Record<PytestResult, number> = { passed: 0, skipped: 1, failed: 2 };

export function parsePytestReport(xml: string): PytestResults {
  const results: PytestResults = {};
  const document = new DOMParser({ onError: throwOnXmlError }).parseFromString(xml, 'text/xml');
  const cases = document.getElementsByTagName('testcase');
  for (let index = 0; index < cases.length; index += 1) {
    const one = cases.item(index);
    if (one === null) continue;
    const has = (name: string) => one.getElementsByTagName(name).length > 0;
    const result = has('failure') || has('error') ? 'failed' : has('skipped') ? 'skipped' : 'passed';
    const id = buildPytestId(one.getAttribute('classname') ?? '', one.getAttribute('name') ?? '');
    const before = results[id];
    if (before === undefined || RANK[result] > RANK[before]) results[id] = result;
  }
  return results;
}

function throwOnXmlError(level: string, message: string): void {
  if (level !== 'warning') throw new Error(`the report is not XML: ${message}`);
}

/** Builds a test id, without the installation path that pytest puts before the module name. */
export function buildPytestId(classname: string, name: string): string {
  const parts = classname.split('.');
  const tests = parts.lastIndexOf('_tests');
  return `${parts.slice(tests + 1).join('.')}::${name}`;
}

export function getPytestModule(id: string): string {
  return id.split(/[.:]/, 1)[0] ?? id;
}

export function compareWithBaseline(
  known: PytestResults,
  now: PytestResults,
  unsteady: readonly string[] = [],
): BaselineComparison {
  const counts = (id: string) => !unsteady.includes(id);
  const passedBefore = Object.keys(known).filter((id) => known[id] === 'passed' && counts(id));
  return {
    lost: passedBefore.filter((id) => now[id] !== 'passed').sort(),
    kept: passedBefore.filter((id) => now[id] === 'passed').sort(),
    gained: Object.keys(now)
      .filter((id) => now[id] === 'passed' && known[id] !== 'passed' && counts(id))
      .sort(),
  };
}

export interface ModuleResultCounts {
  module: string;
  passed: number;
  vacuous: number;
  failed: number;
  skipped: number;
}

export function countByModule(results: PytestResults, vacuous: readonly string[]): ModuleResultCounts[] {
  const proveNothing = new Set(vacuous);
  const counts = new Map<string, ModuleResultCounts>();
  for (const [id, result] of Object.entries(results)) {
    const module = getPytestModule(id);
    const count = counts.get(module) ?? { module, passed: 0, vacuous: 0, failed: 0, skipped: 0 };
    if (result === 'passed' && proveNothing.has(id)) count.vacuous += 1;
    else count[result] += 1;
    counts.set(module, count);
  }
  return [...counts.values()].sort((a, b) => a.module.localeCompare(b.module));
}

/** Returns the recorded reason why a test does not pass, using the longest matching id prefix. */
export function findKnownFailureReason(
  { reasons }: Pick<ConformanceBaseline, 'reasons'>,
  id: string,
): string | undefined {
  const fitting = Object.keys(reasons).filter((begin) => id.startsWith(begin));
  const longest = fitting.sort((a, b) => b.length - a.length)[0];
  return longest === undefined ? undefined : reasons[longest];
}

/** Serialises the baseline as JSON, with sorted keys for readable diffs. */
export function serializeBaseline(known: ConformanceBaseline): string {
  const sorted = <T>(values: Record<string, T>) =>
    Object.fromEntries(Object.entries(values).sort(([a], [b]) => (a < b ? -1 : 1)));
  const { bioblend, tests, vacuous, unsteady, reasons } = known;
  const rendered = {
    bioblend,
    tests: sorted(tests),
    vacuous: [...vacuous].sort(),
    unsteady: sorted(unsteady),
    reasons: sorted(reasons),
  };
  return `${JSON.stringify(rendered, null, 2)}\n`;
}
