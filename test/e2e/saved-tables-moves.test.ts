/** The hidden, clean copy of a spreadsheet's table is the user's data: it moves, stays and is erased with the account. */
import { afterAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import {
  createErasureTestUser,
  ERASURE_MARKERS,
  type ErasureTestUser,
  runUserEraseCommand,
} from '../support/erased-user.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually } from '../support/stand-alone.js';
import { findTextsInDataFolder } from '../support/traces.js';

const scratch = scratchFolder('galaxy-saved-tables-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'info',
  port: 0,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
});
const MARKERS = { moved: ERASURE_MARKERS.content, local: ERASURE_MARKERS.name };
const sortedTable = (marker: string) => `gene\tp\n${marker}\t5e-10\nTP53\t0.003\nMYC\t0.05\n`;

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

async function uploadSpreadsheet({ visitor, history }: ErasureTestUser, marker: string): Promise<string> {
  const text = `"gene";"p"\r\n"MYC";0,05\r\n"${marker}";5e-10\r\n"TP53";0,003\r\n;\r\n`;
  const { id } = await visitor.paste(history, text, { name: 'results.csv' });
  await visitor.waitForDataset(id);
  return id;
}

/** Sorts by the second column through the network's address, and returns the result. */
async function sort({ key, history }: ErasureTestUser, id: string): Promise<string> {
  const send = (path: string, body?: object) =>
    fetch(network.networkUrl + path, {
      headers: { 'x-api-key': key, 'content-type': 'application/json' },
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    });
  await eventually('the account has a home', async () => (await send('/api/histories')).ok);
  const inputs = { input: { src: 'hda', id }, column: '2', style: 'num', order: 'ASC', header_lines: 1 };
  const response = await send('/api/tools', { history_id: history, tool_id: 'sort1', inputs });
  const { outputs } = (await response.json()) as { outputs: [{ id: string }] };
  const dataset = `/api/datasets/${outputs[0].id}`;
  await expect
    .poll(async () => (await send(dataset)).json(), { timeout: PROCESS_HANG_MS })
    .toMatchObject({ state: 'ok' });
  return (await send(`${dataset}/display`)).text();
}

it('sorts a table from a spreadsheet alike after a drain, and leaves no copy where the data must not be', async () => {
  const [uppsala, melbourne] = await Promise.all([
    network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala),
    network.startNode('melbourne', DEMO_INSTITUTIONS.melbourne),
    network.startNode('freiburg', DEMO_INSTITUTIONS.freiburg),
    network.startCoordinator(),
  ]);
  const vera = await createErasureTestUser(uppsala.ready.url, ERASURE_MARKERS.user);
  const lea = await createErasureTestUser(melbourne.ready.url, 'lea');
  const ids = ['uppsala', 'melbourne', 'freiburg'];
  for (const id of ids) await network.join(id);
  await melbourne.command('user', 'local-only', 'lea', 'on');
  expect(await sort(lea, await uploadSpreadsheet(lea, MARKERS.local))).toBe(sortedTable(MARKERS.local));

  const table = await uploadSpreadsheet(vera, MARKERS.moved);
  expect(await sort(vera, table)).toBe(sortedTable(MARKERS.moved));
  expect(await uppsala.command('drain')).toHaveProperty('receipt');
  expect(await sort(vera, table)).toBe(sortedTable(MARKERS.moved));

  const { headers } = await fetch(`${network.networkUrl}/api/histories`, { headers: { 'x-api-key': vera.key } });
  const home = headers.get('x-galaxy-node')?.startsWith(DEMO_INSTITUTIONS.freiburg.name) ? 'freiburg' : 'melbourne';
  const listUnerased = async () => {
    const { holders } = await runUserEraseCommand(network.folderOf(home), { login: vera.id, yes: true });
    return holders.filter(({ state }) => state !== 'erased');
  };
  // The drained node's folder is for its operator to delete.
  await expect.poll(listUnerased, { timeout: PROCESS_HANG_MS, interval: 500 }).toMatchObject([{ state: 'left' }]);

  await Promise.all([network.coordinator?.killGroup(), ...ids.map((id) => network.node(id).program.killGroup())]);
  const find = (id: string, marker: string) => findTextsInDataFolder(network.folderOf(id), [marker]);
  expect(await find('melbourne', MARKERS.local)).not.toEqual([]);
  for (const id of ['coordinator', 'uppsala', 'freiburg']) expect(await find(id, MARKERS.local), id).toEqual([]);
  for (const id of ['coordinator', 'melbourne', 'freiburg']) expect(await find(id, MARKERS.moved), id).toEqual([]);
});
