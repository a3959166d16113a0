/** Backs up both programs to disks that are mounted and unmounted in a private mount namespace. */
import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, expect, it } from 'vitest';
import { runProgramToExit, scratchFolder } from '../support/processes.js';

const scratch = scratchFolder('galaxy-disks-');
afterAll(scratch.remove);

const UNSHARE = ['--map-root-user', '--mount'];
const canMount = spawnSync('unshare', [...UNSHARE, 'mount', '-t', 'tmpfs', 'trial', scratch.path]).status === 0;

/** Each step prints its name and the number of the new snapshot, or the flag that its refusal names. */
const SCRIPT = `
back_up() {
  step=$1; shift
  echo "$step: $("$NODE" "$PROGRAM" backup "the disk/galaxy" --data data "$@" 2>&1 | grep -oE 'snapshot [0-9]+|--accept-target')"
}
insert() { mount --bind "$1" "the disk"; }
mkdir a b "the disk"; mount -t tmpfs a a; mount -t tmpfs b b
insert a; back_up first; umount "the disk"
back_up unmounted; ls "the disk"
insert b; "$NODE" "$PROGRAM" doctor --data data | grep -oE 'warning +backup target.*no backup yet' | cut -c1-7
back_up blank; umount "the disk"
back_up accepted --accept-target
insert a; back_up returned; umount "the disk"
back_up covered
insert b; rm -r "the disk/galaxy"; back_up emptied
`;

it.skipIf(!canMount).each([
  ['galaxy-node', []],
  ['galaxy-coordinator', ['--network', 'trial']],
] as const)('%s tells an unmounted disk from a rotated one', async (name, flags) => {
  const cwd = join(scratch.path, name);
  expect(await runProgramToExit(name, ['init', ...flags, '--data', join(cwd, 'data')])).toMatchObject({ code: 0 });
  const program = fileURLToPath(new URL(`../../dist/bin/${name}.js`, import.meta.url));
  const env = { ...process.env, NODE: process.execPath, PROGRAM: program };
  const output = execFileSync('unshare', [...UNSHARE, 'sh', '-ec', SCRIPT], { cwd, env, encoding: 'utf8' });
  expect(output.trim().split('\n')).toEqual([
    'first: snapshot 1',
    'unmounted: --accept-target',
    'warning',
    'blank: snapshot 1',
    'accepted: snapshot 1',
    'returned: snapshot 2',
    'covered: --accept-target',
    'emptied: --accept-target',
  ]);
});
