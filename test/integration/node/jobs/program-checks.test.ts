/** Runs scripts with their checks in real shells. The same shell, without the checks, says what a script must do. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { readProgramFault } from '../../../../node/jobs/run-folder/program-fault.js';
import { getJobRunFolderPaths } from '../../../../node/jobs/run-spec.js';
import { addProgramChecks } from '../../../../node/jobs/runners/program-checks.js';
import { PROCESS_HANG_MS } from '../../../support/deadlines.js';
import { scratchFolder } from '../../../support/processes.js';

let scratch: ReturnType<typeof scratchFolder>;
const at = (name: string) => join(scratch.path, name);

beforeEach(() => {
  scratch = scratchFolder();
  mkdirSync(at('tmp'));
  writeFileSync(at('crash'), '#!/bin/sh\nulimit -c 0; echo partial; kill -SEGV $$\n', { mode: 0o755 });
  writeFileSync(at('plain'), '');
});

afterEach(() => scratch.remove());

function run(shell: string, script: string) {
  writeFileSync(at('script.sh'), `${script}\n`);
  const env = { PATH: `${scratch.path}:/usr/bin:/bin` };
  const { status, stdout } = spawnSync(shell, ['script.sh'], { cwd: scratch.path, env, timeout: PROCESS_HANG_MS });
  return { status, stdout: String(stdout) };
}

/** Returns the reported fault, after it has compared the script's status and output with those of the original. */
function findFault(shell: string, script: string): Promise<string | undefined> {
  const checked = addProgramChecks({ script, configFiles: [] }, getJobRunFolderPaths(scratch.path).programFaults);
  expect(run(shell, checked.script)).toEqual(run(shell, script));
  return readProgramFault(scratch.path);
}

const MISSING = /^tidy could not be started/;
const CRASHED = /^crash was ended by signal SIGSEGV/;

describe.each(['/bin/sh', 'bash'])('in %s', (shell) => {
  it.each([
    ['tidy 2> log | sort', MISSING],
    ['echo a | tidy 2>&1 | sort && echo done', MISSING],
    ['set -e\ntidy | sort', MISSING],
    ['set -e\ntidy && echo a; echo b', MISSING],
    ['tidy > kept; sort kept', MISSING],
    ['(tidy; echo a) | cat', MISSING],
    ['echo "a $(tidy) b"', MISSING],
    ['echo `tidy`', MISSING],
    [`echo $((1 + $(tidy; echo 1))) \${none:-a}`, MISSING],
    ['cat <<END\n$(tidy)\nEND', MISSING],
    ['A=1 command tidy; :', MISSING],
    ['p=tidy; "$p" a; :', MISSING],
    ['eval tidy; :', MISSING],
    [`sh -c 'tidy "$0" | sort; echo "$0"' a`, MISSING],
    ['tidy & wait', MISSING],
    ['for a in 1; do case $a in 1) tidy ;; esac; done; :', MISSING],
    ['f() { tidy; }; f || :; f; :', MISSING],
    ['tidy | sort || exit 1', MISSING],
    ['tidy | sort || echo fallback', MISSING],
    ['tidy | grep a || true', MISSING],
    ['tidy > out && grep a out || true', MISSING],
    ['if true; then tidy; fi; :', MISSING],
    ['perl "$HOME/scripts/tidy" | sort', MISSING],
    ['./plain | sort', /^plain could not be started.*not executable/],
    ['crash | sort', CRASHED],
    ['a=$(crash); echo "$a"', CRASHED],
    ['crash || true', CRASHED],
    ['echo a | xargs crash | cat', /has crashed/],
    ["sh -c 'kill -KILL $$' | cat", /^sh was ended by signal SIGKILL/],
  ])('reports the fault of `%s`', async (script, fault) => {
    expect(await findFault(shell, script)).toMatch(fault);
  });

  it.each([
    'set -e\nyes | head -n 1',
    'echo a | grep b | sort',
    "sh -c 'exit 255' | cat",
    'set -e\ngrep a plain; echo unreachable',
    'set -e\nf() { grep a plain; echo unreachable; }; f',
    'set -eu\ngrep a plain && echo a; echo "$?"',
    'tidy || echo fallback',
    'tidy || true',
    'tidy && echo a || echo b',
    '(tidy) 2>/dev/null || echo fallback',
    'a=$(tidy) || a=none; echo $a',
    'if tidy; then echo a; elif ! tidy; then echo b; fi',
    'if tidy list | grep -q a; then echo a; fi',
    'if [ -n "$(tidy)" ]; then echo a; fi',
    'has() { "$1" >/dev/null; }; if has tidy; then echo a; fi',
    'tidy; if [ $? -ne 0 ]; then echo a; fi',
    'command -v tidy; type tidy; :',
    'tidy --version | head -n 1',
    'sleep 60 & helper=$!; kill $helper; wait $helper; echo "$?"',
    "perl -e 'exit 2' | cat; echo 'exit 2' > a.pl; perl a.pl | cat",
    `echo 'tidy | a; b' "tidy; \\" $(echo ")")" a\\;tidy a#b $# # tidy`,
    "cat <<'END' | cat\n$(tidy) it's\nEND\ncat <<-END\n\ttidy\n\tEND\necho $LINENO",
    'cat \\\n  plain |\n  cat &&\n  echo done fi',
  ])('reports nothing for `%s`', async (script) => {
    expect(await findFault(shell, `${script}\nenv true`)).toBeUndefined();
  });
});

it.each([
  'sort <(tidy)',
  'tidy |& cat',
  `a=(1 "$(tidy)"); echo \${#a[@]}`,
  '[[ a =~ ^(a|b)$ && 1 < 2 ]] && for ((i = 0; i < 1; i++)); do tidy &> log; done; ((i > 0))',
  "echo $'it\\'s' | cat <<< a; ((tidy) | cat)",
  'function f { grep a plain; echo $?; }; export -f f; bash -c f; tidy; :',
  `grep a plain | cat; echo "\${PIPESTATUS[@]}"; time (tidy); :`,
  'shopt -s extglob\nls @(plain|other); tidy; :',
])('reports the fault in the bash syntax `%s`', async (script) => {
  expect(await findFault('bash', script)).toMatch(MISSING);
});

it('takes a pipeline for a probe under pipefail', async () => {
  expect(await findFault('bash', 'set -o pipefail; tidy | sort || echo fallback')).toBeUndefined();
});

it('checks a configuration file only if the command does nothing with it but run it', () => {
  const configFiles = [{ path: '/job/steps', text: 'tidy | sort\n' }];
  const isChecked = (script: string) =>
    addProgramChecks({ script, configFiles }, '/faults').configFiles[0]?.text !== configFiles[0]?.text;
  expect(["bash '/job/steps'", 'cat /job/steps', 'sh /job/steps; cat /job/steps'].map(isChecked)).toEqual([
    true,
    false,
    false,
  ]);
});

it.each(['echo "a', 'if a; then b', `${'$('.repeat(100_000)}a`, `${'$(('.repeat(60)}a${') b)'.repeat(60)} "`])(
  'leaves the syntax error in script %# to the shell',
  (script) => {
    expect(addProgramChecks({ script, configFiles: [] }, '/faults').script).toBe(script);
  },
);

it("does not follow a link in the place of the shell's report", async () => {
  symlinkSync('/etc/passwd', getJobRunFolderPaths(scratch.path).programFaults);
  await expect(readProgramFault(scratch.path)).rejects.toThrow('outside');
});
