import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { findLaunchWords } from '../../../bin/cli/launch-command.js';
import { completeCommands } from '../../../bin/cli/printed-commands.js';
import { createCoordinatorProgram } from '../../../bin/coordinator-commands/program.js';
import { createNodeProgram } from '../../../bin/node-commands/program.js';
import { formatIdleMembers } from '../../../node/commands/idle-members-text.js';
import { scratchFolder } from '../../support/processes.js';

describe('a command in a message', () => {
  const context = {
    program: createNodeProgram(),
    launch: 'RUN',
    folderFlags: ['--data /d'],
    isVolunteer: false,
    service: undefined,
  };

  it.each([
    [
      'See `galaxy-node doctor` or `galaxy-node tool list`.',
      'See `RUN doctor --data /d` or `RUN tool list --data /d`.',
    ],
    ['Try: galaxy-node tool install introduction', 'Try: RUN tool install --data /d introduction'],
    ['"galaxy-node course create" creates one.', '"RUN course create --data /d" creates one.'],
    ['`galaxy-node backup FOLDER`', '`RUN backup FOLDER --data /d`'],
    ['galaxy-node stop && galaxy-node start', 'RUN stop --data /d && RUN start --data /d'],
    ['`galaxy-node init --data NEW`; `galaxy-node stop`', '`RUN init --data NEW`; `RUN stop --data /d`'],
    ['`galaxy-node service apparmor --user 7 | sudo sh`', '`RUN service apparmor --user 7 | sudo sh`'],
  ])('gets the launch command, and the folder if it takes one: %s', (text, printed) => {
    expect(completeCommands(text, context)).toBe(printed);
  });

  it.each([
    'This machine has no galaxy-node service with a user of its own.',
    'Upgrade galaxy-node if you can.',
    'ExecStart=/usr/bin/galaxy-node start',
    'On each machine, run "galaxy-node volunteer" and paste this line.',
    'Paste the line that `galaxy-coordinator invite` printed.',
  ])('stays as it is if it is none for this machine: %s', (text) => {
    expect(completeCommands(text, context)).toBe(text);
  });

  it("completes only those of the pool's remedies that are for this node", () => {
    const places = ['here', 'member', 'owner'] as const;
    const remedies = places.map((at) => ({ at, command: 'galaxy-node pool on', note: null }));
    const member = { name: 'Oslo', peer: 'a', obstacles: [{ reason: 'it is off', jobs: null, remedies }] };
    const report = { members: [member], waitingJobs: 0, examinedJobs: 0, gaps: [] };
    const lines = formatIdleMembers(report as unknown as Parameters<typeof formatIdleMembers>[0]);
    expect(completeCommands(lines.join('\n'), context).match(/\S+ pool on.*/g)).toEqual([
      'RUN pool on --data /d',
      'galaxy-node pool on',
      'galaxy-node pool on',
    ]);
  });

  it("gets sudo, once, on a system service's folder", () => {
    const text = '`galaxy-node doctor`, `sudo galaxy-node status`, `galaxy-node volunteer`';
    expect(completeCommands(text, { ...context, service: 'system' })).toBe(
      '`sudo RUN doctor --data /d`, `sudo RUN status --data /d`, `galaxy-node volunteer`',
    );
    expect(completeCommands('`galaxy-node doctor`', { ...context, service: 'user' })).toBe('`RUN doctor --data /d`');
  });

  it("gives a volunteer's folder only to a volunteer's commands", () => {
    const text = '`galaxy-node volunteer stop`, `galaxy-node pool invite`';
    expect(completeCommands(text, { ...context, isVolunteer: true })).toBe(
      '`RUN volunteer stop --data /d`, `galaxy-node pool invite`',
    );
  });

  it("does not give the coordinator's folder to its standby", () => {
    const text = '  galaxy-coordinator init --standby FILE\n`galaxy-coordinator peers`';
    expect(completeCommands(text, { ...context, program: createCoordinatorProgram() })).toBe(
      '  galaxy-coordinator init --standby FILE\n`RUN peers --data /d`',
    );
  });
});

describe('the launch command', () => {
  const scratch = scratchFolder();
  afterAll(scratch.remove);
  const create = (path: string, target?: string) => {
    const file = join(scratch.path, path);
    mkdirSync(dirname(file), { recursive: true });
    if (target === undefined) writeFileSync(file, '');
    else symlinkSync(target, file);
    return file;
  };
  const execPath = create('runtime/node');
  const script = create('clone/galaxy-node.js');
  const link = create('linked/galaxy-node', script);
  const npxLink = create('node_modules/.bin/galaxy-node', script);
  const other = create('other/galaxy-node');
  const find = (started: string, ...onPath: string[]) =>
    findLaunchWords('galaxy-node', { script: started, execPath, searchPath: onPath.map(dirname).join(':') });

  it('is the name if the PATH leads to this installation', () => {
    expect(find(script, link)).toEqual(['galaxy-node']);
    expect(find(link, link)).toEqual(['galaxy-node']);
  });

  it('names the script if the PATH has no such program, or another one first', () => {
    expect(find(script, execPath)).toEqual(['node', script]);
    expect(find(script, other, link, execPath)).toEqual(['node', script]);
    expect(find(npxLink, npxLink, execPath)).toEqual(['node', npxLink]);
  });

  it('names Node.js by its path if the PATH lacks it', () => {
    expect(find(script)).toEqual([execPath, script]);
  });
});
