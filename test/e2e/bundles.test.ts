/**
 * Distributing tools and reference data between real node processes as bundles. Each test builds on the previous ones.
 */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { eventually } from '../../bin/demo/waits.js';
import type { ToolAndDataBundleListing } from '../../node/network/bundles/bundles.js';
import { addDataTableRow } from '../../node/toolbox/data-tables/data-table-row.js';
import { createDataTables } from '../../node/toolbox/data-tables/data-tables.js';
import { type ControlCommandProgressCallback, sendControlCommand } from '../../protocol/runtime/control.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { buildEchoToolWrapper, FakeToolShed } from '../support/tool-shed.js';

type Id = keyof typeof DEMO_INSTITUTIONS;

const MiB = 2 ** 20;
const UPPSALA = DEMO_INSTITUTIONS.uppsala.name;
const INDEX = Buffer.alloc(24 * MiB, 'GATTACA');
const MAPPER = `<tool id="mapper" name="Mapper" version="1.0" profile="22.05">
  <macros><import>../macros.xml</import></macros>
  <command>'$__tool_directory__/map.sh' '$ref.fields.path' > '$out'</command>
  <inputs><param name="ref" type="select"><options from_data_table="lab_indexes"/></param></inputs>
  <expand macro="outputs"/>
</tool>`;
const MACROS = '<macros><xml name="outputs"><outputs><data name="out" format="txt"/></outputs></xml></macros>';
const TABLES =
  '<tables><table name="lab_indexes"><columns>value, name, path</columns><file path="lab.loc"/></table></tables>';

const scratch = scratchFolder('bundles-');
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'warn', port: 0 });
const at = (...parts: string[]) => join(scratch.path, ...parts);
let shed: FakeToolShed;
let user: SimulatedUser;

function write(path: string, content: string | Buffer, mode = 0o644): string {
  fs.mkdirSync(dirname(at(path)), { recursive: true });
  fs.writeFileSync(at(path), content, { mode });
  return at(path);
}

const bundle = (id: Id, verb: string, args = {}, onProgress?: ControlCommandProgressCallback) =>
  sendControlCommand(at(id), `bundle-${verb}`, args, onProgress) as Promise<ToolAndDataBundleListing>;
const publish = async (id: Id, ...names: string[]) => (await bundle(id, 'publish', { names })).bundles;
const install = async (id: Id, name: string, more = {}) =>
  (await bundle(id, 'install', { names: [name], ...more })).bundles[0];
const listed = async (id: Id, name: string) => (await bundle(id, 'list')).bundles.find((one) => one.name === name);
const command = (id: Id, ...words: string[]) => runProgramToExit('galaxy-node', [...words, '--data', at(id)]);
const until = (what: string, condition: () => Promise<boolean>) => eventually(what, PROCESS_HANG_MS, condition);

function addGenome(id: Id, value: string, content: string | Buffer) {
  return addDataTableRow(at(id, 'tool-data'), 'all_fasta', {
    value,
    path: write(`${id}-genomes/${value}.fa`, content),
  });
}

function pathOf(id: Id, table: string, key: string): string {
  const rows = createDataTables({ folder: at(id, 'tool-data') }).table(table)?.rows;
  return rows?.find(([value]) => value === key)?.at(-1) ?? '';
}

function addTool(id: Id, file: string, wrapper: string) {
  write(`${id}/tools/${file}`, wrapper);
  return sendControlCommand(at(id), 'reload-tools', {});
}

async function output(tool: string, inputs = {}): Promise<string> {
  const { outputs } = await user.runTool((await user.currentHistory()).id, tool, inputs);
  const { id, state, misc_info } = await user.waitForDataset(outputs[0]?.id ?? '', PROCESS_HANG_MS);
  expect(state, misc_info).toBe('ok');
  return (await user.fetch(`/api/datasets/${id}/display?to_ext=data`)).body.toString();
}

const connected = (id: Id) =>
  until(`${id} sees its peers`, async () => {
    const { peers } = await network.node(id).status();
    return (
      Object.values(DEMO_INSTITUTIONS).filter(({ name }) => peers.some((one) => one.name === name && one.connected))
        .length === 2
    );
  });

