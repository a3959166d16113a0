/** `tool install` lets reports run scripts only with the administrator's consent. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { NODE_OPTIONS } from '../../node/options.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { writeReportTools } from '../support/report-tool.js';
import { startStandaloneTestNode } from '../support/stand-alone.js';
import { buildEchoToolWrapper, FakeToolShed } from '../support/tool-shed.js';

const DEFAULT = NODE_OPTIONS['tools.htmlScripts'].default;
const IN_TERMINAL = ['sh', '-c', 'exec script -qec "$(printf "\'%s\' " "$@")" /dev/null', 'sh'];
const scratch = scratchFolder('allow-reports-');
let shed: FakeToolShed;

beforeAll(async () => {
  shed = await FakeToolShed.start();
  for (const repository of ['devteam/fastqc', 'ada/charts']) {
    const [, id = ''] = repository.split('/');
    const report = buildEchoToolWrapper(id, '1').replace('"txt"', '"html"');
    shed.publish(repository, { files: { 'report.xml': report, 'table.xml': buildEchoToolWrapper('table', '1') } });
  }
});

afterAll(async () => {
  await killAllPrograms();
  await shed?.stop();
  scratch.remove();
});

function commandsAt(name: string) {
  const folder = join(scratch.path, name);
  const run = async (words: string[], options = {}) =>
    (await runProgramToExit('galaxy-node', [...words, '--data', folder], options)).stdout;
  return {
    folder,
    run,
    install: (words: string[], options = {}) =>
      run(['tool', 'install', ...words, '--no-programs', '--set', `tools.sheds=["${shed.url}"]`], options),
    listAllowed: async () => JSON.parse(await run(['config', 'show', '--json']))['tools.htmlScripts'],
  };
}

itWithPrograms('script')("allows a set's reports on a stopped node after a yes, and otherwise says how", async () => {
  const { run, install, listAllowed } = commandsAt('stopped');
  await run(['init']);
  expect(await install(['introduction'])).toMatch(/The reports of fastqc run no scripts.*--allow-reports/);
  expect(await install(['introduction'], { launcher: IN_TERMINAL, input: 'n\n' })).toContain('Allow them? [y/N]');
  expect(await listAllowed()).toEqual(DEFAULT);
  await install(['introduction'], { launcher: IN_TERMINAL, input: 'y\n' });
  expect(await listAllowed()).toEqual([...DEFAULT, `${shed.host}/repos/devteam/fastqc/fastqc`]);
});

it("extends a running node's list with --allow-reports, once for each tool", async () => {
  const { folder, run, install, listAllowed } = commandsAt('running');
  await startStandaloneTestNode({ folder, listen: getLoopbackAddress(3, 19) });
  await run(['config', 'set', 'tools.htmlScripts', '[own]']);
  const charts = `${shed.host}/repos/ada/charts/charts`;
  const installCharts = async (...flags: string[]) =>
    JSON.parse(await install(['ada/charts', '--json', ...flags])).reports;
  expect(await installCharts()).toEqual({ allowed: [], blocked: [charts] });
  expect(await installCharts('--allow-reports')).toEqual({ allowed: [charts], blocked: [] });
  expect(await installCharts('--allow-reports')).toEqual({ allowed: [], blocked: [] });
  await install([writeReportTools(join(scratch.path, 'wrappers'), ['local']), '--allow-reports']);
  expect(await listAllowed()).toEqual(['own', charts, 'local']);
});

it('does not claim success if a flag of the running node overrules the option', async () => {
  const { folder, install } = commandsAt('overruled');
  await startStandaloneTestNode({ folder, listen: getLoopbackAddress(3, 19), more: ['--set', 'tools.htmlScripts=[]'] });
  expect(await install(['ada/charts', '--allow-reports'])).toMatch(/run no scripts.*started with a flag/);
});
