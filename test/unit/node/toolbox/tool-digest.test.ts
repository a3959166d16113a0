import { appendFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { computeNodeSpecificToolDigest } from '../../../../node/toolbox/tool-digest.js';

const FILES = {
  '../macros.xml': '<macros/>',
  'run.py': 'import helper',
  'helper.py': '',
  'scripts/plot.R': '',
  'other.xml': '',
  'test-data/input.txt': '',
};

function install() {
  const root = mkdtempSync(join(tmpdir(), 'galaxy-digest-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const path = (name: string) => join(root, 'tool', name);
  for (const [name, text] of Object.entries(FILES)) {
    mkdirSync(dirname(path(name)), { recursive: true });
    writeFileSync(path(name), text);
  }
  const source =
    '<import>../macros.xml</import> $__tool_directory__/run.py $__tool_directory__/scripts/plot.R test-data';
  return { path, tool: { file: path('tool.xml'), source } };
}

it('is the same for two installations of a tool, and differs for another wrapper', () => {
  const { tool } = install();
  expect(computeNodeSpecificToolDigest(install().tool)).toBe(computeNodeSpecificToolDigest(tool));
  expect(computeNodeSpecificToolDigest({ ...tool, source: `${tool.source} -v` })).not.toBe(
    computeNodeSpecificToolDigest(tool),
  );
});

it('changes with exactly the files that the wrapper uses', () => {
  const { path, tool } = install();
  const counted = Object.keys(FILES).filter((name) => {
    const before = computeNodeSpecificToolDigest(tool);
    appendFileSync(path(name), '\n');
    return computeNodeSpecificToolDigest(tool) !== before;
  });
  expect(counted).toEqual(['../macros.xml', 'run.py', 'helper.py', 'scripts/plot.R']);
});

it('ignores the folder of another tool unless the wrapper uses it as a path', () => {
  const [alone, beside] = [install(), install()];
  mkdirSync(beside.path('filter/v1'), { recursive: true });
  writeFileSync(beside.path('filter/v1/filter.xml'), '<tool id="filter"/>');
  const isEqual = (source: string) =>
    computeNodeSpecificToolDigest({ ...alone.tool, source }) ===
    computeNodeSpecificToolDigest({ ...beside.tool, source });
  expect(isEqual('<filter>keep</filter>')).toBe(true);
  expect(isEqual('PYTHONPATH=$__tool_directory__/filter')).toBe(false);
  expect(isEqual('python filter/run.py')).toBe(false);
});
