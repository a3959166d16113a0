/** `galaxy-node user erase` with real processes. The tests of each group build on each other. */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { NODE_DATABASE_NAMESPACES } from '../../node/namespaces.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { openStore } from '../../protocol/runtime/store/store.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import {
  createErasureTestUser,
  createMarkedUserData,
  ERASED_USER_EMAIL,
  ERASURE_MARKERS,
  type ErasureTestUser,
  runUserEraseCommand,
  uploadTextAndWait,
} from '../support/erased-user.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword } from '../support/stand-alone.js';
import { findTextsInDataFolder } from '../support/traces.js';

const scratch = scratchFolder('galaxy-erase-');
const TEXTS = Object.values(ERASURE_MARKERS);

function networkIn(name: string): DemoNetwork {
  const nodeArguments = ['--set', CHEAP_HASHING_SETTING, '--set', 'replication.copies=3'];
  return new DemoNetwork({ folder: join(scratch.path, name), logLevel: 'info', port: 0, nodeArguments });
}

const makeAdmin = (folder: string, email: string) =>
  sendControlCommand(folder, 'user-promote', { login: email, admin: true });

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe('on a standalone node', () => {
  const network = networkIn('alone');
  const folder = network.folderOf('uppsala');

  it('erases an already deleted user, including data created anonymously before sign-in', async () => {
    const node = await network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala);
    const vera = await createErasureTestUser(node.ready.url, ERASURE_MARKERS.user);
    const anonymous = new SimulatedUser(node.ready.url);
    await anonymous.open('/');
    await uploadTextAndWait(
      { visitor: anonymous, history: (await anonymous.currentHistory()).id },
      ERASURE_MARKERS.name,
      `${ERASURE_MARKERS.content}!\n`,
    );
    await anonymous.signIn(ERASED_USER_EMAIL, getTestPassword(ERASURE_MARKERS.user));
    await createMarkedUserData(vera);
    await sendControlCommand(folder, 'user-quota', { login: ERASED_USER_EMAIL, amount: '1GB' });
    await sendControlCommand(folder, 'usage-refresh', {});
    await sendControlCommand(folder, 'user-delete', { login: ERASED_USER_EMAIL, yes: true });

    const { stdout } = await runProgramToExit('galaxy-node', [
      'user',
      'erase',
      ERASED_USER_EMAIL,
      '--yes',
      '--data',
      folder,
    ]);
    expect(stdout).toContain(`The account ${vera.id} is erased.`);
    expect(await node.command('query', 'SELECT count(*) FROM jobs')).toMatchObject({ rows: [[0]] });
    await node.program.killGroup();
    expect(await findTextsInDataFolder(folder, TEXTS)).toEqual([]);
  });

  it('lets the erased user sign up again, with an empty account', async () => {
    const node = await network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala);
    const { visitor, history } = await createErasureTestUser(node.ready.url, ERASURE_MARKERS.user);
    expect(await visitor.contents(history)).toEqual([]);
    await node.program.stop();
  });

  it("erases the names of files from an import's cache", async () => {
    const store = await openStore(join(folder, 'store'));
    const value = JSON.stringify({ blobs: ['a blob that is gone'], path: ERASURE_MARKERS.name });
    await store.commit([{ ns: NODE_DATABASE_NAMESPACES.importedFiles, key: 'server/d/1/file', value }]);
    await store.close();
    const node = await network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala);
    await runProgramToExit('galaxy-node', ['user', 'erase', ERASED_USER_EMAIL, '--yes', '--data', folder]);
    await node.program.killGroup();
    expect(await findTextsInDataFolder(folder, TEXTS)).toEqual([]);
  });
});

