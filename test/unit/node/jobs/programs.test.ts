/** Tests the auxiliary programs of a job: output indexers and the tool's version command. */
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { compressBgzfBlock } from '../../../../node/formats/datatypes/bgzf-reader.js';
import { encodeIntegers } from '../../../../node/formats/datatypes/binning-index.js';
import { ActiveJobRun } from '../../../../node/jobs/handler/active-run.js';
import { ToolVersionCommandCache } from '../../../../node/jobs/handler/tool-versions.js';
import { JobOutputFileIndexer } from '../../../../node/jobs/outputs/index-files.js';
import type { JobRunOutputResult } from '../../../../node/jobs/run-spec.js';
import { ManualClock } from '../../../support/manual-clock.js';

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-programs-'));
  mkdirSync(join(folder, 'bin'));
});

afterEach(() => rmSync(folder, { recursive: true, force: true }));

const environment = () => ({ PATH: `${join(folder, 'bin')}:/usr/bin:/bin` });
const writeScript = (name: string, text: string) => {
  writeFileSync(join(folder, 'bin', name), `#!/bin/sh\n${text}\n`);
  chmodSync(join(folder, 'bin', name), 0o755);
};

type IndexedOutput = Pick<JobRunOutputResult, 'file' | 'extension' | 'state' | 'metadataFiles'>;

