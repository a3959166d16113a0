/** What two runs must share to have one fingerprint, and which runs have none. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { computeFingerprint, type FingerprintedRun } from '../../../../node/jobs/submit/fingerprint.js';
import { listProgramCalls } from '../../../../node/toolbox/requirements/called-programs.js';
import { packageRoot } from '../../../../protocol/runtime/package.js';

const root = mkdtempSync(join(tmpdir(), 'fingerprint-'));
afterAll(() => rmSync(root, { recursive: true, force: true }));
let machines = 0;

interface Variation {
  /** `IN`, `OUT` and `TOOL` stand for paths. */
  command?: string;
  /** Relative to the machine's folder. */
  files?: Record<string, string>;
  /** The text of a configuration file, whose path is `CONFIG`. */
  config?: string;
  isVarying?: true;
  blob?: string;
  version?: string;
  by?: string;
  image?: string;
  seed?: number | null;
  tool?: object;
  run?: object;
  destination?: object;
  references?: object[];
}

/** Each call has its own paths and ids, like another user at another node. */
function fingerprintOn({
  command = "align 'IN' > 'OUT'",
  blob = 'reads',
  version = '1.0',
  by = 'path',
  ...more
}: Variation) {
  const machine = join(root, `node ${++machines}`);
  const files = { 'env/bin/align': '', [`env/conda-meta/align-${version}-h1.json`]: '', 'bin/own': '', ...more.files };
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(machine, name)), { recursive: true });
    writeFileSync(join(machine, name), text, { mode: 0o755 });
  }
  const [input, output] = ['a', 'b'].map((digit) => String(machines).padStart(16, digit));
  const path = (id: string) => `${machine}/blobs/re/${id}`;
  const file = `${machine}/job/outputs/dataset_${output}.dat`;
  const paths: Record<string, string> = {
    IN: path(blob),
    OUT: file,
    TOOL: `${machine}/tool`,
    CONFIG: `${machine}/job/run`,
  };
  const configFiles = more.config ? [{ path: paths.CONFIG, text: more.config }] : [];
  const script = command.replace(/\b(?:IN|OUT|TOOL|CONFIG)\b/g, (word) => paths[word] ?? '');
  const inputs = 'seed' in more ? [{ name: 'seed', type: 'integer', label: '' }] : [];
  const run = {
    tool: { id: 'align', file: `${machine}/tool/align.xml`, source: command, requirements: [], inputs, ...more.tool },
    job: { params: { seed: more.seed }, outputs: { out: output }, references: more.references },
    inputs: [{ id: input, extension: 'txt', content: { files: [{ role: 'primary', path: '', blob }] } }],
    reads: new Set([path(blob)]),
    run: { folder: `${machine}/job`, cores: 1, ...more.run },
    work: {
      command: { script, configFiles, environment: {}, isVarying: more.isVarying },
      outputs: [{ name: 'out', file, label: machine }],
    },
    destination: more.destination,
    resolution: {
      packages: [{ name: 'align', version: '1.0', by, prefix: `${machine}/env`, programs: ['align'] }],
      container: more.image && { image: more.image },
    },
    searchPath: `${machine}/bin:${machine}/env/bin`,
    toolDigest: 'digest',
  };
  return computeFingerprint(
    { blobs: { path }, tables: { table: () => undefined } },
    run as unknown as FingerprintedRun,
  );
}

const BIOCONTAINER = 'quay.io/biocontainers/align:1.0--h1';
const hiddenSeed = (name: string, seed: object) => {
  const inputs = [{ name: 'seed', type: 'integer', label: '', help: '', ...seed }];
  return { inputs: [{ name, test: { name: 'choice', label: '' }, cases: [{ inputs }] }] };
};
const withScript = (text: string) => ({ command: "align 'TOOL/run'", files: { 'tool/run': text } });
const peaks = (parent: string) => ({ datatypes: [{ extension: 'peaks', parent }] });
const genome = (digest: string) => [{ table: 'all_fasta', key: 'hg38', digest }];

it.each<[string, Variation, Variation]>([
  ["an input's content", {}, { blob: 'other' }],
  ['the command', {}, { command: "align -k 2 'IN' > 'OUT'" }],
  ['the installed version, whatever the wrapper asks for', {}, { version: '1.1' }],
  ['a library in the environment', { by: 'conda' }, { files: { 'env/conda-meta/zlib-1.3-h1.json': '' } }],
  ['the image', { image: BIOCONTAINER }, { image: `${BIOCONTAINER}_2` }],
  ['the reference data', { references: genome('a') }, { references: genome('b') }],
  ['cores that the command uses', { command: 'align -t $GALAXY_SLOTS' }, { run: { cores: 2 } }],
  ["a site's datatype", { command: 'align --as peaks', run: peaks('bed') }, { run: peaks('txt') }],
  ['the order of a sort', { command: 'align sort -r' }, { command: 'align sort' }],
  ['the seed', { command: 'align --random 4', seed: 4 }, { command: 'align --random 5', seed: 5 }],
  [
    "a program in the tool's script",
    { command: "sh 'TOOL/run.sh'", files: { 'tool/run.sh': 'align' } },
    { version: '2' },
  ],
])('is equal on two nodes, and changes with %s', async (_, base, change) => {
  const first = await fingerprintOn(base);
  expect(first).toHaveProperty('fingerprint');
  expect(await fingerprintOn(base)).toEqual(first);
  expect(await fingerprintOn({ ...base, ...change })).not.toEqual(first);
});

