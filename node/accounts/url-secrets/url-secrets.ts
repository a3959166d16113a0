/**
 * This folder keeps the passwords, queries and headers of URLs out of databases. This file seals them as entries are
 * appended and opens them as records are read, so the rest of the node sees only the original texts.
 *
 * A member seals with the network's key. A standalone node derives a key for each account, and stores it in the
 * account's log under the network's key when it joins. See docs/design/decisions/103-sealed-urls.md.
 */

import { createHmac } from 'node:crypto';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import type { StampedAccountRecord } from '../../../protocol/account/patch.js';
import type { AccountView } from '../../../protocol/account/records.js';
import {
  formatSecretPlaceholder,
  getPlaceholderSecretId,
  isClearSecret,
  mapSelectedTexts,
  SEALED_RECORD_FIELDS,
  type SecretTextMapper,
  type StoredRowSealer,
} from '../../../protocol/account/url-secrets.js';
import { ACCOUNT_LOG_DB_NAMESPACES, getAccountRecordDbKey } from '../../../protocol/log/namespaces.js';
import type { AccountSecretSealer, StoredRecordView } from '../../../protocol/log/secret-sealer.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { SecretCipher } from '../auth/api-keys.js';
import type { ApiKeyEncryptionKeys } from '../auth/key-ring.js';
import { removeVersionGuard, sealDraftFields } from './sealed-drafts.js';
import { openWorkflowDefaults, sealWorkflowDefaults } from './workflow-defaults.js';

export interface UrlSecretsDeps {
  /** The node's own key, which stays the same when it joins a network. */
  own: SecretCipher;
  keyRing: Pick<ApiKeyEncryptionKeys, 'seal' | 'open' | 'hasNetworkKey'>;
  random: Random;
}

type SecretView = Pick<StoredRecordView, 'account' | 'get'>;

/** Characters per entry. A part fits even if JSON escapes every character. */
const PART_CHARS = 7000;
/** The record of an account's standalone key. Its parts hold the key under the node's and under the network's key. */
const KEY_RECORD = '0000000000000000';
const KEY_PART = { own: 0, network: 1 } as const;
const ROW_CONTEXT = 'url-secret row';

/** Binds a ciphertext to its place, so that it cannot be opened in another user's account. */
const cipherContext = (account: string, id: string, part: number) => `url-secret ${account} ${id} ${part}`;

export class UrlSecrets implements AccountSecretSealer, StoredRowSealer {
  private readonly idKey: Uint8Array;

  constructor(private readonly deps: UrlSecretsDeps) {
    this.idKey = deps.own.keyFor('url-secret ids');
  }

  sealDrafts(view: StoredRecordView, drafts: readonly DraftLogEntry[]): readonly DraftLogEntry[] {
    if (drafts.every(({ type }) => type === 'secret.sealed')) return drafts;
    const texts = new Set<string>();
    const seal: SecretTextMapper = (text, isRequest) => {
      if (!isClearSecret(text, isRequest)) return text;
      texts.add(text);
      return this.placeholderOf(view.account, text);
    };
    const sealed = sealWorkflowDefaults(drafts, seal).map((draft) => sealDraftFields(view, draft, seal));
    // A secret is written again with each use, so that no segment depends on another one that may be lost.
    return [...this.buildSharedKeyDrafts(view), ...this.buildSecretDrafts(view, texts), ...sealed];
  }

  openRecord(view: StoredRecordView, kind: string, stored: JsonObject): { record: JsonObject; isWhole: boolean } {
    let isWhole = true;
    const open = (text: string) => {
      const id = getPlaceholderSecretId(text);
      const opened = id === undefined ? text : this.openText(view, id);
      if (opened === undefined) isWhole = false;
      return opened ?? text;
    };
    // An unmarked version is opened later, and may then lack a secret.
    if (kind === 'workflowVersion')
      return { record: openWorkflowDefaults(stored, open), isWhole: isWhole && Boolean(stored.hasSecrets) };
    const record = mapSelectedTexts(stored, SEALED_RECORD_FIELDS[kind] ?? {}, open);
    // Work that still has a placeholder waits here too.
    return { record: isWhole ? removeVersionGuard(kind, record) : record, isWhole };
  }

  /** Returns what the account's log stores for a text. The id is keyed, so that a guess cannot be checked against it. */
  placeholderOf(account: string, text: string): string {
    return formatSecretPlaceholder(this.idOf(account, text), text);
  }

  /** Returns the entries that the placeholders of these texts refer to. */
  buildSecretDrafts(view: SecretView, texts: ReadonlySet<string>): DraftLogEntry[] {
    return this.sealTexts(view, new Map(Array.from(texts, (text) => [this.idOf(view.account, text), text])));
  }

  /** Returns the entries that hold a whole text, and the id with which `openText` finds it. */
  sealText(view: SecretView, text: string): { id: string; drafts: DraftLogEntry[] } {
    return { id: this.idOf(view.account, text), drafts: this.buildSecretDrafts(view, new Set([text])) };
  }

  /** Returns the entries with which the placeholders of one account also work in another, for a copy of its entries. */
  buildTransferDrafts(from: SecretView & Pick<AccountView, 'list'>, to: SecretView): DraftLogEntry[] {
    const texts = new Map<string, string>();
    for (const { id } of from.list('secret')) {
      const text = this.openText(from, id);
      if (text !== undefined) texts.set(id, text);
    }
    return this.sealTexts(to, texts);
  }

