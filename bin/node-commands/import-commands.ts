/** `galaxy-node import …`: moves an existing Galaxy server into a running or stopped node. */
import { resolve } from 'node:path';
import { type Command, InvalidArgumentError } from 'commander';
import type { ImportProgress, ImportRequest } from '../../node/import/request.js';
import type { ImportResult } from '../../node/import/run.js';
import type { NodeOptions } from '../../node/options.js';
import { type ControlCommandProgressCallback, sendControlCommand } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { collectRepeatedFlag } from '../cli/arguments.js';
import { limitV8HeapGrowth } from '../cli/garbage.js';
import {
  addCommonFlags,
  type CommonCliFlags,
  type OptionsResolver,
  printResult,
  readValidOptions,
} from '../cli/options.js';
import { printNotice } from '../cli/printed-commands.js';
import { createProgressBar, type ProgressBar } from '../cli/progress.js';
import { promptConfirmation } from '../cli/prompt.js';
import { runInterruptible } from '../cli/run.js';
import { importNodeServerLazily } from './load-node.js';
import { NODE_CONFIG_SPEC } from './node-source.js';

interface ImportFlags extends CommonCliFlags {
  dryRun?: boolean;
  finish?: boolean;
  missed?: boolean;
  acceptDifferences?: boolean;
  accept?: Record<string, number>;
  rehearsal?: boolean;
  only: string[];
  acceptOlder?: boolean;
  acceptUnknownSchema?: boolean;
  acceptOpenRegistration?: boolean;
  yes?: boolean;
  inPlace?: boolean;
  followLinks: string[];
  keepLinked: string[];
  root?: string;
  virtualenv?: string;
  path: [string, string][];
  database?: string;
  host: string[];
  mapping?: string;
}

type ImportCommand = 'import-galaxy' | 'import-finish' | 'import-status' | 'import-release';
type Ask = (command: ImportCommand, args?: object, onProgress?: ControlCommandProgressCallback) => Promise<unknown>;

const PASSED_VARIABLES = /^(PG|AWS_)/;

