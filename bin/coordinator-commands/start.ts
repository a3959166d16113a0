/** `galaxy-coordinator init` and `start`: create and run a coordinator. */

import { type Command, Option } from 'commander';
import type { CoordinatorOptions } from '../../coordinator/options.js';
import type { ConfigSources } from '../../protocol/runtime/config/config.js';
import { ControlSocketServer } from '../../protocol/runtime/control.js';
import { DataFolder, dataFolderErrors } from '../../protocol/runtime/data-folder.js';
import { openEventLoopCpuTimeProbe } from '../../protocol/runtime/event-loop.js';
import { createLogger } from '../../protocol/runtime/logging/logger.js';
import { finishPendingMigrationRollback } from '../../protocol/runtime/store/migrations/rollback-copy.js';
import { sharedStoreFactory } from '../../protocol/runtime/store/shared-store.js';
import { assertStoreIntact } from '../../protocol/runtime/store/store.js';
import { loadNodeKey } from '../../protocol/trust/identity.js';
import { initFolder, KEY_FILES } from '../../protocol/trust/init-folder.js';
import {
  addCommonFlags,
  type CommonCliFlags,
  formatDataFlag,
  formatStartCommand,
  printResult,
  readValidOptions,
  renderConfigFile,
} from '../cli/options.js';
import { formatCommands } from '../cli/printed-commands.js';
import { type RunningServerControls, runCommandAndExit, runUntilStopped } from '../cli/run.js';
import type { StandbyCoordinatorEnrolment } from './enrolment.js';
import { readStandbyEnrolmentFile } from './enrolment.js';
import { createCoordinatorControlCommands } from './handlers.js';
import { COORDINATOR_CONFIG_SPEC, readCoordinatorOptions } from './source.js';

export function addCoordinatorInitAndStartCommands(program: Command): void {
  addCommonFlags(program.command('init'))
    .description('Create a coordinator: its data folder, its key and a configuration file that explains every option.')
    .option('--network <name>', "the network's name: lower-case letters, digits and hyphens")
    .option('--listen <host:port>', "address of the coordinator's HTTP server")
    .option('--key <file>', 'recover a lost coordinator from its key file alone')
    .addOption(
      new Option(
        '--standby <file>',
        'create a standby from the file that `standby add` wrote; - is standard input',
      ).conflicts(['key', 'network']),
    )
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator init --network galaxy-eu --data /srv/coordinator\n')
    .action((flags: CommonCliFlags & { network?: string; listen?: string; key?: string; standby?: string }) =>
      runCommandAndExit(async () => {
        const overrides = { networkName: flags.network, listen: flags.listen };
        const { folder } = readCoordinatorOptions({ ...flags, overrides });
        const standby = flags.standby === undefined ? undefined : await readStandbyEnrolmentFile(flags.standby);
        const created = await init(folder, flags, overrides, flags.key, standby);
        printResult(flags, { folder, peerId: created.peerId, config: created.configFile }, () => [
          `Created a ${standby ? 'standby' : 'coordinator'} in ${folder}. Its options are in ${created.configFile}.`,
          ...(created.isKeyKnown && !standby
            ? [
                `It keeps the identity ${created.peerId} and will recover its state from the nodes. Configure the same network name`,
                'and addresses as before, so that the nodes can find it.',
              ]
            : []),
          `Next: ${formatStartCommand('galaxy-coordinator', folder)}`,
        ]);
        return 0;
      }, flags),
    );

  addCommonFlags(program.command('start'))
    .description('Run the coordinator until it is stopped.')
    .option('--init', 'create the coordinator first if it does not exist')
    .option('--network <name>', "the network's name, with --init")
    .option('--listen <host:port>', "address of the coordinator's HTTP server")
    .addOption(new Option('--log-level <level>', 'the log level').choices(['silent', 'error', 'warn', 'info', 'debug']))
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator start --data /srv/coordinator --listen 0.0.0.0:443\n')
    .action((flags: CommonCliFlags & { init?: boolean; network?: string; listen?: string; logLevel?: string }) =>
      runUntilStopped(async () => {
        const overrides = { networkName: flags.network, listen: flags.listen, logLevel: flags.logLevel };
        const { options, folder, sources } = readValidOptions(COORDINATOR_CONFIG_SPEC, { ...flags, overrides });
        if (flags.init && !DataFolder.exists(folder)) await init(folder, flags, overrides);
        return start(options, DataFolder.open(folder, 'coordinator'), { ...flags, sources });
      }, flags),
    );
}

