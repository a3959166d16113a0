/**
 * The shared key with which all nodes encrypt API keys, so that any node can display them. Nodes receive it when they
 * join. Each progress token (the coordinator's signed progress record) carries a copy that only the coordinator's
 * private key can decrypt, so a coordinator that has lost its data can recover it from any member.
 */
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import type { KeyValueWriteOp } from '../../protocol/runtime/store/store.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { coordinatorErrors } from '../errors.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { decryptWithSignerDerivedKey, encryptWithSignerDerivedKey } from './sealing.js';

const KEY_BYTES = 32;
const PURPOSE = 'seals the key of the network';

export class SharedNetworkEncryptionKey {
  private copy: { of: string; sealed: string } | undefined;

  /** `known` is the network key in hex, or undefined if it must be recovered from a member. */
  constructor(
    private readonly deps: { signer: Signer; random: Random },
    private known: string | undefined,
  ) {}

  /**
   * The 32-byte network key in hex.
   * @throws `coordinator/unheard`
   */
  get hex(): string {
    if (this.known === undefined) throw coordinatorErrors('unheard');
    return this.known;
  }

  get sealed(): string | undefined {
    const { known } = this;
    if (known === undefined) return undefined;
    if (this.copy?.of !== known)
      this.copy = {
        of: known,
        sealed: encryptWithSignerDerivedKey(this.deps.signer, PURPOSE, Buffer.from(known, 'hex')),
      };
    return this.copy.sealed;
  }

  /** Recovers the network key from the encrypted copy that a member holds. Does nothing if the key is already known. */
  recall(sealed: string | undefined): void {
    const key = sealed === undefined ? undefined : decryptWithSignerDerivedKey(this.deps.signer, PURPOSE, sealed);
    if (key?.length === KEY_BYTES) this.known ??= key.toString('hex');
  }

  /**
   * Returns the store operations that save the network key when the coordinator starts a new term. Generates a new key
   * if none could be recovered.
   */
  ops(): KeyValueWriteOp[] {
    this.known ??= randomHex(this.deps.random, KEY_BYTES);
    return [{ ns: COORDINATOR_STORE_NAMESPACES.meta, key: 'networkKey', value: this.known }];
  }
}
