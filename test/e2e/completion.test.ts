/** Tests tab completion in real shells, and renders the manual pages with groff. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { runProgramToExit, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';

const scratch = scratchFolder();
const cwd = join(scratch.path, 'here');
const env = { PATH: `${scratch.path}/bin:${process.env.PATH}`, HOME: scratch.path, TERM: 'xterm', LC_ALL: 'C.UTF-8' };
const options = { cwd, env, encoding: 'utf8', timeout: PROCESS_HANG_MS } as const;

/** Pairs of a command line before and after pressing Tab. */
const LINES = [
  ['conf', 'config'],
  ['config se', 'config set'],
  ['config set replication.pau', 'config set replication.paused'],
  [
    'config set --set a=b:c --json --data x replication.pau',
    'config set --set a=b:c --json --data x replication.paused',
  ],
  ['config set name replication.pau', 'config set name replication.pau'],
  ['config set masterApi', 'config set masterApi'],
  ['start --set replication.pau', 'start --set replication.paused='],
  ['start --log-level de', 'start --log-level debug'],
  ['start --log-level=de', 'start --log-level=debug'],
  ['user create --ad', 'user create --admin'],
  ['status --data fo', 'status --data folder'],
  ['tool lint a.xml wr', 'tool lint a.xml wrapper.xml'],
  ['user passwd wr', 'user passwd wr'],
  ['volunteer pau', 'volunteer pause'],
  ['volunteer --invitation-file wr', 'volunteer --invitation-file wrapper.xml'],
  ['service unin', 'service uninstall'],
] as const;
const completed = LINES.map(([, after]) => after);

beforeAll(async () => {
  for (const folder of ['here/folder', 'bin', 'functions']) mkdirSync(join(scratch.path, folder), { recursive: true });
  for (const name of ['wrapper.xml', 'form.txt']) writeFileSync(join(cwd, name), '');
  // Replace `galaxy-node` with a stub that records its arguments.
  writeFileSync(join(scratch.path, 'bin/galaxy-node'), '#!/bin/sh\necho "$*" >> "$HOME/called"\n', { mode: 0o755 });
  for (const [shell, file] of Object.entries({ bash: 'bash', zsh: 'functions/_galaxy-node', fish: 'fish' })) {
    writeFileSync(join(scratch.path, file), (await runProgramToExit('galaxy-node', ['completion', shell])).stdout);
  }
});
afterAll(scratch.remove);

/** Types each test line and a Tab into an interactive shell, and returns the completed arguments. */
function typeInto(shell: string, first: string): string[] {
  writeFileSync(join(scratch.path, 'called'), '');
  const input = [first, ...LINES.map(([typed]) => `galaxy-node ${typed}\t`), 'exit', ''].join('\n');
  execFileSync('script', ['-qec', shell, '/dev/null'], { ...options, input });
  const lines = readFileSync(join(scratch.path, 'called'), 'utf8').trimEnd().split('\n');
  return lines.map((line) => line.replace(/\/$/, ''));
}

itWithPrograms('bash', 'script')('bash completes commands, flags, values, files and the names of options', () => {
  expect(typeInto('bash --norc -i', 'source ~/bash')).toEqual(completed);
});

itWithPrograms('zsh', 'script')('zsh completes the same, both from fpath and when the script is sourced', () => {
  const init = 'autoload compinit; compinit -u';
  expect(typeInto('zsh -f -i', `fpath=(~/functions $fpath); ${init}`)).toEqual(completed);
  expect(typeInto('zsh -f -i', `${init} -D; source ~/functions/_galaxy-node`)).toEqual(completed);
});

itWithPrograms('fish')('fish completes the same', () => {
  const script = LINES.map(([typed]) => `complete -C 'galaxy-node ${typed}'; echo END`).join('\n');
  const answers = execFileSync('fish', ['--no-config', '-c', `source ~/fish\n${script}`], options).split('END\n');
  const lines = LINES.map(([typed], index) => {
    const last = typed.split(' ').at(-1) ?? '';
    // Fish also lists substring matches but prefers prefix matches, so compare only the prefix matches.
    const offered = (answers[index] ?? '').split('\n').filter((line) => line.startsWith(last));
    const words = offered.map((line) => line.replace(/\/?(\t.*)?$/, ''));
    return words.length === 0 ? typed : typed.slice(0, -last.length) + words.join(' or ');
  });
  expect(lines).toEqual(completed);
});

itWithPrograms('groff')(
  'the manual pages have commands, flags, examples and options, and render without groff warnings',
  async () => {
    for (const [program, ...wanted] of [
      [
        'galaxy-node',
        'galaxy-node user create',
        '--password-stdin',
        "$ galaxy-node join 'galaxy-invite:…'",
        'GALAXY_NODE_JOBS_SLOTS',
      ],
      ['galaxy-coordinator', 'galaxy-coordinator receipt verify', 'networkName', '/var/lib/galaxy-coordinator'],
    ] as const) {
      const { stdout: input } = await runProgramToExit(program, ['manual']);
      const set = spawnSync('groff', ['-man', '-Tutf8', '-ww', '-P-cbou', '-rLL=200n'], { ...options, input });
      expect(set.stderr).toBe('');
      for (const text of wanted) expect(set.stdout).toContain(text);
    }
  },
);