beforeAll(async () => {
  shed = await FakeToolShed.start();
  const ids = Object.keys(DEMO_INSTITUTIONS) as Id[];
  await Promise.all([network.startCoordinator(), ...ids.map((id) => network.startNode(id, DEMO_INSTITUTIONS[id]))]);
  await expect(bundle('uppsala', 'list')).rejects.toMatchObject({ code: 'bundle/alone' });
  await Promise.all(ids.map((id) => network.join(id)));
  await Promise.all(ids.map(connected));
  user = new SimulatedUser(network.node('freiburg').ready.url);
  await user.signUp('ben@example.org', 'ben', 'a long password');
});
afterAll(async () => {
  await killAllPrograms();
  await shed.stop();
  scratch.remove();
});

it('installs a tool only with consent, and runs it on a fetched index without a restart', async () => {
  write('uppsala/tools/lab/macros.xml', MACROS);
  write('uppsala/tools/lab/mapper/map.sh', '#!/bin/sh\ncat "$1.1" "$1.2" "$1.empty"\n', 0o755);
  write('uppsala/tools/lab/mapper/unrelated.xml', buildEchoToolWrapper('unrelated', '1'));
  await addTool('uppsala', 'lab/mapper/mapper.xml', MAPPER);
  write('uppsala/tool-data/tool_data_table_conf.xml', TABLES);
  write('index/g1.1', 'one\n');
  write('index/g1.empty', '');
  write('index/private.txt', 'not part of the index');
  fs.symlinkSync(write('elsewhere/second', 'two\n'), at('index/g1.2'));
  await addDataTableRow(at('uppsala/tool-data'), 'lab_indexes', { value: 'g1', path: at('index/g1') });
  expect(await command('uppsala', 'bundle', 'publish', 'tool:mapper', 'data:lab_indexes/g1')).toMatchObject({
    code: 0,
  });

  const refused = await command('freiburg', 'bundle', 'install', '--all', '--from', UPPSALA);
  expect(refused).toMatchObject({ code: 1, stdout: expect.stringContaining('add --allow-code') });
  expect((await user.fetch('/api/tools/mapper')).status).toBe(404);
  expect(await install('freiburg', 'tool:mapper', { allowCode: true })).toMatchObject({ state: 'installed' });
  expect(await output('mapper', { ref: 'g1' })).toBe('one\ntwo\n');
  expect((await user.fetch('/api/tools/unrelated')).status).toBe(404);
  expect(fs.readdirSync(dirname(pathOf('freiburg', 'lab_indexes', 'g1')))).toEqual(['g1.1', 'g1.2', 'g1.empty']);
  expect(refused.stdout).not.toContain('digest');
});

it('keeps the tool ids of a Tool Shed repository, and publishes its dependencies too', async () => {
  shed.publish('iuc/base', { files: { 'base.xml': buildEchoToolWrapper('base', '1') } });
  shed.publish('iuc/trim', { files: { 'trim.xml': buildEchoToolWrapper('trim', '2.1') }, needs: ['iuc/base'] });
  await network.node('uppsala').command('tool', 'install', 'iuc/trim', '--shed', shed.url);
  expect(await publish('uppsala', 'tool:trim')).toMatchObject([{ state: 'published' }, { state: 'published' }]);
  const installed = await install('freiburg', 'repository:iuc/trim', { allowCode: true });
  expect(installed?.notes.join()).toContain('depends on repository:iuc/base');
  expect(await output(`${shed.host}/repos/iuc/trim/trim/2.1`)).toBe('trim 2.1\n');
});

