/** `galaxy-node volunteer service`: runs a volunteer in the background, as a systemd service of its owner. */
import type { Command } from 'commander';
import { runCommandAndExit } from '../cli/run.js';
import type { VolunteerServiceFlags } from './volunteer-service-actions.js';

export function addVolunteerServiceCommands(volunteer: Command, getFolder: (flags: { data?: string }) => string): void {
  const example = (words: string) => `\nExample:\n  $ galaxy-node volunteer service ${words}\n`;
  const service = volunteer
    .command('service')
    .description('Run the volunteer as a systemd service of your user, without root.')
    .addHelpText('after', example('install'));
  const add = (name: 'install' | 'uninstall' | 'run', description: string) => {
    const command = service.command(name).description(description).addHelpText('after', example(name));
    for (const option of volunteer.options)
      if (name === 'install' || ['data', 'json'].includes(option.name())) command.addOption(option);
    return command.action(() => {
      // The `volunteer` command parses the flags that it shares with this one.
      const flags = command.optsWithGlobals<VolunteerServiceFlags>();
      const folder = getFolder(flags);
      return runCommandAndExit(async () => {
        const actions = await import('./volunteer-service-actions.js');
        await actions[`${name}VolunteerService`]({ folder, isDefaultFolder: folder === getFolder({}) }, flags);
        return 0;
      }, flags);
    });
  };
  add('install', 'Enrol this machine if necessary, and start the service. Repeat it to change limits.')
    .option('--no-linger', 'do not ask systemd to run your services while you are logged out')
    .option('--print', 'show the unit without changing anything');
  add('uninstall', "Stop and remove the service. The volunteer's folder and enrolment stay.");
  add('run', 'Run as the service does: never prompt, and exit with 0 if the machine is revoked or not enrolled.');
}
