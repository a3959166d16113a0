/** Keeps imported accounts local-only until they are released. */
import type { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { importRunErrors } from './errors.js';
import { splitIntoPages } from './records/row-values.js';
import { IMPORT_NAMESPACES } from './state.js';

export interface ImportHoldingDeps {
  store: Pick<KeyValueStore, 'iterate' | 'commit'>;
  placement: Pick<DataPlacementPolicy, 'rules' | 'ruleOf'>;
  signer: Signer;
  clock: Clock;
}

const NS = IMPORT_NAMESPACES.held;
/** Each change of the rules makes every member review all accounts that have one, and start its transfers again. */
const RULES_PER_CHANGE = 2000;

/** Any member can sign a rule for an id that it foresees, so only this node's own rule shows an earlier run. */
function listUnheld(deps: Pick<ImportHoldingDeps, 'placement' | 'signer'>, accounts: readonly string[]): string[] {
  return accounts.filter((account) => !deps.placement.rules.accounts.get(account)?.has(deps.signer.peerId));
}

/** @throws `import/too-many-accounts` */
export function assertRoomToHold({ placement, signer, clock }: ImportHoldingDeps, accounts: readonly string[]): void {
  const needed = listUnheld({ placement, signer }, accounts).length;
  const room = placement.rules.countRoomForAccounts(signer, clock.now());
  if (needed > room) throw importRunErrors('too-many-accounts', { needed, room });
}

/** Makes accounts local-only, before they are created. Safe to repeat. */
export async function holdImportedAccounts(
  { store, placement, signer, clock }: ImportHoldingDeps,
  server: string,
  accounts: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const unheld = listUnheld({ placement, signer }, accounts);
  for (const page of splitIntoPages(unheld, RULES_PER_CHANGE)) {
    signal.throwIfAborted();
    // The serial of an account's first rule is its time.
    const serial = Math.floor(clock.now());
    await store.commit(page.map((account) => ({ ns: NS, key: `${server}/${account}`, value: String(serial) })));
    const rules = page.map((account) => ({ account, isLocalOnly: true }));
    await placement.rules.issueAll(signer, rules, serial);
  }
}

/** Lifts the import's own rules. An account for which an administrator has since signed another one is `kept`. */
export async function releaseImportedAccounts(
  { store, placement, signer, clock }: ImportHoldingDeps,
  server: string,
  signal: AbortSignal,
): Promise<{ released: number; kept: number }> {
  const counts = { released: 0, kept: 0 };
  const range = { gt: `${server}/`, lt: `${server}0`, limit: RULES_PER_CHANGE };
  for (let isMore = true; isMore;) {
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
    isMore = keys.length === RULES_PER_CHANGE;
  }
  return counts;
}