it('never replaces or silently shadows a local genome or tool', async () => {
  for (const id of ['uppsala', 'freiburg'] as const) {
    await addGenome(id, 'hg38', `>${id}\n`);
    await addGenome(id, 'same', '>same\n');
    await addTool(id, 'caller/one.xml', buildEchoToolWrapper('caller', '1', `<description>${id}</description>`));
  }
  await addTool('uppsala', 'caller/two.xml', buildEchoToolWrapper('caller', '2'));
  await publish('uppsala', 'data:all_fasta/hg38', 'data:all_fasta/same', 'tool:caller');
  expect(await install('freiburg', 'data:all_fasta/hg38')).toMatchObject({ code: 'bundle/conflict' });
  expect(await install('freiburg', 'data:all_fasta/same')).toMatchObject({ state: 'present' });
  const forced = { allowCode: true, allowShadowing: true };
  await expect(install('freiburg', 'tool:caller', forced)).rejects.toMatchObject({ code: 'bundle/ambiguous' });
  expect(await install('freiburg', 'tool:caller@1', forced)).toMatchObject({ code: 'bundle/conflict' });
  expect(await install('freiburg', 'tool:caller@2', { allowCode: true })).toMatchObject({ code: 'bundle/shadows' });
  expect(await install('freiburg', 'tool:caller@2', forced)).toMatchObject({ state: 'installed' });
  expect(await output('caller')).toBe('caller 2\n');
  await bundle('freiburg', 'remove', { names: ['tool:caller'] });
  expect(await output('caller')).toBe('caller 1\n');
});

it('does not publish a file that a wrapper names outside its tool folder', async () => {
  await addTool(
    'uppsala',
    'nosy/nosy.xml',
    buildEchoToolWrapper('nosy', '1', '<help>../../../index/private.txt</help>'),
  );
  expect(await publish('uppsala', 'tool:nosy')).toMatchObject([{ code: 'bundle/unpublishable' }]);
});

it('installs nothing of a changed file, and resumes after a crash while the coordinator is down', async () => {
  const name = 'data:all_fasta/large';
  await addGenome('uppsala', 'large', INDEX);
  await publish('uppsala', name);
  write('uppsala-genomes/large.fa', Buffer.from(INDEX).fill('N', INDEX.length - 1));
  expect(await install('melbourne', name)).toMatchObject({ code: 'blobs/unavailable' });
  expect(pathOf('melbourne', 'all_fasta', 'large')).toBe('');
  expect(await listed('uppsala', name)).toMatchObject({ state: 'changed' });
  expect(await listed('melbourne', name)).toBeUndefined();

  write('uppsala-genomes/large.fa', INDEX);
  expect(await listed('uppsala', name)).toMatchObject({ state: 'published' });
  await network.coordinator?.stop();
  process.kill(network.node('melbourne').ready.pid, 'SIGKILL');
  await network.node('melbourne').program.exited;
  await network.startNode('melbourne', DEMO_INSTITUTIONS.melbourne);
  await connected('melbourne');
  const progress: unknown[] = [];
  await bundle('melbourne', 'install', { names: [name] }, ({ doneBytes }) => progress.push(doneBytes));
  expect(progress).toEqual([23 * MiB, 24 * MiB]);
  expect(fs.readFileSync(pathOf('melbourne', 'all_fasta', 'large')).equals(INDEX)).toBe(true);
  await network.startCoordinator();
});

it("respects the sender's bandwidth cap, and speeds up when it is lifted", async () => {
  const setCap = (value: number | null) =>
    sendControlCommand(at('uppsala'), 'option', { name: 'replication.maxBytesPerSecond', value });
  const name = 'data:all_fasta/capped';
  // The cap counts compressed bytes, so this genome must not compress well.
  await addGenome('uppsala', 'capped', Buffer.from(randomBytes(12 * MiB).toString('base64')));
  await addGenome('freiburg', 'free', Buffer.alloc(48 * MiB, 'TAG'));
  await Promise.all([publish('uppsala', name), publish('freiburg', 'data:all_fasta/free')]);
  await setCap(100_000);
  const capped = install('melbourne', name);
  // A larger bundle from an uncapped node starts later and arrives first.
  expect(await install('melbourne', 'data:all_fasta/free')).toMatchObject({ state: 'installed' });
  expect(pathOf('melbourne', 'all_fasta', 'capped')).toBe('');
  await setCap(null);
  expect(await capped).toMatchObject({ state: 'installed' });
  for (const id of ['melbourne', 'uppsala'] as const) await bundle(id, 'remove', { names: [name] });
  for (const id of ['melbourne', 'freiburg'] as const) await bundle(id, 'remove', { names: ['data:all_fasta/free'] });
});

