/**
 * The key under which all nodes of the network seal API keys, so that each can show them again. Nodes get it when they join; the
 * coordinator keeps it for the next one. With every witness it gives them a copy that its own key alone opens: a coordinator of which
 * nothing else is left has it back from any member.
 */
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import type { StoreOp } from '../../protocol/runtime/store/store.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { coordinatorErrors } from '../errors.js';
import { NAMESPACES } from '../namespaces.js';
import { openSealed, sealFor } from './sealing.js';

const KEY_BYTES = 32;
const PURPOSE = 'seals the key of the network';

export class NetworkKey {
  private copy: { of: string; sealed: string } | undefined;

  /** `known` undefined: to be had from a member. */
  constructor(
    private readonly deps: { signer: Signer; random: Random },
    private known: string | undefined,
  ) {}

  /** 32 bytes. Error: `coordinator/unheard`. */
  get hex(): string {
    if (this.known === undefined) throw coordinatorErrors('unheard');
    return this.known;
  }

  get sealed(): string | undefined {
    const { known } = this;
    if (known === undefined) return undefined;
    if (this.copy?.of !== known)
      this.copy = { of: known, sealed: sealFor(this.deps.signer, PURPOSE, Buffer.from(known, 'hex')) };
    return this.copy.sealed;
  }

  /** From a witness of this coordinator's; changes nothing when the key is known. */
  recall(sealed: string | undefined): void {
    const key = sealed === undefined ? undefined : openSealed(this.deps.signer, PURPOSE, sealed);
    if (key?.length === KEY_BYTES) this.known ??= key.toString('hex');
  }

  /** To be written with a new term. One that no member could give is drawn anew. */
  ops(): StoreOp[] {
    this.known ??= randomHex(this.deps.random, KEY_BYTES);
    return [{ ns: NAMESPACES.meta, key: 'networkKey', value: this.known }];
  }
}
