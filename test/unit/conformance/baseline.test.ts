import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { packageRoot } from '../../../protocol/runtime/package.js';
import {
  buildPytestId,
  type ConformanceBaseline,
  compareWithBaseline,
  countByModule,
  findKnownFailureReason,
  parsePytestReport,
  serializeBaseline,
} from '../../conformance/baseline.js';

const REPORT = `<?xml version="1.0" encoding="utf-8"?><testsuites><testsuite name="pytest" tests="5">
<testcase classname="usr.lib.python3.dist-packages.bioblend._tests.TestGalaxyJobs.TestGalaxyJobs" name="test_a" time="0.1" />
<testcase classname="usr.lib.python3.dist-packages.bioblend._tests.TestGalaxyJobs.TestGalaxyJobs" name="test_b" time="0.1"><failure message="x &lt; y">trace</failure></testcase>
<testcase classname="usr.lib.python3.dist-packages.bioblend._tests.TestGalaxyJobs.TestGalaxyJobs" name="test_c" time="0.1"><skipped type="pytest.skip" message="no"/></testcase>
<testcase classname="usr.lib.python3.dist-packages.bioblend._tests.TestGalaxyToolInputs" name="test_d" time="0.1" />
<testcase classname="usr.lib.python3.dist-packages.bioblend._tests.TestGalaxyToolInputs" name="test_d" time="0.1"><error message="in tear-down"/></testcase>
</testsuite></testsuites>`;

it('parses a report into one result per test, keeping the worst', () => {
  expect(parsePytestReport(REPORT)).toEqual({
    'TestGalaxyJobs.TestGalaxyJobs::test_a': 'passed',
    'TestGalaxyJobs.TestGalaxyJobs::test_b': 'failed',
    'TestGalaxyJobs.TestGalaxyJobs::test_c': 'skipped',
    'TestGalaxyToolInputs::test_d': 'failed',
  });
});

it('rejects a report that is not XML', () => {
  expect(() => parsePytestReport('<testsuites><testcase')).toThrow();
});

it("omits BioBlend's installation path from test ids", () => {
  const here = buildPytestId('bioblend._tests.TestGalaxyJobs.TestGalaxyJobs', 'test_a');
  expect(buildPytestId('home.x.lib.bioblend._tests.TestGalaxyJobs.TestGalaxyJobs', 'test_a')).toBe(here);
  expect(buildPytestId('TestGalaxyJobs.TestGalaxyJobs', 'test_a')).toBe(here);
});

it('reports a regression for a previously passing test that now fails or is missing', () => {
  const known = { a: 'passed', b: 'passed', c: 'failed', d: 'skipped', e: 'passed' } as const;
  expect(compareWithBaseline(known, { a: 'passed', b: 'failed', c: 'passed', d: 'failed', f: 'passed' })).toEqual({
    lost: ['b', 'e'],
    kept: ['a'],
    gained: ['c', 'f'],
  });
});

it('excludes flaky tests from the comparison', () => {
  const known = { a: 'passed', b: 'failed' } as const;
  const none = { lost: [], kept: [], gained: [] };
  expect(compareWithBaseline(known, { a: 'failed', b: 'passed' }, ['a', 'b'])).toEqual(none);
});

it('counts vacuous tests separately', () => {
  const verdicts = { 'M.C::a': 'passed', 'M.C::b': 'passed', 'M.C::c': 'failed', 'N::d': 'skipped' } as const;
  expect(countByModule(verdicts, ['M.C::b', 'M.C::c'])).toEqual([
    { module: 'M', passed: 1, vacuous: 1, failed: 1, skipped: 0 },
    { module: 'N', passed: 0, vacuous: 0, failed: 0, skipped: 1 },
  ]);
});

it('writes the same baseline regardless of test order', () => {
  const one = serializeBaseline({
    bioblend: '1',
    tests: { b: 'passed', a: 'failed' },
    vacuous: ['y', 'x'],
    unsteady: { d: '1', c: '2' },
    reasons: { b: '1', a: '2' },
  });
  expect(one).toBe(
    serializeBaseline({
      bioblend: '1',
      tests: { a: 'failed', b: 'passed' },
      vacuous: ['x', 'y'],
      unsteady: { c: '2', d: '1' },
      reasons: { a: '2', b: '1' },
    }),
  );
});

it('has a recorded reason for every BioBlend test that does not pass', () => {
  const file = join(packageRoot(), 'test/conformance/bioblend.json');
  const known = JSON.parse(readFileSync(file, 'utf8')) as ConformanceBaseline;
  const rest = Object.keys(known.tests).filter((id) => known.tests[id] !== 'passed' && !known.unsteady[id]);
  expect(rest.filter((id) => findKnownFailureReason(known, id) === undefined)).toEqual([]);
});

it('uses the reason with the longest matching prefix', () => {
  const reasons = { 'M.': 'of all', 'M.C::a': 'its own' };
  expect(['M.C::a', 'M.C::b', 'N::a'].map((id) => findKnownFailureReason({ reasons }, id))).toEqual([
    'its own',
    'of all',
    undefined,
  ]);
});