it('stores a file once, also when two bundles contain it', async () => {
  await addDataTableRow(at('uppsala/tool-data'), 'fasta_indexes', {
    value: 'large',
    path: at('uppsala-genomes/large.fa'),
  });
  await publish('uppsala', 'data:fasta_indexes/large');
  await install('melbourne', 'data:fasta_indexes/large');
  const copies = (id: Id) => {
    const files = fs
      .readdirSync(at(id), { recursive: true })
      .map((path) => fs.statSync(at(id, String(path)), { throwIfNoEntry: false }));
    return new Set(files.filter((file) => file?.size === INDEX.length).map((file) => file?.ino)).size;
  };
  expect([copies('uppsala'), copies('melbourne')]).toEqual([0, 1]);
  await bundle('melbourne', 'remove', { names: ['data:all_fasta/large'] });
  expect(pathOf('melbourne', 'all_fasta', 'large')).toBe('');
  expect(fs.readFileSync(pathOf('melbourne', 'fasta_indexes', 'large')).equals(INDEX)).toBe(true);
});

it('a subscription installs new bundles within its budget, and reports those it skipped', async () => {
  const { stdout } = await command('freiburg', 'bundle', 'subscribe', UPPSALA, '--budget', '1MB');
  expect(stdout).toMatch(/data:all_fasta\/large: skipped.*\n.*budget has only .* left/);
  expect(stdout).toMatch(/repository:iuc\/base@\w+: skipped.*\n.*without --allow-code/);
  for (const key of ['first', 'second']) {
    await addGenome('uppsala', key, Buffer.alloc(600_000, key));
    await publish('uppsala', `data:all_fasta/${key}`);
  }
  const stateOf = async (key: string) => (await listed('freiburg', `data:all_fasta/${key}`))?.state;
  await until('the first is installed', async () => (await stateOf('first')) === 'installed');
  expect(await stateOf('second')).toBe('skipped');
  await bundle('freiburg', 'remove', { names: ['data:all_fasta/first'] });
  await until('the freed budget is used', async () => (await stateOf('second')) === 'installed');
  expect(await stateOf('first')).toBe('skipped');
});

it('a subscriber installs bundles that were published while it was stopped', async () => {
  await network.node('freiburg').command('stop');
  await network.node('freiburg').program.exited;
  await addGenome('uppsala', 'missed', '>missed\n');
  await publish('uppsala', 'data:all_fasta/missed');
  await network.startNode('freiburg', DEMO_INSTITUTIONS.freiburg);
  await until('it is installed', async () => pathOf('freiburg', 'all_fasta', 'missed') !== '');
});

it('a drain reports the bundles that no other node installed', async () => {
  await until('all nodes serve', async () => (await network.peers()).every(({ presence }) => presence === 'alive'));
  const preview = await command('uppsala', 'drain', '--dry-run');
  expect(preview.stdout).toMatch(/data:all_fasta\/large .*Freiburg: The bundle needs .* budget has only/);
  const { safe, bundlesNotTaken } = await network.node('uppsala').command('drain');
  expect(safe).toBe(true);
  expect((bundlesNotTaken as { name: string }[]).map(({ name }) => name.replace(/@\w{12}$/, '')).sort()).toEqual([
    'data:all_fasta/first',
    'data:all_fasta/hg38',
    'data:all_fasta/large',
    'repository:iuc/base',
    'tool:caller@1',
    'tool:caller@2',
  ]);
  await network.node('uppsala').program.exited;
});

it('a bundle stays installable after its publisher has drained, and not after it was revoked', async () => {
  const installed = await install('melbourne', 'tool:mapper', { allowCode: true, from: UPPSALA });
  expect(installed).toMatchObject({ state: 'installed', notes: [`Signed by ${UPPSALA}.`] });
  const name = 'data:lab_indexes/g1';
  await runJsonCommand('galaxy-coordinator', [
    'revoke',
    UPPSALA,
    '--reason',
    'stolen key',
    '--yes',
    '--data',
    at('coordinator'),
  ]);
  await until('the bundle is no longer listed', async () => (await listed('melbourne', name)) === undefined);
  await publish('freiburg', name);
  expect(await install('melbourne', name)).toMatchObject({ notes: [`Signed by ${DEMO_INSTITUTIONS.freiburg.name}.`] });
  await bundle('freiburg', 'unsubscribe', { institution: UPPSALA });
  expect((await bundle('freiburg', 'list')).subscriptions).toEqual([]);
  expect(await output('mapper', { ref: 'g1' })).toBe('one\ntwo\n');
});
