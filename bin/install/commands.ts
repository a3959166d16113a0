/**
 * This folder installs either program as a systemd service, optionally behind Caddy. This file defines the `service`,
 * `completion` and `manual` commands, and registers the hook that runs before every command.
 */
import { join, resolve } from 'node:path';
import { type Command, Option } from 'commander';
import type { OptionSpecs } from '../../protocol/runtime/config/config.js';
import { DataFolder, type DataFolderKind } from '../../protocol/runtime/data-folder.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { collectRepeatedFlag } from '../cli/arguments.js';
import { buildCommandTree } from '../cli/help/command-tree.js';
import { COMPLETION_SHELLS, type CompletionShell, renderCompletionScript } from '../cli/help/completion.js';
import { renderManPage } from '../cli/help/man-page.js';
import { formatDataFlag, type ProgramConfigSpec, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { selectDataFolderAndSystemUser } from './before-command.js';
import { systemServiceInstallErrors } from './errors.js';
import { findInstalledService, SYSTEM_ROOT_OVERRIDE_ENV_VAR } from './find-service.js';
import type { HttpsInstallCliFlags, StandbyCoordinatorSetupData } from './https-plan.js';
import type { ServiceInstallPlan } from './service.js';
import { getProgramName, getServiceDefaults, getServiceFilePaths } from './service-files.js';

type ReadStandby = (file: string) => Promise<StandbyCoordinatorSetupData>;

interface ServiceFlags extends Partial<HttpsInstallCliFlags> {
  standby?: string;
  data?: string;
  /** True for the caller's own service. */
  user?: string | true;
  linger?: boolean;
  root?: string;
  print?: boolean;
  json?: boolean;
}

interface Help {
  manual(): string;
  completion(shell: CompletionShell): string;
}

const SANDBOX_PREVIEW = '# The user would also get the AppArmor profile that `galaxy-node service apparmor` prints.';
const JSON_FLAG = ['--json', 'print one JSON object for scripts'] as const;

export function addServiceInstallCommands(
  program: Command,
  kind: DataFolderKind,
  source: ProgramConfigSpec<OptionSpecs>,
  readStandby?: ReadStandby,
): void {
  // Build the command tree lazily, so that it includes commands that are added later.
  const tree = () => buildCommandTree(program, source.specs);
  const { folder } = getServiceDefaults(kind);
  const files = {
    [folder]: 'The data folder of the service.',
    [join(folder, source.configName)]: 'The configuration file of the service.',
    [getServiceFilePaths(kind, 'administrator').environment]: 'The environment variables of the service.',
  };
  const seeAlso = getProgramName(kind === 'node' ? 'coordinator' : 'node');
  const help: Help = {
    manual: () => renderManPage(tree(), { version: packageVersion(), source, files, seeAlso }),
    completion: (shell) => renderCompletionScript(shell, tree()),
  };
  program.hook('preAction', (_program, command) => selectDataFolderAndSystemUser(command, kind, source));
  addServiceCommands(program, kind, source, help, readStandby);
  addHelpCommands(program, help);
}

/** The flags that configure the program, which need --domain or the caller's own service. */
function optionFlags(kind: DataFolderKind, canBeStandby: boolean): Option[] {
  const standby = new Option(
    '--standby <file>',
    'create a standby from the file that `standby add` wrote; - is standard input',
  );
  return [
    kind === 'node'
      ? new Option('--name <name>', "the institution's name")
      : new Option('--network <name>', "a new network's name: lower-case letters, digits and hyphens"),
    ...(canBeStandby ? [standby.conflicts('network')] : []),
    new Option('--set <option=value>', 'write any option into the configuration; may be repeated').argParser<string[]>(
      (value, earlier = []) => collectRepeatedFlag(value, earlier),
    ),
  ];
}

/** The flags that have a meaning only with --domain. */
function domainFlags(): Option[] {
  return [
    new Option('--network-domain <name>', "also serve the network's DNS name, which other machines share"),
    new Option('--no-network-domain', "stop serving the network's DNS name"),
    new Option('--tls-cert <file>', 'use this PEM certificate for the names that it covers'),
    new Option('--tls-key <file>', "the certificate's key, if it is in a separate file"),
    new Option('--no-tls-cert', 'go back to certificates that Caddy obtains automatically'),
  ];
}

function addServiceCommands(
  program: Command,
  kind: DataFolderKind,
  source: ProgramConfigSpec<OptionSpecs>,
  help: Help,
  readStandby?: ReadStandby,
): void {
  const name = program.name();
  const defaults = getServiceDefaults(kind);
  const service = program
    .command('service')
    .description(`Run the ${kind} as a systemd service.`)
    .addHelpText('after', example(`sudo ${name} service install`));
  const withFlags = (command: Command) =>
    command
      .option('--root <folder>', 'treat this folder as the system root, and leave the running system unchanged')
      .option('--print', 'show what would be done without changing anything')
      .option(...JSON_FLAG);
  const rootOf = (flags: ServiceFlags) => resolve(flags.root ?? process.env[SYSTEM_ROOT_OVERRIDE_ENV_VAR] ?? '/');

  const [forOptions, forDomain] = [optionFlags(kind, readStandby !== undefined), domainFlags()];
  const findGiven = (options: Option[], flags: ServiceFlags) => options.find((flag) => flag.attributeName() in flags);
  const refuseSystemFlags = (flags: ServiceFlags) => {
    const flag = ['domain', 'root'].find((one) => one in flags) ?? findGiven(forDomain, flags)?.name();
    if (flag !== undefined) throw systemServiceInstallErrors('system-flag', { flag: `--${flag}` });
  };
  const standbyOf = (flags: ServiceFlags) => (flags.standby === undefined ? undefined : readStandby?.(flags.standby));
  const install = withFlags(service.command('install'))
    .description(
      'Create the system user, data folder and systemd unit, and install shell completion and the manual page. The service is started only with --domain, or with --user and no name, which needs no root.',
    )
    .option(
      '--data <folder>',
      `the data folder, new or existing (default: ${defaults.folder}; for your own service, ~/.local/share/${getProgramName(kind)})`,
    )
    .option(
      '--user [name]',
      `the user to run as (default: the owner of the data folder, or ${defaults.user}); without a name, create the ${kind} if needed and start it as your own service`,
    )
    .option('--no-linger', 'do not ask systemd to run your own services while you are logged out')
    .option(
      '--domain <name>',
      `this machine's DNS name: create the ${kind} if needed, and start it behind Caddy with HTTPS`,
    )
    .addHelpText('after', example(`sudo ${name} service install --domain galaxy.example.org`))
    .action((flags: ServiceFlags) =>
      runCommandAndExit(async () => {
        const { domain, user: named } = flags;
        if (named === true) {
          refuseSystemFlags(flags);
          const { installUserServer } = await import('./user-server.js');
          await installUserServer(kind, source, flags, await standbyOf(flags));
          return 0;
        }
        if (flags.linger === false) throw systemServiceInstallErrors('needs-user');
        const dependent = findGiven([...forOptions, ...forDomain], flags);
        if (domain === undefined && dependent)
          throw systemServiceInstallErrors('needs-domain', { flag: `--${dependent.name()}` });
        const { installService, needsSandboxProfile, planServiceInstall } = await import('./service.js');
        const plan = planServiceInstall(
          { ...flags, user: named, kind, root: rootOf(flags) },
          { ...help, manual: help.manual() },
        );
        const { user, folder, files } = plan;
        const result = {
          installed: !flags.print,
          user,
          folder,
          files: files.map(({ path }) => path),
          unit: files[0]?.text,
        };
        const preview = () => [...planText(plan), ...(needsSandboxProfile(plan) ? [SANDBOX_PREVIEW] : [])];
        if (domain === undefined) {
          if (!flags.print) installService(plan);
          printResult(flags, result, () => (flags.print ? preview() : installedText(plan)));
          return 0;
        }
        const { setUpHttps } = await import('./https-command.js');
        const https = await setUpHttps(plan, source, { ...flags, domain }, await standbyOf(flags));
        printResult(flags, { ...result, https: https.result }, () => [
          ...(flags.print ? preview() : []),
          ...https.text,
        ]);
        return 0;
      }, flags),
    );
  for (const flag of forOptions) install.addOption(flag.helpGroup('With --domain, or for your own service:'));
  for (const flag of forDomain) install.addOption(flag.helpGroup('With --domain:'));

  if (kind === 'node') {
    withFlags(service.command('allow-containers'))
      .description(
        'Let the stopped service run rootless containers: give its user a home folder and subordinate ids, and allow set-uid programs.',
      )
      .addHelpText('after', example(`sudo ${name} service allow-containers`))
      .action((flags: ServiceFlags) => runCommandAndExit(() => allowContainers(flags, rootOf(flags)), flags));
    service
      .command('apparmor')
      .description("Print a script for root, which installs an AppArmor profile for one user's job sandbox.")
      .option('--user <name>', "the user who runs the node (default: you; for root, the service's user)")
      .option(...JSON_FLAG)
      .addHelpText('after', example(`${name} service apparmor > allow-sandbox.sh`))
      .action((flags: { user?: string; json?: boolean }) =>
        runCommandAndExit(async () => {
          const { renderSandboxProfileScript, requireSandboxUser } = await import('./apparmor.js');
          const user = requireSandboxUser(flags.user, rootOf({}));
          const text = renderSandboxProfileScript(user);
          printResult(flags, { user: user.name, text }, () => [text.trimEnd()]);
          return 0;
        }, flags),
      );
  }

  withFlags(service.command('uninstall'))
    .description(
      'Stop the service, remove its unit and any AppArmor profile, and undo --domain. The data folder and the system user are not removed.',
    )
    .option('--user', 'remove your own service, which needs no root')
    .addHelpText('after', example(`sudo ${name} service uninstall`))
    .action((flags: ServiceFlags) =>
      runCommandAndExit(async () => {
        if (flags.user) {
          refuseSystemFlags(flags);
          const { uninstallUserServer } = await import('./user-server.js');
          await uninstallUserServer(kind, source, flags);
          return 0;
        }
        const { listInstalledServiceFiles, isServiceFromDebPackage, uninstallService } = await import('./service.js');
        const { listHttpsInstallFiles, uninstallHttps } = await import('./https.js');
        const { readHttpsInstallRecord } = await import('./https-plan.js');
        const root = rootOf(flags);
        const hasHttps = readHttpsInstallRecord(kind, root) !== undefined;
        const unitFiles = hasHttps && isServiceFromDebPackage(kind, root) ? [] : listInstalledServiceFiles(kind, root);
        const files = [...(hasHttps ? listHttpsInstallFiles(kind) : []), ...unitFiles];
        const folder = findInstalledService(kind, root)?.folder ?? defaults.folder;
        const restored = flags.print ? [] : await uninstallHttps({ kind, root, folder }, source);
        if (!flags.print) uninstallService(kind, root, unitFiles);
        printResult(flags, { removed: !flags.print, files, folder, restored }, () => [
          ...files.map((path) => `${flags.print ? 'Would remove' : 'Removed'} ${path}`),
          ...(restored.length > 0
            ? [`These options were restored to their previous values: ${restored.join(', ')}.`]
            : []),
          `The data stays in ${folder}.`,
        ]);
        return 0;
      }, flags),
    );
}

async function allowContainers(flags: ServiceFlags, root: string): Promise<number> {
  const { applyContainerSetup, planContainerSetup } = await import('./containers.js');
  const plan = planContainerSetup(root);
  const { user, home, commands, file } = plan;
  if (!flags.print) applyContainerSetup(plan, root);
  printResult(flags, { installed: !flags.print, user, home, commands, files: [file.path] }, () =>
    flags.print
      ? [
          ...commands.map((command) => `# Would run: ${command.join(' ')}`),
          `# Would enable lingering for ${user}, and write ${file.path}:`,
          file.text.trimEnd(),
        ]
      : [
          `The service may now run rootless containers as ${user}. Their images are stored in ${home}.`,
          'Next: set tools.container, and run: sudo systemctl start galaxy-node',
        ],
  );
  return 0;
}

/**
 * Formats the output of --print. Everything except the unit is a comment, so the output can be saved as a unit file.
 */
function planText({ user, folder, files }: ServiceInstallPlan): string[] {
  if (files.length === 0) return ["# Nothing was changed. The package's unit would be used."];
  return [
    `# Nothing was changed. The folder ${folder} would be given to the user ${user}, and these files written:`,
    ...files.map(({ path }) => `#   ${path}`),
    '',
    files[0]?.text.trimEnd() ?? '',
  ];
}

function installedText({ kind, user, folder, root }: ServiceInstallPlan): string[] {
  const name = getProgramName(kind);
  const existing = DataFolder.exists(join(root, folder)) ? DataFolder.open(join(root, folder), kind) : undefined;
  const init = `sudo ${name} init ${kind === 'node' ? '--name "YOUR INSTITUTION"' : '--network YOUR-NETWORK'}`;
  const drains = kind === 'node' && existing !== undefined && existing.info.onTerminate === undefined;
  return [
    `The service ${name} is installed. It runs as ${user} on ${folder}.`,
    ...(drains
      ? [
          `Unless configured otherwise, this node drains when the service stops. To prevent that: sudo ${name} config set network.onTerminate away`,
        ]
      : []),
    ...(existing === undefined
      ? [
          `Next, for a new ${kind}: ${init}`,
          `Or, to replace a lost one: sudo ${name} restore BACKUP ${formatDataFlag(folder)}`,
        ]
      : []),
    `${existing === undefined ? 'Then' : 'Next'}: sudo systemctl enable --now ${name}`,
  ];
}

function addHelpCommands(program: Command, help: Help): void {
  const name = program.name();
  const uses: Record<CompletionShell, string> = {
    bash: `source <(${name} completion bash)`,
    zsh: `source <(${name} completion zsh)`,
    fish: `${name} completion fish | source`,
  };
  const printing = (command: Command, text: () => string) =>
    command.option(...JSON_FLAG).action((flags: { json?: boolean }) =>
      runCommandAndExit(async () => {
        const output = text();
        printResult(flags, { text: output }, () => [output.trimEnd()]);
        return 0;
      }, flags),
    );
  const completion = program
    .command('completion')
    .description('Print a shell completion script for commands, flags and option names.')
    .addHelpText('after', example(uses.bash));
  for (const shell of COMPLETION_SHELLS) {
    printing(completion.command(shell), () => help.completion(shell))
      .description(`Print the completion script for ${shell}.`)
      .addHelpText('after', example(uses[shell]));
  }
  printing(program.command('manual'), help.manual)
    .description('Print the manual page, in the format that man reads.')
    .addHelpText('after', example(`${name} manual | man -l -`));
}

function example(line: string): string {
  return `\nExample:\n  $ ${line}\n`;
}
