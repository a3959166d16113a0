/**
 * Reads the imported Galaxy servers from the logs in a store. It uses the stored rows directly, so that it neither loads
 * a log nor waits for the rebuild after an upgrade.
 */
import { IMPORTED_SERVERS_INDEX_KEY } from '../account/kinds/imported.js';
import type { StampedAccountRecord } from '../account/patch.js';
import type { LifecycleService } from '../runtime/lifecycle.js';
import { type KeyValueStore, parseStoredJson } from '../runtime/store/store.js';
import { isRoleGroupQuotaLogId } from '../trust/institution.js';
import type { AccountLog } from './account-log.js';
import { ACCOUNT_LOG_DB_NAMESPACES, getAccountRecordDbKey, keyRangeUnder } from './namespaces.js';

type Store = Pick<KeyValueStore, 'get' | 'iterate'>;

const SERVERS_MAX = 10_000;

/** Lists the imported servers, each with the id of the institution's log that records it. */
export async function listStoredImportedServers(
  store: Store,
): Promise<{ id: string; log: string; hosts: string[]; prefixes: string[] }[]> {
  const range = keyRangeUnder(`${IMPORTED_SERVERS_INDEX_KEY}/importedServer`);
  const servers = [];
  for await (const [key, value] of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.listed, { ...range, limit: SERVERS_MAX })) {
    const log = Buffer.from(value).toString('latin1');
    if (!isRoleGroupQuotaLogId(log)) continue;
    const id = key.slice(range.gte.length);
    const row = getAccountRecordDbKey(log, 'importedServer', id);
    const record = parseStoredJson<StampedAccountRecord>(await store.get(ACCOUNT_LOG_DB_NAMESPACES.record, row));
    const readList = (field: string) => (record?.last[field]?.[1] ?? []) as string[];
    servers.push({ id, log, hosts: readList('hosts'), prefixes: readList('prefixes') });
  }
  return servers;
}

/** Keeps track of whether the logs in a store record an imported server. */
export class ImportedServerWatcher implements LifecycleService {
  hasAny = false;
  private unsubscribe: (() => void) | undefined;

  constructor(
    private readonly store: Store,
    private readonly logs: () => Pick<AccountLog, 'onApplied'>,
  ) {}

  async start(): Promise<void> {
    this.unsubscribe = this.logs().onApplied(({ account, entries }) => {
      this.hasAny ||= isRoleGroupQuotaLogId(account) && entries.some(({ type }) => type === 'server.imported');
    });
    if ((await listStoredImportedServers(this.store)).length > 0) this.hasAny = true;
  }

  async stop(): Promise<void> {
    this.unsubscribe?.();
  }
}