describe('the index of a file', () => {
  const clock = new ManualClock();
  const createIndexer = (run = new ActiveJobRun(folder)) => {
    const start = (script: string, given: Record<string, string>) => ({
      argv: ['/bin/sh', script],
      environment: given,
    });
    return new JobOutputFileIndexer({ clock }, { folder, environment: environment(), killGraceMs: 100, start, run });
  };
  const indexOutput = (
    extension: string,
    state: 'ok' | 'error' = 'ok',
    indexer = createIndexer(),
  ): Promise<IndexedOutput> => {
    const file = join(folder, 'dataset_1.dat');
    writeFileSync(file, 'sorted\n');
    return indexer.indexed<IndexedOutput>({ file, extension, state });
  };

  it.each([
    ['bam', 'samtools', 'bam_index'],
    ['cram', 'samtools', 'cram_index'],
    ['vcf_bgzip', 'bcftools', 'tabix_index'],
    ['bcf', 'bcftools', 'bcf_index'],
  ])('in %s format is created by %s', async (extension, name, key) => {
    writeScript(
      name,
      'for last in "$@"; do :; done; [ "$1" = index ] && { echo "index of" > "$INDEX_TO"; cat "$INDEX_FROM" >> "$INDEX_TO"; }',
    );
    const { metadataFiles } = await indexOutput(extension);
    expect(metadataFiles).toEqual([{ name: key, file: join(folder, `dataset_1.dat.${key}`) }]);
    expect(readFileSync(metadataFiles?.[0]?.file ?? '', 'utf8')).toBe('index of\nsorted\n');
  });

  it('is a CSI index for a BAM file with a sequence of more than 512 megabases', async () => {
    writeScript('samtools', 'echo "$2" > "$INDEX_TO"');
    const file = join(folder, 'wheat.dat');
    const header = [Buffer.from('BAM\x01'), encodeIntegers(0, 1, 3), Buffer.from('1A\0'), encodeIntegers(594_102_056)];
    writeFileSync(file, compressBgzfBlock(Buffer.concat(header)));
    const { metadataFiles } = await createIndexer().indexed<IndexedOutput>({ file, extension: 'bam', state: 'ok' });
    expect(metadataFiles?.map(({ name, file }) => [name, readFileSync(file, 'utf8')])).toEqual([
      ['bam_csi_index', '-c\n'],
    ]);
  });

  it.each([1, 0])('is created by an old samtools that has no threads, and then exits with %i', async (code) => {
    writeScript('samtools', `[ "$2" = -@ ] && exit ${code}; echo index > "$3"`);
    const file = join(folder, 'large.dat');
    writeFileSync(file, Buffer.alloc(3 * 2 ** 20));
    const { metadataFiles } = await createIndexer().indexed<IndexedOutput>({ file, extension: 'bam', state: 'ok' });
    expect(metadataFiles?.map((index) => readFileSync(index.file, 'utf8'))).toEqual(['index\n']);
  });

  it('is omitted for a large file that is cut off, of which samtools with threads only warns', async () => {
    writeScript('samtools', `[ "$2" = -@ ] && echo half > "$5" && echo 'EOF marker is absent' >&2`);
    const file = join(folder, 'large.dat');
    writeFileSync(file, Buffer.alloc(3 * 2 ** 20));
    const output: IndexedOutput = { file, extension: 'bam', state: 'ok' };
    expect(await createIndexer().indexed(output)).toEqual(output);
  });

  it.each([
    ['fails', 'echo half > "$INDEX_TO"; exit 1'],
    ['writes nothing', ': > "$INDEX_TO"'],
    ['leaves a folder', 'mkdir "$INDEX_TO"'],
    ['leaves a link', 'ln -s /etc/hostname "$INDEX_TO"'],
  ])('is omitted if the indexer %s', async (_, text) => {
    writeScript('samtools', text);
    expect((await indexOutput('bam')).metadataFiles).toBeUndefined();
    expect(existsSync(join(folder, 'dataset_1.dat.bam_index'))).toBe(false);
  });

  it('is not created for other formats or failed outputs', async () => {
    writeScript('samtools', 'echo called > "$INDEX_TO"');
    expect((await indexOutput('txt')).metadataFiles).toBeUndefined();
    expect((await indexOutput('bam', 'error')).metadataFiles).toBeUndefined();
  });

  it("is skipped with a note once the job's one-hour indexing limit is reached", async () => {
    writeScript('samtools', `echo . >> '${join(folder, 'called')}'; echo index > "$INDEX_TO"`);
    const indexer = createIndexer();
    expect((await indexOutput('bam', 'ok', indexer)).metadataFiles).toHaveLength(1);
    expect(indexer.notes).toEqual([]);
    clock.advance(60 * 60_000);
    for (let number = 0; number < 2; number++) {
      expect((await indexOutput('bam', 'ok', indexer)).metadataFiles).toBeUndefined();
    }
    expect(readFileSync(join(folder, 'called'), 'utf8')).toBe('.\n');
    expect(indexer.notes).toEqual(['Indexing stopped at its limit of 60 minutes per job. Files without an index: 2.']);
  });

  it('is not created for a cancelled run', async () => {
    writeScript('samtools', 'echo index > "$INDEX_TO"');
    const run = new ActiveJobRun(folder);
    run.stop();
    expect((await indexOutput('bam', 'ok', createIndexer(run))).metadataFiles).toBeUndefined();
  });
});

describe("a tool's version string", () => {
  const clock = new ManualClock();
  const getVersion = (versions: ToolVersionCommandCache, script: string, where = 'here') =>
    versions.of(script, { folder, where, start: (file) => ({ argv: ['/bin/sh', file], environment: environment() }) });

  it("is the version command's stdout, or else its stderr", async () => {
    const versions = new ToolVersionCommandCache({ clock });
    expect(await getVersion(versions, "printf '  v1.2\\n\\n'")).toBe('v1.2');
    expect(await getVersion(versions, 'echo v3 >&2; exit 1')).toBe('v3');
    expect(await getVersion(versions, 'exit 3')).toBeUndefined();
    expect(await getVersion(versions, 'yes | head -c 40000')).toHaveLength(1024);
  });

  it('is cached per environment until it expires', async () => {
    const versions = new ToolVersionCommandCache({ clock });
    const script = `echo . >> '${join(folder, 'asked')}'; wc -l < '${join(folder, 'asked')}'`;
    expect([await getVersion(versions, script), await getVersion(versions, script)]).toEqual(['1', '1']);
    expect(await getVersion(versions, script, 'elsewhere')).toBe('2');
    clock.advance(11 * 60_000);
    expect(await getVersion(versions, script)).toBe('3');
  });
});
