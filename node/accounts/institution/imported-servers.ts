/**
 * The Galaxy servers that this node's network has imported. Each is recorded in its institution's log, which outlasts
 * the importing node. Requests drive the search for other institutions' servers, and only once the coordinator has
 * announced that there is one, so a network without imports neither sends nor waits for anything.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { isRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import type { InstitutionRoleGroupQuotaLogs } from './institutions.js';

export interface ImportedServer {
  id: string;
  hosts: readonly string[];
  prefixes?: readonly string[] | undefined;
  /** The id of the institution's log that records the server. */
  log: string;
}

export interface ImportedServerRegistryDeps {
  institutions: Pick<InstitutionRoleGroupQuotaLogs, 'loaded' | 'onChange' | 'idOf' | 'refresh'>;
  /** Returns the logs that record a server, at this node and at those peers that respond. */
  findLogs: () => Promise<string[]>;
  store: Pick<KeyValueStore, 'get' | 'commit'>;
  clock: Clock;
}

const SEARCH_INTERVAL_MS = 10_000;
const ANNOUNCED_KEY = 'imports-announced';

export class ImportedServerRegistry {
  private readonly servers = new Map<string, ImportedServer>();
  private announcement: 'none' | 'heard' | 'saved' = 'none';
  private search: { at: number; ended: Promise<void> } | undefined;

  /** Construct it before `institutions` starts. */
  constructor(private readonly deps: ImportedServerRegistryDeps) {
    deps.institutions.onChange((log) => this.read(log));
  }

  /** Whether this node knows of an imported server. */
  get hasAny(): boolean {
    return this.servers.size > 0;
  }

  /** Whether the network has an imported server, even if this node has yet to discover it. */
  get isInUse(): boolean {
    return this.hasAny || this.announcement !== 'none';
  }

  async load(): Promise<void> {
    if (await this.deps.store.get(NODE_DATABASE_NAMESPACES.institution, ANNOUNCED_KEY)) this.announcement = 'saved';
  }

  /** Saves that the network has an import, so that old ids and keys work after a restart without the coordinator. */
  async noteAnnouncement(): Promise<void> {
    if (this.announcement === 'saved') return;
    this.announcement = 'heard';
    await this.deps.store.commit([{ ns: NODE_DATABASE_NAMESPACES.institution, key: ANNOUNCED_KEY, value: 'true' }]);
    this.announcement = 'saved';
  }

  has(server: string): boolean {
    return this.servers.has(server);
  }

  list(): ImportedServer[] {
    return [...this.servers.values()];
  }

  /**
   * Whether a user has a server's role for an owner's data: both belong to the institution that imported the server,
   * whose log must be loaded. A member can record any id as a server, so the record counts only for its own data.
   */
  isUserOf(server: string, account: string, owner: string): boolean {
    if (!this.servers.has(server)) return false;
    const { institutions } = this.deps;
    const log = institutions.idOf(account);
    if (log === undefined || log !== institutions.idOf(owner)) return false;
    return institutions.loaded(log)?.get('importedServer', server) !== undefined;
  }

  /** Loads the logs that record a server, unless that was done in the last few seconds. */
  discover(): Promise<void> {
    const { clock, findLogs, institutions } = this.deps;
    const now = clock.monotonic();
    if (this.search === undefined || now - this.search.at >= SEARCH_INTERVAL_MS) {
      const ended = findLogs().then(async (found) => {
        const logs = [...new Set(found)].filter(isRoleGroupQuotaLogId);
        await Promise.all(logs.map((log) => institutions.refresh(log)));
        for (const log of logs) this.read(log);
      });
      this.search = { at: now, ended };
    }
    return this.search.ended;
  }

  private read(log: string): void {
    for (const { id, hosts, prefixes } of this.deps.institutions.loaded(log)?.list('importedServer') ?? []) {
      this.servers.set(id, { id, hosts, prefixes, log });
    }
  }
}
