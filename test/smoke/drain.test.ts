/** Smoke test with real processes: a user's data survives the drain of the node on which it was created. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { getTestPassword, signUpTestUser } from '../support/stand-alone.js';

const TABLE = 'chr1\t100\tlacZ\nchr2\t250\trecA\n';
const COLUMNS_3_AND_1 = 'lacZ\tchr1\nrecA\tchr2\n';

it('an upload and the result of a job are read at another node after their node has drained', async () => {
  const scratch = scratchFolder('galaxy-smoke-');
  onTestFinished(async () => {
    await killAllPrograms();
    scratch.remove();
  });
  const network = new DemoNetwork({ folder: scratch.path, logLevel: 'warn', port: 0 });
  await network.startCoordinator();
  const leaving = await network.startNode('leaving', DEMO_INSTITUTIONS.uppsala);
  const staying = await network.startNode('staying', DEMO_INSTITUTIONS.freiburg);
  await network.join('leaving');
  await network.join('staying');

  const { visitor, history } = await signUpTestUser(leaving.ready.url, 'ada');
  expect(visitor.base).toBe(leaving.ready.url);
  const file = join(scratch.path, 'genes.tsv');
  writeFileSync(file, TABLE);
  const upload = await visitor.uploadFile(history, file, 'genes.tsv', { ext: 'tabular' });
  const { outputs } = await visitor.runTool(history, 'Cut1', {
    input: { src: 'hda', id: upload.id },
    columnList: 'c3,c1',
    delimiter: 'T',
  });
  const result = outputs[0]!;
  expect(await visitor.waitForDataset(result.id, PROCESS_HANG_MS)).toMatchObject({ state: 'ok' });

  expect(await leaving.command('drain')).toMatchObject({ safe: true });
  expect(await leaving.program.exited).toMatchObject({ code: 0 });
  rmSync(leaving.folder, { recursive: true });

  const returning = new SimulatedUser(network.networkUrl);
  await returning.signIn('ada', getTestPassword('ada'));
  expect(returning.base).toBe(staying.ready.url);
  expect(await returning.contents(history)).toMatchObject([
    { id: upload.id, hid: 1, state: 'ok' },
    { id: result.id, hid: 2, state: 'ok' },
  ]);
  const read = async (id: string) => (await returning.fetch(`/api/datasets/${id}/display`)).body.toString();
  expect(await read(upload.id)).toBe(TABLE);
  expect(await read(result.id)).toBe(COLUMNS_3_AND_1);
});
