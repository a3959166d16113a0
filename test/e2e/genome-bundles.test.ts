/** `galaxy-node genome install` on a member, when another member has published the genome. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { findGenomeRows } from '../../node/commands/genome/plan.js';
import type { GenomeReport } from '../../node/commands/genome/report.js';
import type { ToolAndDataBundleListing } from '../../node/network/bundles/bundles.js';
import { addDataTableRow } from '../../node/toolbox/data-tables/data-table-row.js';
import { createDataTables } from '../../node/toolbox/data-tables/data-tables.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { publishIndexManager, publishSequenceManager } from '../fixtures/genome-managers.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { eventually } from '../support/stand-alone.js';
import { FakeToolShed } from '../support/tool-shed.js';

const KEYS = ['shared', 'declined', 'equal', 'different'];
const SEQUENCE = '>one\nACGT\n';
const PUBLISHED_INDEX = 'the index from Uppsala';
const scratch = scratchFolder('genome-bundles-');
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'warn', port: 0 });
const at = (...parts: string[]) => join(scratch.path, ...parts);
let shed: FakeToolShed;

function write(name: string, text: string): string {
  writeFileSync(at(name), text);
  return at(name);
}

async function install(...words: string[]) {
  const common = ['--json', '--data', at('freiburg'), '--shed', shed.url];
  const { stdout, stderr } = await runProgramToExit('galaxy-node', ['genome', 'install', ...words, ...common]);
  const report = JSON.parse(stdout) as GenomeReport & { error?: { mend: string } };
  return { report, stderr, states: report.steps?.map(({ name, state }) => `${name} ${state}`) };
}

function readIndex(key: string): string {
  const [row] = findGenomeRows(createDataTables({ folder: at('freiburg', 'tool-data') }), 'bwa_mem_indexes', key);
  return readFileSync(row?.path ?? '', 'utf8');
}

beforeAll(async () => {
  shed = await FakeToolShed.start();
  publishSequenceManager(shed);
  for (const index of ['bwa', 'hisat2']) publishIndexManager(shed, index);
  const ids = ['uppsala', 'freiburg'] as const;
  await Promise.all([network.startCoordinator(), ...ids.map((id) => network.startNode(id, DEMO_INSTITUTIONS[id]))]);
  await Promise.all(ids.map((id) => network.join(id)));
  const paths = { all_fasta: write('sequence.fa', SEQUENCE), bwa_mem_indexes: write('index', PUBLISHED_INDEX) };
  const names: string[] = [];
  for (const key of KEYS) {
    for (const [table, path] of Object.entries(paths)) {
      await addDataTableRow(at('uppsala', 'tool-data'), table, { value: key, dbkey: key, path });
      names.push(`data:${table}/${key}`);
    }
  }
  await sendControlCommand(at('uppsala'), 'bundle-publish', { names });
  await eventually('Freiburg sees the bundles', async () => {
    const { bundles } = (await sendControlCommand(at('freiburg'), 'bundle-list', {})) as ToolAndDataBundleListing;
    return bundles.length === names.length;
  });
});
afterAll(async () => {
  await killAllPrograms();
  await shed.stop();
  scratch.remove();
});

it('offers the bundles, takes them with consent, and builds only the rest', async () => {
  const refused = await install('shared', '--indexes', 'bwa');
  expect(refused.stderr).toContain(`${DEMO_INSTITUTIONS.uppsala.name} has published shared as bundles (sequence, bwa;`);
  expect(refused.report.error?.mend).toContain('Add --bundles');
  const { states } = await install('shared', '--indexes', 'bwa,hisat2', '--bundles');
  expect(states).toEqual(['sequence fetched', 'bwa fetched', 'hisat2 built']);
  expect(readIndex('shared')).toBe(PUBLISHED_INDEX);
  expect(shed.asked.join()).not.toMatch(/bwa|fetch/);
});

it('builds the genome itself for a script that gave no consent', async () => {
  const { states, report } = await install('declined', '--indexes', 'bwa', '--from', at('sequence.fa'));
  expect(report.offer?.steps).toEqual(['bwa']);
  expect(states).toEqual(['sequence built', 'bwa built']);
});

it("takes a member's index only for the same sequence", async () => {
  const take = (key: string, file: string) => install(key, '--indexes', 'bwa', '--bundles', '--from', file);
  const equal = await take('equal', at('sequence.fa'));
  expect(equal.states, equal.stderr).toEqual(['sequence built', 'bwa fetched']);
  const { states, report } = await take('different', write('other.fa', '>one\nTTTT\n'));
  expect(states).toEqual(['sequence built', 'bwa built']);
  expect(report.notes.join()).toContain('different content');
  expect(readIndex('different')).toBe('bwa\n>one\nTTTT\n');
});