export function addImportCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const group = program
    .command('import')
    .description('Move an existing Galaxy server into this node.')
    .addHelpText('after', '\nExample:\n  $ galaxy-node import galaxy /srv/galaxy/config/galaxy.yml --dry-run\n');

  addCommonFlags(group.command('galaxy'))
    .description(
      "Import a Galaxy server's users, data and tools. Run it again to resume, or to bring what has changed.",
    )
    .argument('<galaxy-yml>', "the old server's configuration file")
    .option('--dry-run', 'report counts, space, time and what cannot be imported, and import nothing')
    .option('--rehearsal', 'on a node with the option rehearsal: import and finish while the old server stays in use')
    .option('--only <user>', 'with --rehearsal: import only this user; may be repeated', collectRepeatedFlag, [])
    .option('--finish', 'make the last run, and then make the accounts writable')
    .option('--missed', 'after the import is finished: add the library datasets and tools that it has missed')
    .option(
      '--accept <kind=count>',
      'with --finish: finish with up to this many differences of one kind; may be repeated',
      collectAcceptedCount,
    )
    .option(
      '--accept-differences',
      'with --finish or --missed: go ahead even if data is missing or the old server is still in use',
    )
    .option('--accept-older', "import a database that is older than the last run's, and withdraw what is newer")
    .option('--accept-unknown-schema', 'import a database of an unknown revision, if it has the required columns')
    .option('--yes', 'do not ask for confirmation')
    .option('--accept-open-registration', 'import a server that required a sign-in, although anybody can register here')
    .option('--root <folder>', "Galaxy's root folder, if it is not found")
    .option(
      '--virtualenv <folder>',
      'the Python environment of a Galaxy that was installed as packages, if it is not found',
    )
    .option('--path <old=new>', 'a folder or file that has moved; may be repeated', collectMovedPath, [])
    .option('--database <url>', "the database's address, without a password, in place of database_connection")
    .option(
      '--host <name>',
      'a host name under which users reached the old server; may be repeated',
      collectRepeatedFlag,
      [],
    )
    .option('--mapping <file>', 'decisions about users whose address or name is taken')
    .option('--in-place', 'adopt the files as hard links instead of copying them')
    .option(
      '--follow-links <folder>',
      'follow symbolic links that lead into this folder; may be repeated',
      collectRepeatedFlag,
      [],
    )
    .option(
      '--keep-linked <folder>',
      "leave Galaxy's linked files in this folder where they are, without any copy; may be repeated",
      collectRepeatedFlag,
      [],
    )
    .addHelpText(
      'after',
      `
The old server is only read, with the permissions of the node's user. A database password can be given in PGPASSWORD.
The exit code is 0 if the result matches the old database, or its differences were accepted.

Example:
  $ galaxy-node import galaxy /srv/galaxy/config/galaxy.yml --host galaxy.example.org
`,
    )
    .action((file: string, flags: ImportFlags, command: Command) => {
      if (flags.missed && (flags.finish || flags.rehearsal))
        command.error('error: --missed is for an import that is finished. Leave out --finish and --rehearsal.');
      if (flags.acceptDifferences && !flags.finish && !flags.missed)
        command.error('error: --accept-differences needs --finish or --missed.');
      if (flags.accept && !flags.finish) command.error('error: --accept needs --finish.');
      if (flags.accept && flags.acceptDifferences)
        command.error('error: --accept-differences would lift the limits of --accept. Give only one of them.');
      if (flags.rehearsal && flags.finish) command.error('error: a rehearsal finishes by itself. Leave out --finish.');
      if (flags.only.length > 0 && !flags.rehearsal) command.error('error: --only needs --rehearsal.');
      const interrupted = 'Interrupted. Run the command again to continue.';
      return runInterruptible(
        (signal) => withNode(optionsOf, flags, signal, (ask) => importGalaxy(ask, file, flags, signal)),
        { ...flags, interrupted },
      );
    });

  addCommonFlags(group.command('finish'))
    .description('Make the accounts writable as they are, if the old server is gone. No further run is possible.')
    .argument('[server]', "the import's id, if several are unfinished")
    .option('--yes', 'do not ask for confirmation')
    .addHelpText('after', '\nExample:\n  $ galaxy-node import finish\n')
    .action((server: string | undefined, flags: CommonCliFlags & { yes?: boolean }) =>
      runInterruptible(async (signal) => {
        const result = await withNode(optionsOf, flags, signal, async (ask) => {
          if (!flags.yes) {
            printNotice(((await ask('import-status')) as { text: string[] }).text.join('\n'));
            await promptConfirmation(
              'Finish without a last run? What no run has brought can never be imported.',
              signal,
            );
          }
          return (await ask('import-finish', { server })) as { text: string[] };
        });
        printResult(flags, result, () => result.text);
        return 0;
      }, flags),
    );

  const addSimpleCommand = (name: 'status' | 'release', description: string) =>
    addCommonFlags(group.command(name))
      .description(description)
      .addHelpText('after', `\nExample:\n  $ galaxy-node import ${name}\n`)
      .action((flags: CommonCliFlags) =>
        runInterruptible(async (signal) => {
          const result = (await withNode(optionsOf, flags, signal, (ask) => ask(`import-${name}`))) as {
            text: string[];
          };
          printResult(flags, result, () => result.text);
          return 0;
        }, flags),
      );
  addSimpleCommand('status', 'Show the state of each import, and where its report is.');
  addSimpleCommand(
    'release',
    'Let the network replicate the accounts of finished imports, which are local-only until then.',
  );
}

function collectAcceptedCount(text: string, all: Record<string, number> = {}): Record<string, number> {
  const [, kind, count] = /^([a-z-]+)=(\d{1,15})$/.exec(text) ?? [];
  if (kind === undefined) throw new InvalidArgumentError('It must be KIND=COUNT, such as index-missing=1.');
  if (Object.hasOwn(all, kind)) throw new InvalidArgumentError('Give each kind only once.');
  return { ...all, [kind]: Number(count) };
}

function collectMovedPath(text: string, all: readonly [string, string][]): [string, string][] {
  const [, old, moved] = /^(\/[^=]*)=(.+)$/.exec(text) ?? [];
  if (old === undefined || moved === undefined)
    throw new InvalidArgumentError('It must be OLD=NEW, where OLD is an absolute path.');
  return [...all, [old, resolve(moved)]];
}