describe('in a network of four nodes, one of which is offline', () => {
  const network = networkIn('network');
  const places = {
    ...DEMO_INSTITUTIONS,
    lyon: { name: 'University of Lyon', at: '45.76,4.84', address: getLoopbackAddress(1, 14) },
  };
  const ids = Object.keys(places) as (keyof typeof places)[];
  const uppsala = network.folderOf('uppsala');
  const programOf = (id: string) => (id === 'coordinator' ? 'galaxy-coordinator' : 'galaxy-node');
  let vera: ErasureTestUser;
  let heir: ErasureTestUser;
  let colleague: ErasureTestUser;
  let dataset: string;
  let imported: string;
  let inLibrary: string;

  const untilSafe = async () => {
    for (const id of ids) {
      await eventually(`nothing is at risk at ${id}`, async () => {
        const { atRisk, logEntriesAtRisk } = (await network.node(id).status()).copies;
        return atRisk.objects === 0 && logEntriesAtRisk === 0;
      });
    }
  };
  const untilComplete = () =>
    expect
      .poll(() => runUserEraseCommand(uppsala, { login: vera.id }), { timeout: PROCESS_HANG_MS, interval: 500 })
      .toMatchObject({ complete: true });
  const killAndSearch = async () => {
    await Promise.all([network.coordinator?.killGroup(), ...ids.map((id) => network.node(id).program.killGroup())]);
    for (const id of ['coordinator', ...ids])
      expect(await findTextsInDataFolder(network.folderOf(id), TEXTS), id).toEqual([]);
  };

  beforeAll(async () => {
    await Promise.all([network.startCoordinator(), ...ids.map((id) => network.startNode(id, places[id]))]);
    // The user signs up before the node joins, so the account id does not identify the institution.
    vera = await createErasureTestUser(network.node('uppsala').ready.url, ERASURE_MARKERS.user);
    for (const id of ids) await network.join(id);
    heir = await createErasureTestUser(network.node('uppsala').ready.url, 'heir');
    colleague = await createErasureTestUser(network.node('melbourne').ready.url, 'colleague');
    await colleague.send('PUT', `/api/histories/${colleague.history}/share_with_users`, {
      user_ids: [ERASED_USER_EMAIL],
    });

    await uploadTextAndWait(vera, 'published', 'for a colleague\n');
    await vera.send('PUT', `/api/histories/${vera.history}/publish`);
    await makeAdmin(uppsala, ERASED_USER_EMAIL);
    await untilSafe();
    // Pause replication, so that only the node that will go offline knows of the following import.
    await network.node('melbourne').command('config', 'set', 'replication.paused', 'true');
    const copy = await colleague.send('POST', '/api/histories', { history_id: vera.history });
    imported = String((await colleague.visitor.contents(copy.id))[0]?.id);

    const library = await vera.send<{ root_folder_id: string }>('POST', '/api/libraries', { name: 'Genomes' });
    const from_hda_id = await uploadTextAndWait(vera, 'reference', 'in a library\n');
    inLibrary = (await vera.send('POST', `/api/folders/${library.root_folder_id}/contents`, { from_hda_id })).id;
    dataset = await createMarkedUserData(vera);
    await eventually('the colleague has read her dataset', () => colleague.visitor.download(dataset));
    for (const id of ['coordinator', 'uppsala']) {
      await runJsonCommand(programOf(id), [
        'backup',
        `${network.folderOf(id)}.backups`,
        '--data',
        network.folderOf(id),
      ]);
    }
    await runJsonCommand('galaxy-coordinator', [
      'rehome',
      ERASED_USER_EMAIL,
      '--to',
      places.freiburg.name,
      '--data',
      network.folderOf('coordinator'),
    ]);
    await eventually('the account has moved to Freiburg', () =>
      sendControlCommand(network.folderOf('freiburg'), 'user-show', { login: ERASED_USER_EMAIL }),
    );
    await network.node('melbourne').program.killGroup();
  });

  it('refuses another institution, libraries without a new owner, and a missing confirmation', async () => {
    const atHomeNode = runUserEraseCommand(network.folderOf('freiburg'), { login: ERASED_USER_EMAIL, yes: true });
    await expect(atHomeNode).rejects.toMatchObject({ code: 'erasure/other-institution' });
    await expect(runUserEraseCommand(uppsala, { login: ERASED_USER_EMAIL, yes: true })).rejects.toMatchObject({
      code: 'erase/has-libraries',
    });
    const unconfirmed = runUserEraseCommand(uppsala, { login: ERASED_USER_EMAIL, librariesTo: 'heir' });
    await expect(unconfirmed).rejects.toMatchObject({ code: 'erase/not-confirmed' });
  });

  it('erases the records immediately, and lists the offline node and the backups', async () => {
    const args = ['user', 'erase', ERASED_USER_EMAIL, '--yes', '--libraries-to', 'heir', '--data', uppsala];
    const { stdout } = await runProgramToExit('galaxy-node', args);
    expect(stdout).toMatch(/Melbourne +not erased/);
    expect(stdout.match(/records erased/g)).toHaveLength(4);
    expect(stdout).toContain('earlier backups of Uppsala University');
    const left = (await findTextsInDataFolder(network.folderOf('melbourne'), TEXTS)).join();
    for (const text of TEXTS) expect(left).toContain(text);
  });

  it("rejects the user's API key and session, and has stopped the user's job", async () => {
    for (const url of [network.networkUrl, network.node('uppsala').ready.url, network.node('freiburg').ready.url]) {
      expect((await fetch(`${url}/api/users/current?key=${vera.key}`)).status).toBe(401);
    }
    expect((await vera.visitor.fetch(`/api/users/${vera.id}`)).status).toBe(403);
    expect((await heir.visitor.fetch(`/api/datasets/${dataset}`)).status).toBe(404);
    expect((await network.node('uppsala').status()).jobs).toMatchObject({ running: 0, queued: 0 });
  });

  it("finishes when the offline node returns, and keeps the colleague's import and the library", async () => {
    const melbourne = await network.startNode('melbourne', places.melbourne);
    await melbourne.command('config', 'set', 'replication.paused', 'false');
    await untilComplete();
    expect((await colleague.visitor.download(imported)).bytes).toBe('for a colleague\n'.length);
    expect((await colleague.visitor.download(inLibrary)).bytes).toBe('in a library\n'.length);
    expect(await colleague.visitor.api(`/api/histories/${colleague.history}/sharing`)).toMatchObject({
      users_shared_with: [],
    });
    await untilSafe();
  });

  it('leaves no email address, dataset name or content in any file or store', killAndSearch);

  it('erases the user again after the coordinator and home node are restored; a node can then drain', async () => {
    for (const id of ['coordinator', 'uppsala']) {
      const folder = network.folderOf(id);
      rmSync(folder, { recursive: true });
      await runJsonCommand(programOf(id), ['restore', `${folder}.backups`, '--data', folder]);
    }
    await network.startCoordinator();
    await Promise.all(ids.map((id) => network.startNode(id, places[id])));
    await untilComplete();
    await untilSafe();
    expect((await colleague.visitor.download(inLibrary)).bytes).toBe('in a library\n'.length);
    expect(await network.node('freiburg').command('drain')).toHaveProperty('receipt');
    await killAndSearch();
  });
});