type StartFlags = CommonCliFlags & { sources: ConfigSources };

async function start(
  options: CoordinatorOptions,
  folder: DataFolder,
  flags: StartFlags,
): Promise<RunningServerControls> {
  const log = createLogger({ level: options.logLevel, name: 'galaxy-coordinator' });
  const key = await loadNodeKey(folder.file(KEY_FILES.coordinator));
  if (key.peerId !== folder.info.peerId) {
    throw dataFolderErrors('other-owner', { folder: folder.path, found: folder.info.peerId, peer: key.peerId });
  }
  folder.lock(new Date().toISOString());
  try {
    await finishPendingMigrationRollback(folder);
    assertStoreIntact(folder.file('store'), { mustExist: folder.info.boot > 0, tables: false });
    const { createCoordinator } = await import('../../coordinator/coordinator.js');
    const { createGeoIpDatabaseSource } = await import('./geo-asset.js');
    const coordinator = await createCoordinator(options, {
      folder,
      key,
      log,
      sources: flags.sources,
      eventLoop: openEventLoopCpuTimeProbe,
      stores: sharedStoreFactory,
      followsUsage: true,
      geoSource: createGeoIpDatabaseSource(folder.path),
    });
    folder.countStart();
    let finish: () => void = () => {};
    const done = new Promise<void>((resolve) => {
      finish = resolve;
    });
    const control = new ControlSocketServer(
      { folder, log },
      createCoordinatorControlCommands(coordinator, () => {
        setTimeout(finish, 50);
      }),
    );
    await coordinator.start();
    await control.start();
    const { http, networkUrl, lobby, network } = coordinator.addresses();
    const role = coordinator.status().standby?.role ?? 'active';
    const ready = {
      ready: true,
      pid: process.pid,
      url: http,
      networkUrl,
      peerId: key.peerId,
      addresses: network,
      metricsUrl: coordinator.addresses().metricsUrl,
      lobby,
      role,
    };
    if (flags.json) process.stdout.write(`${JSON.stringify(ready)}\n`);
    else if (role === 'standby') process.stdout.write(`This is the standby of the network "${options.networkName}".\n`);
    else {
      process.stdout.write(
        formatCommands(
          `The network "${options.networkName}" is at ${networkUrl}; its nodes are listed at ${networkUrl}/peers\nInvite a node: galaxy-coordinator invite --name "…" ${formatDataFlag(folder.path)}\n`,
        ),
      );
    }
    const stop = async () => {
      await control.stop();
      await coordinator.stop();
      folder.unlock();
    };
    return { stop, done, reload: () => coordinator.live.reload() };
  } catch (error) {
    folder.unlock();
    throw error;
  }
}

function init(
  folder: string,
  flags: CommonCliFlags,
  overrides: Record<string, unknown>,
  key?: string,
  standby?: StandbyCoordinatorEnrolment,
) {
  const isGiven = (name: string) => flags.set?.some((pair) => pair.startsWith(`${name}=`));
  const inherited = Object.fromEntries(Object.entries(standby?.options ?? {}).filter(([name]) => !isGiven(name)));
  const config = {
    name: COORDINATOR_CONFIG_SPEC.configName,
    text: renderConfigFile(COORDINATOR_CONFIG_SPEC, flags, { ...overrides, ...inherited }),
  };
  return initFolder('coordinator', folder, config, new Date(), key, standby);
}