async function importGalaxy(ask: Ask, file: string, flags: ImportFlags, signal: AbortSignal): Promise<number> {
  const { finish = false, missed = false, acceptDifferences = false, acceptOlder = false, inPlace = false } = flags;
  const variables = Object.entries(process.env).filter(([name]) => PASSED_VARIABLES.test(name));
  const request: Omit<ImportRequest, 'mode'> = {
    ...{
      file: resolve(file),
      finish,
      missed,
      acceptDifferences,
      acceptOlder,
      inPlace,
      paths: flags.path,
      hosts: flags.host,
    },
    acceptUnknownSchema: flags.acceptUnknownSchema ?? false,
    acceptOpenRegistration: flags.acceptOpenRegistration ?? false,
    ...{ accept: flags.accept ?? {}, rehearsal: flags.rehearsal ?? false, only: flags.only },
    followLinks: flags.followLinks.map((folder) => resolve(folder)),
    keepLinked: flags.keepLinked.map((folder) => resolve(folder)),
    root: flags.root && resolve(flags.root),
    virtualenv: flags.virtualenv && resolve(flags.virtualenv),
    mapping: flags.mapping && resolve(flags.mapping),
    databaseUrl: flags.database,
    environment: Object.fromEntries(variables) as Record<string, string>,
  };
  const run = async (mode: ImportRequest['mode'] | 'rehearsal') => {
    let stage: { doing: string; bar: ProgressBar } | undefined;
    const onProgress: ControlCommandProgressCallback = (progress) => {
      const { doing, done, total } = progress as ImportProgress;
      // For a stopped node, the import runs in this process, and is loaded by its first report.
      if (stage === undefined) limitV8HeapGrowth();
      if (stage?.doing !== doing) {
        stage?.bar.end();
        stage = { doing, bar: createProgressBar(doing, 'share') };
      }
      stage.bar.update(done, total);
    };
    return (await ask('import-galaxy', { ...request, mode }, onProgress).finally(() =>
      stage?.bar.end(),
    )) as ImportResult;
  };
  if (!flags.dryRun && !flags.yes) {
    printNotice((await run('preview')).text.join('\n'));
    await promptConfirmation(finish ? 'Finish the import?' : 'Import it?', signal);
  }
  // An older node rejects an unknown mode, whereas it would ignore the flag and make a real import.
  const result = await run(flags.dryRun ? 'dry-run' : flags.rehearsal ? 'rehearsal' : 'import');
  printResult(flags, result, () => result.text);
  return result.isMatched || result.isFinished ? 0 : 1;
}

/**
 * Runs `work` with the running node, or else with its data folder. Importing into a stopped member starts it for that
 * time, because the coordinator has the users' names.
 */
async function withNode<T>(
  optionsOf: OptionsResolver<NodeOptions>,
  flags: CommonCliFlags,
  signal: AbortSignal,
  work: (ask: Ask) => Promise<T>,
): Promise<T> {
  const { folder } = optionsOf(flags);
  const send: Ask = (command, args = {}, onProgress) =>
    sendControlCommand(folder, command, { ...args }, onProgress, signal);
  if (DataFolder.running(folder)) return work(send);
  const { options: configured, sources } = readValidOptions(NODE_CONFIG_SPEC, flags);
  // The node's log would break up the progress bar.
  const options = { ...configured, logLevel: configured.logLevel === 'info' ? 'warn' : configured.logLevel };
  const { createNode, openCore, systemRuntime } = await importNodeServerLazily();
  const runtime = { ...systemRuntime(options), sources };
  const core = await openCore(options, DataFolder.open(folder, 'node'), runtime);
  let node: Awaited<ReturnType<typeof createNode>> | undefined;
  try {
    return await work(async (command, args = {}, onProgress = () => {}) => {
      if (!core.isMember || command === 'import-status' || command === 'import-release')
        return core.importCommands[command]({ ...args }, onProgress, signal);
      if (node === undefined) {
        process.stderr.write('This node is a member of a network, so it is started for the time of the import.\n');
        await core.close();
        node = await createNode(options, DataFolder.open(folder, 'node'), runtime);
        await node.start();
      }
      return send(command, args, onProgress);
    });
  } finally {
    await (node?.stop() ?? core.close());
  }
}
