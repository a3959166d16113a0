import { expect, it, onTestFinished, vi } from 'vitest';
import { planUserService } from '../../../../bin/install/user-service.js';
import { runVolunteerService } from '../../../../bin/node-commands/volunteer-service-actions.js';
import { openVolunteerFolder, writeVolunteerEnrolment } from '../../../../node/volunteer/folder.js';
import { describeMissingPrograms } from '../../../../node/volunteer/supply/missing-programs.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { scratchFolder } from '../../../support/processes.js';

const REQUEST = {
  folder: '/home/owner/my jobs',
  isDefaultFolder: true,
  configFolder: '/home/owner/.config',
  command: ['/usr/bin/node', '/usr/bin/galaxy-node'],
  environment: { PATH: '/opt/bin', https_proxy: 'http://me:se"cr$et@proxy.example.org', TOKEN: 'private' },
};

it('keeps PATH and the proxy in a private file, and no unrelated variable', () => {
  const { unit, environment } = planUserService(REQUEST);
  expect(unit.text).toContain('galaxy-node volunteer service run --data "/home/owner/my jobs"\n');
  expect(unit.text).toContain(`EnvironmentFile=${environment.path}\n`);
  expect(unit.text).not.toContain('proxy.example.org');
  expect(environment.mode).toBe(0o600);
  expect(environment.text.split('\n').slice(1, -1)).toEqual([
    'PATH="/opt/bin"',
    'https_proxy="http://me:se\\"cr\\$et@proxy.example.org"',
  ]);
});

it('gives each folder its own unit, and rejects a path that would add lines to it', () => {
  const nameOf = (folder: string) => planUserService({ ...REQUEST, folder, isDefaultFolder: false }).name;
  expect(new Set([planUserService(REQUEST).name, nameOf('/a'), nameOf('/b')]).size).toBe(3);
  expect(() => nameOf('/a\nRestart=always')).toThrow('cannot be used in a systemd unit');
});

it('names all missing programs at once', () => {
  const names = describeMissingPrograms({ folder: '/nonexistent', path: '' }).map((line) => line.split(' ')[0]);
  expect(names).toEqual(['bubblewrap', 'samtools', 'bcftools', 'tabix', 'Conda']);
});

it('ends without a failure, which systemd would retry, if the machine is not enrolled or is revoked', async () => {
  const scratch = scratchFolder();
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => {
    write.mockRestore();
    scratch.remove();
  });
  const run = () => runVolunteerService({ folder: scratch.path, isDefaultFolder: true }, {});
  await run();
  expect(write).toHaveBeenLastCalledWith(expect.stringContaining('There is no volunteer'));
  const folder = await openVolunteerFolder(scratch.path, 0, systemRandom);
  writeVolunteerEnrolment(folder, { institution: 'Uppsala', url: '', sponsor: '', name: 'pc', isRevoked: true });
  await run();
  expect(write).toHaveBeenLastCalledWith(expect.stringContaining('Uppsala has revoked'));
});
