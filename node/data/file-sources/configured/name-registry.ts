/**
 * Remembers which account each e-mail address and public name in a file source's path belongs to. Users can change
 * both, so an account keeps the first names that this node saw, and no other account can take them over.
 */
import { hash } from 'node:crypto';
import type { KeyValueStore, KeyValueWriteOp } from '../../../../protocol/runtime/store/store.js';
import { Semaphore } from '../../../../protocol/runtime/waiting/semaphore.js';
import { NODE_DATABASE_NAMESPACES } from '../../../namespaces.js';

export interface SourceUserNames {
  id: string;
  email: string;
  username: string;
}

/** The names that an account has at present. An address that may be someone else's is left out. */
export type CurrentUserNames = Partial<Pick<SourceUserNames, NameField>>;

export interface RegisteredUser extends CurrentUserNames {
  /** The upload folders that this node has created for the account. */
  createdFolders?: string[];
}

type NameField = (typeof NAME_FIELDS)[number];

const NAME_FIELDS = ['email', 'username'] as const;
const ns = NODE_DATABASE_NAMESPACES.sourceNames;
/** One harmless name in a path or a URL, also for servers that decode percent signs or ignore a final dot. */
const SAFE_NAME = /^\w(?:[\w.@+'-]{0,253}[\w+'-])?$/;

export function isSafeUserName(name: string): boolean {
  return SAFE_NAME.test(name);
}

/** Keys are hashes, because a key outlasts an erasure. Many disks ignore case. */
const toKey = (kind: 'name' | 'base', text: string) => `${kind}/${hash('sha256', text.toLowerCase())}`;
const put = (key: string, value: unknown): KeyValueWriteOp => ({ ns, key, value: Buffer.from(JSON.stringify(value)) });

export class SourceNameRegistry {
  private readonly mutex = new Semaphore(1);

  constructor(private readonly store: Pick<KeyValueStore, 'getSync' | 'commit'>) {}

  get(account: string): RegisteredUser {
    return this.read<RegisteredUser>(`account/${account}`) ?? {};
  }

  isComplete(account: string): boolean {
    const user = this.get(account);
    return NAME_FIELDS.every((field) => user[field] !== undefined);
  }

  /** Gives accounts their current names, where they have none yet and the name is free. */
  register(users: readonly (readonly [account: string, names: CurrentUserNames])[]): Promise<void> {
    return this.change(() => {
      const claimed = new Set<string>();
      return users.flatMap(([account, names]) => {
        const user = this.get(account);
        const claims = NAME_FIELDS.flatMap((field) => {
          const name = names[field];
          if (name === undefined || user[field] !== undefined || !isSafeUserName(name)) return [];
          const key = toKey('name', name);
          if (claimed.has(key) || (this.read(key) ?? account) !== account) return [];
          claimed.add(key);
          user[field] = name;
          return put(key, account);
        });
        return claims.length === 0 ? [] : [...claims, put(`account/${account}`, user)];
      });
    });
  }

  /** Gives an account its current names, even if it or another account had others. Its former names stay taken. */
  reassign(account: string, names: CurrentUserNames): Promise<void> {
    return this.change(() => {
      const users = new Map([[account, this.get(account)]]);
      const claims = NAME_FIELDS.flatMap((field) => {
        const name = names[field];
        if (name === undefined || !isSafeUserName(name)) return [];
        const holder = this.read<string>(toKey('name', name)) ?? account;
        const former = users.get(holder) ?? this.get(holder);
        if (holder !== account && former[field]?.toLowerCase() === name.toLowerCase()) {
          // Erasing the former holder must not delete what is now another user's folder.
          users.set(holder, { ...former, [field]: undefined, createdFolders: [] });
        } else if (holder !== account && former.createdFolders) users.set(holder, { ...former, createdFolders: [] });
        users.set(account, { ...users.get(account), [field]: name });
        return put(toKey('name', name), account);
      });
      return [...claims, ...[...users].map(([id, user]) => put(`account/${id}`, user))];
    });
  }

  addCreatedFolder(account: string, folder: string): Promise<void> {
    return this.change(() => {
      const user = this.get(account);
      return [put(`account/${account}`, { ...user, createdFolders: [...new Set(user.createdFolders).add(folder)] })];
    });
  }

  /** Whether the folder that contains users' folders has existed, so that its absence means a missing disk. */
  hasSeenBase(folder: string): boolean {
    return this.read(toKey('base', folder)) !== undefined;
  }

  addSeenBase(folder: string): Promise<void> {
    return this.change(() => (this.hasSeenBase(folder) ? [] : [put(toKey('base', folder), true)]));
  }

  /** Forgets an account. Its names stay taken unless `isReleased`, because files may be left under them. */
  erase(account: string, isReleased: boolean): Promise<void> {
    return this.change(() => {
      const user = this.get(account);
      const names = NAME_FIELDS.flatMap((field) => user[field] ?? []);
      const keys = [`account/${account}`, ...(isReleased ? names.map((name) => toKey('name', name)) : [])];
      return Object.keys(user).length === 0 ? [] : keys.map((key) => ({ ns, key, delete: true }));
    });
  }

  private change(plan: () => KeyValueWriteOp[]): Promise<void> {
    return this.mutex.run(async () => {
      const ops = plan();
      if (ops.length > 0) await this.store.commit(ops);
    });
  }

  private read<T>(key: string): T | undefined {
    const value = this.store.getSync(ns, key);
    return value && (JSON.parse(Buffer.from(value).toString()) as T);
  }
}
