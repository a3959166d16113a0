import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command } from 'commander';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { addToolDataTableCommands } from '../../../bin/node-commands/data-commands.js';
import type { NodeOptions } from '../../../node/options.js';
import { initFolder } from '../../../protocol/trust/init-folder.js';

let folder: string;

beforeEach(async () => {
  folder = join(mkdtempSync(join(tmpdir(), 'data-commands-')), 'node');
  await initFolder('node', folder, { name: 'node.yml', text: '' }, new Date(0));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(join(folder, '..'), { recursive: true, force: true });
});

class Exit extends Error {
  constructor(readonly code: number) {
    super(`exit ${code}`);
  }
}

/** Runs `galaxy-node data` in this process with `process.exit` mocked, and returns its exit code and output. */
async function galaxyNode(...args: string[]): Promise<{ code: number; out: string; err: string }> {
  const program = new Command('galaxy-node').exitOverride();
  addToolDataTableCommands(program, () => ({ options: {} as NodeOptions, folder }));
  const output = { out: '', err: '' };
  let code: number | undefined;
  vi.spyOn(process.stdout, 'write').mockImplementation((text) => {
    if (code === undefined) output.out += String(text);
    return true;
  });
  vi.spyOn(process.stderr, 'write').mockImplementation((text) => {
    if (code === undefined) output.err += String(text);
    return true;
  });
  vi.spyOn(process, 'exit').mockImplementation((given) => {
    // Only the first exit counts. Later output is caused by the exception that the mock throws.
    code ??= Number(given ?? 0);
    throw new Exit(code);
  });
  try {
    await program.parseAsync(['data', ...args], { from: 'user' });
  } catch (error) {
    if (!(error instanceof Exit)) throw error;
  } finally {
    vi.restoreAllMocks();
  }
  return { ...output, code: code ?? -1 };
}

describe('galaxy-node data', () => {
  it('adds a row and lists it, as text and as JSON', async () => {
    const added = await galaxyNode(
      ...['add', 'bwa_mem_indexes', '--column', 'value=hg38', '--column', 'name=Human = hg38'],
      ...['--column', `path=${folder}`],
    );
    expect(added.out).toBe(`Added hg38 to bwa_mem_indexes (${join(folder, 'tool-data', 'bwa_mem_indexes.loc')}).\n`);
    expect(added.code).toBe(0);
    const listed = await galaxyNode('list', 'bwa_mem_indexes');
    expect(listed.out).toBe(`value\tdbkey\tname\tpath\nhg38\t?\tHuman = hg38\t${folder}\n`);
    const json = JSON.parse((await galaxyNode('list', '--json')).out);
    expect(json.tables).toContainEqual(expect.objectContaining({ name: 'bwa_mem_indexes', rows: 1 }));
  });

  it('warns when the file of a row is missing, and adds the row anyway', async () => {
    const added = await galaxyNode('add', 'twobit', '--column', 'value=x', '--column', 'path=/nowhere/x.2bit');
    expect(added.out).toContain('There is no file /nowhere/x.2bit on this machine');
    const json = await galaxyNode('add', 'twobit', '--column', 'value=y', '--column', 'path=/nowhere', '--json');
    expect(JSON.parse(json.out)).toMatchObject({ table: 'twobit', fields: ['y', '/nowhere'], pathMissing: true });
  });

  it.each([
    [['add', 'nothing', '--column', 'value=x'], 'There is no data table nothing'],
    [['add', 'twobit', '--column', 'value'], '--column expects name=value, but got "value"'],
    [['add', 'twobit', '--column', 'value=x', '--column', 'value=y'], 'The column value was given twice'],
    [['add', 'twobit', '--column', 'value=x'], 'the column "path" is required'],
    [['list', 'nothing'], 'There is no data table nothing'],
  ])('%j is rejected with a one-line error', async (args, sentence) => {
    const refused = await galaxyNode(...args);
    expect(refused.code).toBe(1);
    expect(refused.err).toContain(sentence);
    expect(refused.err.trim().split('\n')).toHaveLength(1);
  });

  it('fails if the data folder has no node', async () => {
    rmSync(folder, { recursive: true });
    expect(await galaxyNode('list')).toMatchObject({ code: 1, err: expect.stringContaining('There is no node in') });
  });
});
