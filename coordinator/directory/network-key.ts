/**
 * The key under which all nodes of the network seal API keys, so that each can show them again. Nodes get it when they join; the
 * coordinator keeps it for the next one. With every witness it gives them a copy that its own key alone opens: a coordinator of which
 * nothing else is left has it back from any member.
 */
import { createCipheriv, createDecipheriv, createHash, createHmac } from 'node:crypto';
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import type { StoreOp } from '../../protocol/runtime/store/store.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { coordinatorErrors } from '../errors.js';
import { NAMESPACES } from '../namespaces.js';

const CIPHER = 'aes-256-gcm';
const IV_BYTES = 12;
const TAG_BYTES = 16;
const HEX = /^[0-9a-f]{64}$/;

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
    if (this.copy?.of !== known) this.copy = { of: known, sealed: seal(this.secret, Buffer.from(known, 'hex')) };
    return this.copy.sealed;
  }

  /** From a witness of this coordinator's; changes nothing when the key is known. */
  recall(sealed: string | undefined): void {
    this.known ??= sealed === undefined ? undefined : open(this.secret, sealed);
  }

  /** To be written with a new term. One that no member could give is drawn anew. */
  ops(): StoreOp[] {
    this.known ??= randomHex(this.deps.random, 32);
    return [{ ns: NAMESPACES.meta, key: 'networkKey', value: this.known }];
  }

  /** Ed25519 gives the same signature each time, and this one is shown to nobody. */
  private get secret(): Uint8Array {
    return createHash('sha256')
      .update(this.deps.signer.sign(Buffer.from('seals the key of the network')))
      .digest();
  }
}

/** The same text gives the same bytes: a witness must not change by itself. */
function seal(secret: Uint8Array, plain: Uint8Array): string {
  const iv = createHmac('sha256', secret).update(plain).digest().subarray(0, IV_BYTES);
  const cipher = createCipheriv(CIPHER, secret, iv);
  const sealed = Buffer.concat([cipher.update(plain), cipher.final()]);
  return Buffer.concat([iv, cipher.getAuthTag(), sealed]).toString('base64url');
}

function open(secret: Uint8Array, sealed: string): string | undefined {
  const bytes = Buffer.from(sealed, 'base64url');
  try {
    const decipher = createDecipheriv(CIPHER, secret, bytes.subarray(0, IV_BYTES));
    decipher.setAuthTag(bytes.subarray(IV_BYTES, IV_BYTES + TAG_BYTES));
    const plain = Buffer.concat([decipher.update(bytes.subarray(IV_BYTES + TAG_BYTES)), decipher.final()]).toString(
      'hex',
    );
    return HEX.test(plain) ? plain : undefined;
  } catch {
    return undefined;
  }
}