it.each<[string, Variation]>([
  ['user-tool', { tool: { confine: 'sandbox' } }],
  ['credentials', { tool: { credentials: [] } }],
  ['side-effects', { tool: { entryPoints: [] } }],
  ['file', { destination: { env: { BLASTDB: '/data/blast' } } }],
  ['file', { command: 'align /on-the-cluster/db', by: 'conda', run: { batch: {} } }],
  ['program own', { command: "align 'IN' | own" }],
  ['program own', { command: "sh 'TOOL/run.sh'", files: { 'tool/run.sh': 'own' } }],
  ['program python', { command: 'python -c "print(1)"' }],
  ['program align', { files: { 'bin/align': 'built by hand' } }],
  ['program align', { by: 'environment' }],
  ['program align', { run: { batch: {} } }],
  ['program align:latest', { image: 'example.org/align:latest' }],
  ['program own', { command: "align 'TOOL/run.py'", files: { 'tool/run.py': 'subprocess.run(["own", "-v"])' } }],
  ['program own', { command: "align 'TOOL/run.R'", files: { 'tool/run.R': 'system("align x | own > y")' } }],
  ['program own', withScript('system("align x |\n  own view")')],
  ['program own', withScript('system(qq{own $file});')],
  ['program own', withScript('system "own $file";')],
  ['program own', withScript('open(my $in, "own $file |");')],
  ['program own', withScript('fread(cmd = "/usr/bin/own x")')],
  ['random', { isVarying: true }],
  ['program own', { command: 'sh CONFIG', config: 'own' }],
  ['program $', { command: "$(align --path) 'IN'" }],
  ['network', { command: 'python get.py https://example.org/db' }],
  ['program PATH', { command: 'PYTHONPATH=lib align' }],
  ['program PATH', { command: 'PATH=bin align' }],
  ['set-up', { destination: { setUp: 'module load align' } }],
  ['set-up', { destination: { env: { PATH: 'bin' } } }],
  ['reference', { references: genome('local:a') }],
  ['file', { command: `align --db '${root}/db'` }],
  ['file', { command: "align 'TOOL/test-data/db'", files: { 'tool/test-data/db': '' } }],
])('gives the obstacle "%s" for %j', async (obstacle, variation) => {
  expect(await fingerprintOn(variation)).toEqual({ obstacle });
});

it.each<[string, Variation]>([
  ['network', { command: 'align --db https://example.org/db' }],
  ['network', { command: "align 'TOOL/get.py'", files: { 'tool/get.py': 'import urllib.request' } }],
  ['network', { tool: { requirements: [{ name: 'sra-tools' }] } }],
  ['random', { command: "shuf 'IN'" }],
  ['random', { command: 'echo "at $(date)"' }],
  ['random', { command: 'echo $RANDOM', seed: 4 }],
  ['random', { command: "align 'TOOL/pick.py'", files: { 'tool/pick.py': 'import random' } }],
  ['random', { command: 'align | xargs shuf', image: BIOCONTAINER }],
  ['random', { command: '/bin/hostname', image: BIOCONTAINER }],
  ['random', { command: "sort -k '2R,2' 'IN'" }],
  ['random', { command: 'align --seed 4 --non-deterministic', seed: 4 }],
  ['random', { command: `awk 'BEGIN { "date" | getline now }'` }],
  ['random', { command: "align 'TOOL/now.py'", files: { 'tool/now.py': 'print(time.time_ns())' } }],
  ['random', { command: "align 'random,2,no,seed 1'", tool: { bundled: true } }],
  ['network', { command: 'align --db postgresql://db.example.org/genes' }],
  ['random', { seed: null }],
  ['random', { seed: -1 }],
  ['random', { seed: 4 }],
  ['random', { command: 'align -s4 | sort -R', seed: 4 }],
  ['random', { seed: undefined as never }],
  ['random', { tool: { name: 'Subsample reads' } }],
  ['network', { command: 'align --update-data' }],
  ['network', { tool: { name: 'Search ENA data' } }],
  ['network', { command: "align 'TOOL/a.R'", files: { 'tool/a.R': 'read.csv("https://example.org/a.csv")' } }],
  ['network', { command: "align 'TOOL/a.py'", files: { 'tool/a.py': 'a = """\n"""\nb = """http://example.org"""' } }],
  ['random', { command: "ls -l > 'OUT'" }],
  ['random', withScript('start_time = time.time()\nrng = np.default_rng(int(start_time))')],
  ['random', withScript('subprocess.run(["hostname"])')],
  ['random', { command: 'align --seed -1', seed: -1, tool: { templateText: '#set $seed = random.randrange(9)' } }],
  ['random', { tool: hiddenSeed('advanced', { value: 0, help: 'Use 0 for no seed.' }) }],
  ['network', withScript('subprocess.run(["git", "pull"])')],
  ['network', withScript('pd.read_csv("https://doi.org/10.5281/zenodo.1")')],
  ['network', withScript('href = "https://example.org/a.csv"')],
  ['network', { command: 'align CONFIG', config: 'source: https://doi.org/10.5281/zenodo.1' }],
  ['random', { seed: 10, tool: { inputs: [{ name: 'seed', type: 'select', label: 'Number of random starts' }] } }],
  ['random', { tool: hiddenSeed('use_seed', { value: 1 }) }],
  ['random', { tool: hiddenSeed('advanced', { value: 0, help: 'The default is the current time.' }) }],
  ['random', { tool: hiddenSeed('advanced', { value: null }) }],
])('guesses the obstacle "%s" for %j, and keeps the fingerprint for a declaration', async (obstacle, variation) => {
  const found = await fingerprintOn({ image: BIOCONTAINER, ...variation });
  expect(found).toEqual({ obstacle, fingerprint: expect.any(Object) });
});

