/**
 * The user directory maps names to accounts and accounts to home nodes. A standalone node has its own
 * (local-directory.ts); a member queries the coordinator (peers/remote-directory.ts). The composition root injects the
 * implementation.
 */
import type { PagePassClaims } from '../../protocol/trust/page-pass.js';

export interface UserDirectoryAccount {
  account: string;
  email: string;
  username: string;
  passwordHash: string;
  /** PeerId of the account's home node. */
  home: string;
  epoch: number;
  /** PeerId of the node that registered the account, if the network's directory reports it. */
  origin?: string | undefined;
}

/** Password verification for a directory that stores hashes. Concurrency is limited, and unknown names take as long. */
export interface PasswordVerifier {
  verify(passwordHash: string, password: string): Promise<boolean>;
  verifyNobody(password: string): Promise<false>;
}

export interface VerifiedSignIn {
  account: UserDirectoryAccount;
  /** Token that signs the browser in at the network's address. Absent on a standalone node. */
  handOff?: string;
}

export interface UserDirectory {
  /**
   * Atomically reserves the e-mail address and name for a new account, with this node as its home.
   * @throws `directory/email-taken`, `directory/username-taken`, `directory/away`
   */
  claim(claim: {
    account: string;
    email: string;
    username: string;
    passwordHash: string;
  }): Promise<UserDirectoryAccount>;
  /**
   * Finds an account by e-mail address or username, ignoring case.
   * @throws `directory/away` if the directory is unreachable
   */
  find(login: string): Promise<UserDirectoryAccount | undefined>;
  byId(account: string): Promise<UserDirectoryAccount | undefined>;
  /** Finds an account by the SHA-256 of an API key. Returns undefined if the key was never issued. */
  byKeyHash(hash: string): Promise<UserDirectoryAccount | 'revoked' | undefined>;
  /** Registers an API key's hash, or permanently revokes it. Resolves once the change is durable. */
  putKey(key: { account: string; hash: string; revoked: boolean; isReminder?: boolean }): Promise<void>;
  update(account: string, change: { email?: string; username?: string; passwordHash?: string }): Promise<void>;
  /**
   * Verifies a login and password and returns the account. The directory does the check, because the network's
   * directory reveals a password hash only to the account's home node.
   * @throws `directory/wrong-password` (also for an unknown name), `directory/busy`, `directory/away`
   */
  signIn(login: string, password: string, check: PasswordVerifier): Promise<VerifiedSignIn>;
  /**
   * Revokes the sessions at the network's address. Absent on a standalone node, which has no such sessions.
   * @throws `directory/away`
   */
  endSessions?(account: string): Promise<void>;
  /**
   * Returns a token that signs a user of this node in at the network's address. Undefined on a standalone node.
   * @throws `directory/away`
   */
  handOff(account: string): Promise<string | undefined>;
  /**
   * Has the coordinator sign a page pass. Absent, or without a result, on a standalone node.
   * @throws `directory/away`, or the error of a coordinator that lacks the call
   */
  signPagePass?(claims: PagePassClaims, lifetimeMs: number): Promise<string | undefined>;
  /**
   * Repeats an idempotent request that fails with `directory/away` while the coordinator's standby may be taking over.
   */
  retryDuringTakeover?<T>(request: () => Promise<T>): Promise<T>;
}

/** Runs a directory request, retrying while the standby takes over. Use only for requests that have no fallback. */
export function retryOnCoordinatorFailover<T>(
  directory: Pick<UserDirectory, 'retryDuringTakeover'> | undefined,
  request: () => Promise<T>,
): Promise<T> {
  return directory?.retryDuringTakeover?.(request) ?? request();
}
