/**
 * The Galaxy servers that this node's network has imported. Each is recorded in its institution's log, which outlasts
 * the importing node. Requests drive the search for other institutions' servers, so an idle node sends nothing.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import type { InstitutionRoleGroupQuotaLogs } from './institutions.js';

export interface ImportedServer {
  id: string;
  hosts: readonly string[];
  /** The id of the institution's log that records the server. */
  log: string;
}

export interface ImportedServerRegistryDeps {
  institutions: Pick<InstitutionRoleGroupQuotaLogs, 'loaded' | 'onChange' | 'idOf' | 'refresh'>;
  /** Returns the logs that record a server, at this node and at those peers that respond. */
  findLogs: () => Promise<string[]>;
  clock: Clock;
}

const SEARCH_INTERVAL_MS = 10_000;

export class ImportedServerRegistry {
  private readonly servers = new Map<string, ImportedServer>();
  private search: { at: number; ended: Promise<void> } | undefined;

  /** Construct it before `institutions` starts. */
  constructor(private readonly deps: ImportedServerRegistryDeps) {
    deps.institutions.onChange((log) => this.read(log));
  }

  /** Whether this node knows of an imported server. */
  get hasAny(): boolean {
    return this.servers.size > 0;
  }

  list(): ImportedServer[] {
    return [...this.servers.values()];
  }

  /** Whether a user belongs to the institution that imported a server. The institution's log must be loaded. */
  isUserOf(server: string, account: string): boolean {
    if (!this.servers.has(server)) return false;
    const { institutions } = this.deps;
    const log = institutions.idOf(account);
    return log !== undefined && institutions.loaded(log)?.get('importedServer', server) !== undefined;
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
    for (const { id, hosts } of this.deps.institutions.loaded(log)?.list('importedServer') ?? []) {
      this.servers.set(id, { id, hosts, log });
    }
  }
}
