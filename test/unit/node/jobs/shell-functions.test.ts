/** How a command's own shell functions affect the job cache. */
import { expect, it } from 'vitest';
import { listProgramCalls } from '../../../../node/toolbox/requirements/called-programs.js';
import { identifyPrograms } from '../../../../node/toolbox/requirements/program-identity.js';

it.each([
  ['pick() { cut -f 1 ; } && pick < a', []],
  ['pick () {\n cut -f 1\n}\necho "$(pick)"; all=(); cat a', []],
  ['pick() { LC_ALL=C bwa mem ; } && pick', { unknown: 'bwa' }],
  ['bwa() { command bwa mem ; } && bwa', { unknown: 'bwa' }],
  ['run() { "$@" ; } && run bwa', { unknown: '$@' }],
  ['all=() bwa mem', { unknown: 'bwa' }],
])('the programs of %j are %j', async (script, programs) => {
  const job = {
    resolution: { packages: [], container: undefined },
    calls: listProgramCalls(script),
    searchPath: '',
    isBundled: false,
  };
  expect(await identifyPrograms(job)).toEqual(programs);
});
