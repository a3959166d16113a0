/** Reads the numbers of passed, failed and skipped tests from a stage's report. */
import { existsSync, readFileSync } from 'node:fs';

/**
 * Phrase in a skipped test's title that marks a missing privilege. Unlike a missing program, this does not fail in CI.
 */
export const MISSING_PRIVILEGE_PHRASE = 'this machine does not allow';

export interface TestStageCounts {
  passed: number;
  failed: number;
  /** Names of the skipped tests. */
  skipped: string[];
  /** The time from the start of each file's first test to the end of its last. */
  files?: { path: string; ms: number }[];
}

interface VitestReport {
  numPassedTests: number;
  numFailedTests: number;
  testResults: {
    name: string;
    status: string;
    startTime: number;
    endTime: number;
    assertionResults: { status: string; fullName: string }[];
  }[];
}

/** Reads the counts from vitest's JSON report. A missing report, as after a timeout, counts as one failure. */
export function readVitestCounts(report: string, exitCode: number): TestStageCounts {
  if (!existsSync(report)) return { passed: 0, failed: 1, skipped: [] };
  const result = JSON.parse(readFileSync(report, 'utf8')) as VitestReport;
  const skipped = result.testResults.flatMap((file) =>
    file.assertionResults
      .filter((test) => test.status !== 'passed' && test.status !== 'failed')
      .map((test) => test.fullName),
  );
  const brokenFiles = result.testResults.filter(
    (file) => file.status === 'failed' && !file.assertionResults.some((test) => test.status === 'failed'),
  ).length;
  const failed = result.numFailedTests + brokenFiles;
  const files = result.testResults.map(({ name, startTime, endTime }) => ({ path: name, ms: endTime - startTime }));
  return { passed: result.numPassedTests, failed: failed === 0 && exitCode !== 0 ? 1 : failed, skipped, files };
}

/** Reads the counts from a file that the stage wrote. A missing file counts as one failure. */
export function readStageCountFile(file: string): TestStageCounts {
  return existsSync(file)
    ? (JSON.parse(readFileSync(file, 'utf8')) as TestStageCounts)
    : { passed: 0, failed: 1, skipped: [] };
}
