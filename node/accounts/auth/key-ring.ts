/**
 * The keys that encrypt stored API keys. After joining, the network's key is used, so that every node can decrypt them.
 * The node's own key is retained to decrypt older values.
 */
import type { Random } from '../../../protocol/runtime/random.js';
import { SecretCipher } from './api-keys.js';

export class ApiKeyEncryptionKeys {
  private network: SecretCipher | undefined;

  constructor(
    private readonly own: SecretCipher,
    private readonly deps: { random: Random },
  ) {}

  /** Switches to the network's encryption key, given as 32 hex-encoded bytes. */
  use(networkKey: string): void {
    this.network = new SecretCipher(Buffer.from(networkKey, 'hex'), this.deps);
  }

  get hasNetworkKey(): boolean {
    return this.network !== undefined;
  }

  keyFor(purpose: string): Uint8Array {
    return (this.network ?? this.own).keyFor(purpose);
  }

  seal(text: string, context: string): string {
    return (this.network ?? this.own).seal(text, context);
  }

  open(sealed: string, context: string): string | undefined {
    return this.network?.open(sealed, context) ?? this.own.open(sealed, context);
  }
}
