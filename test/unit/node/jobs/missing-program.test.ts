/** The messages are those of bash 5.2, dash, glibc, Perl 5.36 and Python 3.11. */
import { expect, it } from 'vitest';
import { findMissingProgram } from '../../../../node/jobs/outputs/missing-program.js';

const BASH = '/jobs/1/script.sh: line 4: tidy: command not found\n';

it.each([
  ['cat in | tidy | sort > out', BASH],
  ['cat in | tidy 2>&1 | sort > out', '/jobs/1/script.sh: 4: tidy: not found\n'],
  ['tidy in | sort > out || exit 1', BASH],
  ['tidy in | sort > out || { echo failed; exit 1; }', BASH],
  ['tee >(tidy > other) < in > out', BASH],
  ['sort <(tidy in) > out', BASH],
  ['tidy -e "a;b||c" in | sort > out', BASH],
  ['tidy in | sort', 'tidy: error while loading shared libraries: libz.so.1: cannot open shared object file\n'],
  [
    'cat in | perl "$JAR/scripts/tidy" | sort',
    'Can\'t open perl script "/x/scripts/tidy": No such file or directory\n',
  ],
  ["python '/tools/tidy' | sort", "python3: can't open file '/tools/tidy': [Errno 2] No such file or directory\n"],
])('finds that nothing was fed into the pipe of %s', (command, stderr) => {
  expect(findMissingProgram(command, stderr)).toEqual({ name: 'tidy', isInPipeline: true });
});

it.each([
  'tidy in; sort in | uniq > out',
  'tidy in | sort > out || cp in out',
  'tidy --version | head -1 > version && sort in > out',
  'wrapper.sh in | sort > out',
])('leaves the decision about %s to the exit code', (command) => {
  expect(findMissingProgram(command, BASH)).toEqual({ name: 'tidy', isInPipeline: false });
});

it("ignores a program's own report of something that it has not found", () => {
  expect(findMissingProgram('tidy in | sort', 'Warning: gene tidy not found\n')).toBeUndefined();
});
