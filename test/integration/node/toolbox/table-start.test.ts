/** Tests the start of the built table program. */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { getTabularToolsLaunchCommand } from '../../../../node/toolbox/table-program/launch.js';
import { PROCESS_HANG_MS } from '../../../support/deadlines.js';
import { scratchFolder } from '../../../support/processes.js';

const RECORD_LOADED_CODE = `const vm = require('node:vm');
vm.Script = class extends vm.Script {
  constructor(source, options) {
    super(source, options);
    require('node:fs').appendFileSync('loaded', source);
  }
};`;

let scratch: ReturnType<typeof scratchFolder>;
const at = (name: string) => join(scratch.path, name);

beforeEach(() => {
  scratch = scratchFolder();
  writeFileSync(at('two'), 'b\na\n');
});
afterEach(() => scratch.remove());

function expectSorted(program: string, variables: Record<string, string> = {}): void {
  const options = { cwd: scratch.path, env: { PATH: process.env.PATH, ...variables }, timeout: PROCESS_HANG_MS };
  const { stderr } = spawnSync('/bin/sh', ['-c', `${program} sort two result 0 1,1`], options);
  expect([stderr.toString(), readFileSync(at('result'), 'utf8')]).toEqual(['', 'a\nb\n']);
}

it('a command loads no other command, no template engine and no certificates', () => {
  writeFileSync(at('record.cjs'), RECORD_LOADED_CODE);
  // Node.js would warn that the file of certificates is missing.
  expectSorted(getTabularToolsLaunchCommand(), { NODE_OPTIONS: '-r ./record.cjs', NODE_EXTRA_CA_CERTS: at('missing') });
  const names = readFileSync(at('loaded'), 'utf8').match(/function (run\w+Tool|parseExpression)\b/g);
  expect(names).toEqual(['function runSortTool']);
});

it('a job that release 0.4.0 prepared still finds the program', () => {
  expectSorted(getTabularToolsLaunchCommand().replace('table-main.cjs', 'table-main.js'));
});