  private sealTexts(view: SecretView, texts: ReadonlyMap<string, string>): DraftLogEntry[] {
    if (texts.size === 0) return [];
    const { account } = view;
    const { own, keyRing } = this.deps;
    const key = keyRing.hasNetworkKey ? undefined : this.standaloneKeyOf(account);
    const cipher = key === undefined ? keyRing : this.toCipher(key);
    const drafts = [...texts].flatMap(([id, text]) => {
      const count = Math.ceil(text.length / PART_CHARS);
      return Array.from({ length: count }, (_, part) => {
        // JSON preserves half of a surrogate pair at the end of a part.
        const json = JSON.stringify(text.slice(part * PART_CHARS, (part + 1) * PART_CHARS));
        const sealed = cipher.seal(json, cipherContext(account, id, part));
        return createDraftEntry('secret.sealed', { id, part, count, sealed });
      });
    });
    if (key === undefined || view.get('secret', KEY_RECORD)) return drafts;
    return [buildKeyDraft(account, key, KEY_PART.own, own), ...drafts];
  }

  /** Returns the entry with which other members can open what this node sealed before it joined, if they need one. */
  buildSharedKeyDrafts(view: SecretView): DraftLogEntry[] {
    const { own, keyRing } = this.deps;
    const parts = keyRing.hasNetworkKey ? view.get('secret', KEY_RECORD)?.parts : undefined;
    if (parts === undefined || parts[KEY_PART.network] !== undefined) return [];
    const key = own.open(parts[KEY_PART.own] ?? '', cipherContext(view.account, KEY_RECORD, KEY_PART.own));
    return key === undefined ? [] : [buildKeyDraft(view.account, key, KEY_PART.network, keyRing)];
  }

  sealRow(row: object): string {
    const texts: Record<string, string> = {};
    const sealed = mapSelectedTexts(row, true, (text, isRequest) => {
      if (!isClearSecret(text, isRequest)) return text;
      const placeholder = this.placeholderOf(ROW_CONTEXT, text);
      texts[placeholder] = text;
      return placeholder;
    });
    if (sealed === row) return JSON.stringify(row);
    // A list has no place for the texts, so it is wrapped.
    const fields = Array.isArray(sealed) ? { sealedList: sealed } : sealed;
    return JSON.stringify({ ...fields, sealedTexts: this.deps.keyRing.seal(JSON.stringify(texts), ROW_CONTEXT) });
  }

  openRow<T>(row: T): T {
    if (typeof row !== 'object' || row === null || !('sealedTexts' in row)) return row;
    const { sealedTexts, sealedList, ...rest } = row as { sealedTexts: string; sealedList?: unknown };
    const json = this.deps.keyRing.open(sealedTexts, ROW_CONTEXT);
    if (json === undefined) return row;
    const texts = new Map<string, string>(Object.entries(JSON.parse(json)));
    return mapSelectedTexts((sealedList ?? rest) as T, true, (text) => texts.get(text) ?? text);
  }

  /** Returns undefined if a part is missing, or was sealed with another key. */
  openText(view: SecretView, id: string): string | undefined {
    const record = id === KEY_RECORD ? undefined : view.get('secret', id);
    if (record === undefined) return undefined;
    let text = '';
    for (let part = 0; part < record.count; part++) {
      const sealed = record.parts[part] ?? '';
      const context = cipherContext(view.account, id, part);
      const json = this.deps.keyRing.open(sealed, context) ?? this.standaloneCipherOf(view).open(sealed, context);
      if (json === undefined) return undefined;
      text += JSON.parse(json);
    }
    return text;
  }

  private standaloneCipherOf(view: SecretView): SecretCipher {
    const shared = view.get('secret', KEY_RECORD)?.parts[KEY_PART.network];
    const key = shared && this.deps.keyRing.open(shared, cipherContext(view.account, KEY_RECORD, KEY_PART.network));
    return this.toCipher(key || this.standaloneKeyOf(view.account));
  }

  private standaloneKeyOf(account: string): string {
    return Buffer.from(this.deps.own.keyFor(`url-secret key ${account}`)).toString('hex');
  }

  private toCipher(key: string): SecretCipher {
    return new SecretCipher(Buffer.from(key, 'hex'), this.deps);
  }

  private idOf(account: string, text: string): string {
    return createHmac('sha256', this.idKey).update(`${account} ${text}`, 'utf16le').digest('hex').slice(0, 16);
  }
}

/** Whether only the account's first node can open some of its secrets. Does not load the account. */
export async function hasUnsharedKey(store: Pick<KeyValueStore, 'get'>, account: string): Promise<boolean> {
  const row = await store.get(ACCOUNT_LOG_DB_NAMESPACES.record, getAccountRecordDbKey(account, 'secret', KEY_RECORD));
  const record = parseStoredJson<StampedAccountRecord>(row);
  return record !== undefined && record.keys.parts?.[KEY_PART.network] === undefined;
}

function buildKeyDraft(account: string, key: string, part: number, cipher: Pick<SecretCipher, 'seal'>): DraftLogEntry {
  const sealed = cipher.seal(key, cipherContext(account, KEY_RECORD, part));
  return createDraftEntry('secret.sealed', { id: KEY_RECORD, part, count: 2, sealed });
}
