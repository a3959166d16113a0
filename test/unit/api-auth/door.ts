/** The HTTP door around real accounts, log and store in a temporary folder. What belongs to other issues is left out. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { InjectOptions, LightMyRequestResponse } from 'fastify';
import { Accounts } from '../../../node/accounts/accounts.js';
import { openSealer } from '../../../node/accounts/auth/api-keys.js';
import { LocalDirectory } from '../../../node/accounts/local-directory.js';
import { LocalLeases } from '../../../node/accounts/local-leases.js';
import type { ApiServerOptions } from '../../../node/api/http/route-file.js';
import { type ApiServer, createApiServer } from '../../../node/api/server.js';
import type { Datatype, Datatypes } from '../../../node/formats/datatypes/datatypes.js';
import type { InteractiveTools } from '../../../node/jobs/interactive/interactive-tools.js';
import { NODE_OPTIONS, type NodeOptions } from '../../../node/options.js';
import { createWeb } from '../../../node/web/web.js';
import { createSegmentTrust } from '../../../protocol/log/segment-trust.js';
import { openAccountLog } from '../../../protocol/log/store-account-log.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { Lifecycle } from '../../../protocol/runtime/lifecycle.js';
import { type Logger, silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { openStore } from '../../../protocol/runtime/store/store.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { IdSource } from '../../../protocol/wire/ids.js';
import { Browser } from '../../support/browser.js';
import { ManualClock } from '../../support/manual-clock.js';
import { uncalledParts } from '../../support/uncalled-parts.js';

export const MASTER_KEY = 'a-master-key-for-tests-only';

export interface Door {
  server: ApiServer;
  accounts: Accounts;
  directory: LocalDirectory;
  peerId: string;
  clock: ManualClock;
  folder: string;
  logged: string[];
  inject(options: InjectOptions): Promise<LightMyRequestResponse>;
  /** A browser without cookies. */
  browser(): Browser;
  close(): Promise<void>;
}

export interface DoorSettings {
  options?: Partial<NodeOptions>;
  server?: Partial<ApiServerOptions>;
  interactive?: InteractiveTools;
  /** Folder of a web client; left out: there is none, and none can be fetched. */
  clientFolder?: string;
}

export async function openDoor(settings: DoorSettings = {}): Promise<Door> {
  const folder = await mkdtemp(join(tmpdir(), 'galaxy-door-'));
  const clock = new ManualClock();
  const logged: string[] = [];
  const log = recordingLogger(logged);
  const lifecycle = new Lifecycle({ log });
  const store = await openStore(join(folder, 'store'));
  lifecycle.add('store', { stop: () => store.close() });
  const signer = await NodeKey.generate();
  const random = systemRandom;
  const leases = new LocalLeases({ signer, clock });
  const ids = lifecycle.add(
    'ids',
    // Ids keep a horizon by timers of their own: real time for them.
    new IdSource({ clock: systemClock, random, store, log: silentLogger }, { namespace: 'ids', nodeNumber: undefined }),
  );
  const trust = createSegmentTrust({ signer, coordinator: () => undefined });
  const accountLog = lifecycle.add(
    'log',
    await openAccountLog({ store, clock, random, log, leases, trust }, { folder: join(folder, 'store') }),
  );
  const options = nodeOptions(folder, settings);
  const directory = new LocalDirectory({ store, peerId: signer.peerId });
  const accounts = lifecycle.add(
    'accounts',
    new Accounts(
      {
        store,
        accountLog,
        leases,
        directory,
        ids,
        clock,
        random,
        signer,
        sealer: await openSealer(join(folder, 'sealing.key'), { random }),
      },
      { passwordHashing: options.passwordHashing, sessionHours: options.sessionHours },
    ),
  );
  const identity = { name: options.name, peerId: signer.peerId };
  const web = lifecycle.add(
    'web',
    createWeb(
      { clock, log, identity, options, fetchClient: () => Promise.reject(new Error('the network is away')) },
      { clientFolders: [join(folder, 'client')] },
    ),
  );
  await lifecycle.start();
  const server = await createApiServer(
    {
      ...uncalledParts,
      options,
      clock,
      random,
      log,
      identity,
      accounts,
      datatypes: fewDatatypes,
      web,
      interactive: settings.interactive,
    },
    { listen: '127.0.0.1:0', ...settings.server },
  );
  const inject = (request: InjectOptions) => server.app.inject(request);
  return {
    server,
    accounts,
    directory,
    peerId: signer.peerId,
    clock,
    folder,
    logged,
    inject,
    browser: () => new Browser(inject),
    async close() {
      await server.stop();
      await lifecycle.stop();
      await rm(folder, { recursive: true, force: true });
    },
  };
}

function nodeOptions(folder: string, settings: DoorSettings): NodeOptions {
  const defaults = Object.fromEntries(Object.entries(NODE_OPTIONS).map(([name, spec]) => [name, spec.default]));
  return {
    ...(defaults as NodeOptions),
    name: 'Uppsala University',
    dataFolder: folder,
    masterApiKey: MASTER_KEY,
    passwordHashing: { memoryKiB: 8, iterations: 1, parallelism: 1 },
    'client.folder': settings.clientFolder ?? null,
    ...settings.options,
  };
}

function recordingLogger(lines: string[]): Logger {
  const line = (data: object, message: string) => {
    lines.push(`${message} ${JSON.stringify(data)}`);
  };
  return { debug: line, info: line, warn: line, error: line, child: () => recordingLogger(lines) };
}

const datatype = (extension: string, className: string, parents: string[]): Datatype => ({
  extension,
  className,
  parents,
  description: extension,
  mimetype: 'text/plain',
  displayInUpload: extension !== 'data',
  edamFormat: 'format_1915',
});

const KNOWN = [
  datatype('data', 'galaxy.datatypes.data.Data', []),
  datatype('txt', 'galaxy.datatypes.data.Text', ['data']),
  datatype('bed', 'galaxy.datatypes.interval.Bed', ['txt', 'data']),
];

const fewDatatypes: Datatypes = {
  all: () => [...KNOWN],
  get: (extension) => KNOWN.find((known) => known.extension === extension),
  accepts: () => true,
  sniff: async () => 'txt',
  inspect: async () => ({ extension: 'txt', state: 'ok', peek: '', blurb: '', metadata: {} }),
};
