/**
 * `query` and `report` on real processes: a standalone node, then a network in which a user moves and processes are
 * killed.
 */

import { readFileSync } from 'node:fs';
import { afterAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { queryUsageRows } from '../fixtures/protocol/ops/usage/fixture.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually, signUpTestUser } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-usage-');
const network = new DemoNetwork({
  ...{ folder: scratch.path, logLevel: 'warn', port: 0 },
  nodeArguments: ['--set', CHEAP_HASHING_SETTING, '--set', 'jobs.handlers=1'],
});
const UPPSALA = { ...DEMO_INSTITUTIONS.uppsala, address: getLoopbackAddress(45, 11) };
const FREIBURG = { ...DEMO_INSTITUTIONS.freiburg, address: getLoopbackAddress(45, 12) };
const coordinator = network.folderOf('coordinator');
const JOBS = 'SELECT tool, node, state, bytes_in, bytes_out, in_workflow FROM jobs ORDER BY submitted_at';
const STANDALONE_ROWS = [
  ['__DATA_FETCH__', UPPSALA.name, 'ok', 0, 4, false],
  ['cat1', UPPSALA.name, 'ok', 4, 4, true],
];
let ada: { visitor: SimulatedUser; history: string };

/** Refreshes the usage tables and runs `sql`, like `query` but without starting its two processes. */
async function rowsAt(folder: string, sql: string) {
  expect(await sendControlCommand(folder, 'usage-refresh', {})).toEqual({ lacking: null });
  return queryUsageRows(`${folder}/usage`, sql);
}

const finished = (count: number) =>
  eventually(`${count} datasets are ready`, async () => {
    return (await ada.visitor.contents(ada.history)).filter(({ state }) => state === 'ok').length === count;
  });

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe('the usage tables', () => {
  it('of a standalone node are up to date, and the node does not load DuckDB', async () => {
    const [node] = await Promise.all([network.startNode('uppsala', UPPSALA), network.startCoordinator()]);
    ada = await signUpTestUser(node.ready.url, 'ada');
    const { visitor, history } = ada;
    const pasted = await visitor.paste(history, 'abc\n');
    const steps = {
      0: { id: 0, type: 'data_input', label: 'text', tool_state: '{}' },
      1: {
        id: 1,
        type: 'tool',
        tool_id: 'cat1',
        tool_state: '{}',
        input_connections: { input1: { id: 0, output_name: 'output' } },
      },
    };
    const workflow = await visitor.importWorkflow({ a_galaxy_workflow: 'true', name: 'copy', steps });
    await visitor.runWorkflow(workflow.id, history, { text: { src: 'hda', id: pasted.id } });
    await finished(2);
    expect(await node.command('query', JOBS)).toMatchObject({ rows: STANDALONE_ROWS, isCut: false, lacking: null });
    expect(readFileSync(`/proc/${node.ready.pid}/maps`, 'utf8')).not.toContain('duckdb');
  });

  it('of the network contain each job once, after an account move and a coordinator crash', async () => {
    await Promise.all([
      network.join('uppsala'),
      network.startNode('freiburg', FREIBURG).then(() => network.join('freiburg')),
    ]);
    await eventually('the earlier jobs are there', async () => (await rowsAt(coordinator, JOBS)).length === 2);
    const { visitor, history } = ada;
    const { id } = await visitor.whoAmI();
    await eventually('the account moves', () =>
      sendControlCommand(coordinator, 'rehome', { login: 'ada', from: null, to: FREIBURG.name }),
    );
    visitor.base = network.node('freiburg').ready.url;
    await eventually('the new home node serves the user', async () => {
      await visitor.signIn('ada', 'the password of ada');
      return (await visitor.whoAmI()).id === id;
    });
    await visitor.paste(history, 'hello\n');
    await network.coordinator?.killGroup();
    const stopped = await runJsonCommand('galaxy-coordinator', ['query', 'SELECT 1', '--data', coordinator]);
    expect(stopped.lacking).toContain('The coordinator is stopped');
    await Promise.all([network.startCoordinator(), finished(3)]);
    const moved = ['__DATA_FETCH__', FREIBURG.name, 'ok', 0, 6, false];
    await eventually('the last job is there', async () => (await rowsAt(coordinator, JOBS))[2]?.[2] === 'ok');
    expect(await rowsAt(coordinator, JOBS)).toEqual([...STANDALONE_ROWS, moved]);
    expect(await rowsAt(network.folderOf('freiburg'), JOBS)).toEqual([moved]);
    expect(await rowsAt(network.folderOf('uppsala'), JOBS)).toEqual(STANDALONE_ROWS);
    const users = 'SELECT DISTINCT user_id FROM jobs';
    expect(await rowsAt(network.folderOf('uppsala'), users)).toEqual(await rowsAt(coordinator, users));
  });

  it('can be queried on a stopped coordinator, within the time and memory limits', async () => {
    await network.coordinator?.stop();
    await killAllPrograms();
    const run = (...args: string[]) => runProgramToExit('galaxy-coordinator', [...args, '--data', coordinator]);
    const [report, csv, slow, big] = await Promise.all([
      run('report', 'nodes'),
      run('query', "SELECT '=' || count(*) AS n FROM jobs", '--csv'),
      run('query', 'SELECT sleep_ms(600000)', '--timeout', '1s'),
      run('query', "SELECT length(repeat('x', 2000000000 + range)) FROM range(1)", '--memory-mb', '128'),
    ]);
    expect(report).toMatchObject({
      code: 0,
      stderr: '',
      stdout: expect.stringMatching(/Uppsala University +2 .*█{30}/),
    });
    expect(csv).toEqual({ code: 0, stdout: "n\n'=3", stderr: '' });
    expect(slow).toMatchObject({ code: 1, stderr: expect.stringMatching(/^The query was stopped after 1 s\.[^\n]*$/) });
    expect(big).toMatchObject({ code: 1, stderr: expect.stringContaining('more than 128 MB') });
  });
});