it.each<Variation>([
  { command: `n=2 && (( n-- )) && align -@ $n -m $((\${GALAXY_MEMORY_MB:-0}*1000))` },
  { command: 'export CACHE=`pwd` ALIGN_PATH=$(dirname $(which align))/lib && align && ls -lah' },
  { command: 'ls -1 *.bed | wc -l' },
  { command: 'sh CONFIG', config: 'align' },
  { tool: hiddenSeed('advanced', { value: 0 }) },
  { seed: null, tool: { name: 'Subsample', templateText: '#set $seed = random.randrange(9)' } },
  { command: "align 'TOOL/a.py'", files: { 'tool/a.py': '"""See https://example.org/paper."""\nprint("own")' } },
  {
    command: "align 'TOOL/a.R'",
    files: { 'tool/a.R': 'timeStart <- Sys.time()\ncat("<a href=\'http://example.org\'>")' },
  },
])('finds no obstacle in %j', async (variation) => {
  expect(await fingerprintOn(variation)).toEqual({ fingerprint: expect.any(Object) });
});

it("ignores an environment's certificates", async () => {
  const files = { 'env/conda-meta/ca-certificates-2026.9.1-h1.json': '' };
  expect(await fingerprintOn({ by: 'conda', files })).toEqual(await fingerprintOn({ by: 'conda' }));
});

it('knows every bundled script that uses chance, the clock or the network, as only their commands are inspected', () => {
  const sign =
    /\brandom(?:Int|Bytes|UUID)|Math\.random|Date\.now|Date\(\)|\b(?:s?rand|systime|fetch)\(|\b(?:shuf|curl|wget|RANDOM)\b/;
  const varying = ['table-program', 'tools'].flatMap((name) => {
    const folder = join(packageRoot(), 'node/toolbox', name);
    return readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .filter((file) => /\.(?:ts|awk|sh)$/.test(file))
      .filter((file) => sign.test(readFileSync(join(folder, file), 'utf8')));
  });
  // Its command names the operation "random".
  expect(varying).toEqual(['group.ts']);
});

it.each([
  ["a 'b; c' | d && e; f", 'a d e f'],
  ['X=1 a 2>&1 &> b >> c; < d e', 'a e'],
  ['n=$(( 1 + 2 )) && a $(b c) d <(e) "f $(g)"', 'a b e g'],
  ['case $x in a|b) c ;; *) d ;; esac && e', 'case c d e'],
  ['x=$(a) b', 'a b'],
  ['(( n-- )) && for ((i=0; i<$(a); i++)); do b $(( (1+2)/3 )); done', 'for a b done'],
  ['a `b` --c; x=$(d)/e f', 'a b d f'],
  ['$(which a) -n p; `command -v b` c; $(d) e', 'a b $(…) d'],
  ['if a; then b; else c; fi # d; e', 'a b c fi'],
  ['a \\\n b\nc', 'a c'],
  ['a "$f" "`b $f _1.fq`_forward.fq" "$(c) d"', 'a b c'],
])('finds the programs of %j', (script, programs) => {
  expect(listProgramCalls(script).map(({ program }) => program)).toEqual(programs.split(' '));
});
