/**
 * Runs that use the features by which a sponsor judges volunteers of other releases. A recorded case must not change, so
 * add another instead.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { JobRunOutputSpec } from '../../../node/jobs/run-spec.js';
import type { DatasetDiscoveryRule, ToolFailureRule } from '../../../node/toolbox/tool.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { FILE_SAMPLES, TEXT_SAMPLES } from './volunteer-samples.js';

export interface VolunteerCase {
  /** Shell code, in which `$in` is the input's path and `$out` the output's. */
  script: string;
  input?: Buffer;
  /** The one declared output, which by default is text. */
  output?: Partial<JobRunOutputSpec>;
  /** The rule that finds the elements of a list. */
  list?: DatasetDiscoveryRule;
  /** By default, every exit code but 0 is fatal. */
  failureRules?: ToolFailureRule[];
  isWrapper?: boolean;
  /** What the script writes to `galaxy.json`. */
  providedMetadata?: object[];
}

/** Leaves out the variables that the shell sets, and those that depend on the machine. */
const PRINT_ENVIRONMENT = `env | grep -viE '^(PATH|SHLVL|OLDPWD|TZ|_)=|^[^=]*(proxy|cert|ca_?(bundle|info|file))' | sort`;

const onOutput = (pattern: string, level: ToolFailureRule['level'], description = ''): ToolFailureRule => ({
  when: 'output',
  source: 'both',
  pattern,
  level,
  description,
});

const RUN_CASES: Record<string, VolunteerCase> = {
  'a tool prints its environment': { script: PRINT_ENVIRONMENT },
  'a tool prints to both streams': { script: 'echo said; echo warned >&2; echo made > $out' },
  'a tool fails after writing': { script: 'echo half > $out; echo broken >&2; exit 3' },
  'a tool is killed': { script: 'kill -TERM $$' },
  'a pipeline fails before its end': { script: 'false | cat > $out' },
  'an exit code only warns': {
    script: 'exit 2',
    failureRules: [{ when: 'exit-code', from: 1, to: 2, level: 'warning', description: 'No hits' }],
  },
  'a pattern only warns': { script: 'echo Deprecated >&2', failureRules: [onOutput('deprecated', 'warning')] },
  'a pattern is fatal': {
    script: 'echo "ERROR: no index"',
    failureRules: [onOutput('error: (.*)', 'fatal', 'It has \\1')],
  },
  'a pattern means too little memory': {
    script: 'echo std::bad_alloc >&2',
    failureRules: [onOutput('alloc', 'fatal'), onOutput('bad_alloc', 'fatal_oom')],
  },
  'an output is moved from the working folder': {
    script: 'mkdir sub; echo made > sub/result.txt',
    output: { fromWorkDir: 'sub/res*.txt' },
  },
  'an output is missing from the working folder': { script: 'true', output: { fromWorkDir: 'result.txt' } },
  'an output links to a working file': { script: 'echo made > result; ln -sf "$PWD/result" $out' },
  'an output has extra files': {
    script:
      'echo "<html></html>" > $out; extra=$(echo ../outputs/*_files); mkdir $extra/sub; echo a > $extra/sub/a.txt',
    output: { extension: 'html', precreateFolder: true },
  },
  'an output has declared metadata': {
    script: "printf 'a\\t1\\n' > $out",
    output: { extension: 'tabular', metadata: { column_names: ['gene', 'count'] } },
  },
};

const WRAPPER_CASES: Record<string, VolunteerCase> = {
  'a wrapper prints its environment': { script: PRINT_ENVIRONMENT, isWrapper: true },
  'a wrapper counts and sorts letters': {
    script: "{ printf é | wc -m; printf 'b\\nB\\na\\n' | sort; } > $out",
    isWrapper: true,
  },
  'a wrapper filters Latin-1 text': {
    script: 'sed s/^/-/ $in > $out',
    input: Buffer.from('Größe\n', 'latin1'),
    isWrapper: true,
  },
};

const discover = (pattern: string, more: Partial<DatasetDiscoveryRule> = {}): DatasetDiscoveryRule => ({
  pattern,
  directory: '',
  recurse: false,
  matchRelativePath: false,
  format: 'txt',
  visible: false,
  assignPrimary: false,
  sortBy: 'filename',
  sortReverse: false,
  sortNumeric: false,
  fromProvidedMetadata: false,
  ...more,
});

const WRITE_PARTS = 'mkdir sub; for name in 10 9 b A .hidden sub/c; do echo $name > $name.txt; done';
const PARTS = '(?P<designation>.+)\\.txt';

const DISCOVERY_CASES: Record<string, VolunteerCase> = {
  'a list is discovered': { script: WRITE_PARTS, list: discover(PARTS) },
  'a list is empty': { script: 'true', list: discover(PARTS) },
  'a list of a failed tool is discovered': { script: `${WRITE_PARTS}; exit 1`, list: discover(PARTS) },
  'a list is sorted by falling numbers': {
    script: WRITE_PARTS,
    list: discover('(?P<designation>\\d+)\\.txt', { sortBy: 'designation', sortNumeric: true, sortReverse: true }),
  },
  'a list is discovered in subfolders': {
    script: WRITE_PARTS,
    list: discover(`sub/${PARTS}`, { recurse: true, matchRelativePath: true }),
  },
  'file names give the datatype and build': {
    script: "mkdir found; printf 'chr1\\t1\\t2\\n' > found/peaks_hg38.bed",
    list: discover('(?P<name>.+)_(?P<dbkey>.+)\\.(?P<ext>.+)', { directory: 'found' }),
  },
  'the first discovered file is the output': {
    script: WRITE_PARTS,
    output: { label: 'Parts', discover: [discover(PARTS, { assignPrimary: true, visible: true })] },
  },
  'a tool describes its output': {
    script: "printf 'a\\t1\\n' > $out",
    output: { extension: 'auto' },
    providedMetadata: [
      { out: { name: 'Counts', ext: 'tabular', dbkey: 'hg38', info: 'one', metadata: { columns: 5 } } },
    ],
  },
  'a tool describes its output in lines': {
    script: 'echo made > $out',
    providedMetadata: [{ type: 'dataset', dataset: 'out', name: 'Counts' }, { type: 'unknown' }],
  },
  'a tool lists its elements': {
    script: WRITE_PARTS,
    list: discover('', { fromProvidedMetadata: true }),
    providedMetadata: [
      { list: { elements: ['b', 'A'].map((name) => ({ name, filename: `${name}.txt`, ext: 'txt' })) } },
    ],
  },
};

function buildSampleCases(name: string, extension: string, input: Buffer): [string, VolunteerCase][] {
  const copy = (as: string) => ({ script: 'cat $in > $out', input, output: { extension: as } });
  return [
    [`${name} is sniffed`, copy('auto')],
    [`${name} is inspected as ${extension}`, copy(extension)],
  ];
}

export const VOLUNTEER_CASES: ReadonlyMap<string, VolunteerCase> = new Map([
  ...Object.entries({ ...RUN_CASES, ...WRAPPER_CASES, ...DISCOVERY_CASES }),
  ...Object.entries(TEXT_SAMPLES).flatMap(([name, [extension, text]]) =>
    buildSampleCases(`the sample "${name}"`, extension, Buffer.from(text.replaceAll('|', '\t'))),
  ),
  ...Object.entries(FILE_SAMPLES).flatMap(([path, extension]) =>
    buildSampleCases(path, extension, readFileSync(join(packageRoot(), path))),
  ),
]);
