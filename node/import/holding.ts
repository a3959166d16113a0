/** Keeps imported accounts local-only until they are released. */
import type { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { IMPORT_NAMESPACES } from './state.js';

export interface ImportHoldingDeps {
  store: Pick<KeyValueStore, 'iterate' | 'commit'>;
  placement: Pick<DataPlacementPolicy, 'rules' | 'ruleOf'>;
  signer: Signer;
  clock: Clock;
}

const NS = IMPORT_NAMESPACES.held;
const ACCOUNTS_PER_RELEASE = 500;

/** Makes a new account local-only. Safe to repeat. */
export async function holdImportedAccount(deps: ImportHoldingDeps, server: string, account: string): Promise<void> {
  const { store, placement, signer, clock } = deps;
  if (placement.rules.accounts.has(account)) return;
  // The serial of an account's first rule is its time.
  const serial = Math.floor(clock.now());
  await store.commit([{ ns: NS, key: `${server}/${account}`, value: String(serial) }]);
  await placement.rules.issue(signer, { account, isLocalOnly: true }, serial);
}

/** Lifts the import's own rules. An account for which an administrator has since signed another one is `kept`. */
export async function releaseImportedAccounts(
  { store, placement, signer, clock }: ImportHoldingDeps,
  server: string,
  signal: AbortSignal,
): Promise<{ released: number; kept: number }> {
  const counts = { released: 0, kept: 0 };
  const range = { gt: `${server}/`, lt: `${server}0`, limit: ACCOUNTS_PER_RELEASE };
  for (let isMore = true; isMore; ) {
    signal.throwIfAborted();
    const keys: string[] = [];
    const accounts: string[] = [];
    for await (const [key, serial] of store.iterate(NS, range)) {
      keys.push(key);
      const account = key.slice(range.gt.length);
      const rule = placement.ruleOf(account);
      if (!rule?.isLocalOnly) continue;
      if (rule.serial === Number(Buffer.from(serial).toString())) accounts.push(account);
      else counts.kept += 1;
    }
    await placement.rules.issueAll(
      signer,
      accounts.map((account) => ({ account, isLocalOnly: false })),
      clock.now(),
    );
    await store.commit(keys.map((key) => ({ ns: NS, key, delete: true })));
    counts.released += accounts.length;
    isMore = keys.length === ACCOUNTS_PER_RELEASE;
  }
  return counts;
}
