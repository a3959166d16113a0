/** Converts between Galaxy's row numbers and the ids that it shows. */
import { Blowfish } from 'egoroof-blowfish';

const BLOCK_BYTES = 8;
const KEY_BYTES_MAX = 56;
/** A row number has at most 15 digits here, so its id has one or two blocks. */
const ENCODED_ID = /^(?:[0-9a-f]{16}){1,2}$/i;

export class GalaxyIdCipher {
  private readonly blowfish: Blowfish;

  /** `kind` selects one of Galaxy's separate id spaces, such as `drs`. */
  constructor(idSecret: string, kind?: string) {
    const key = kind ? Buffer.from(`${idSecret}__${kind}`).subarray(-KEY_BYTES_MAX) : Buffer.from(idSecret);
    // With NULL padding, the library adds nothing to whole blocks.
    this.blowfish = new Blowfish(key, Blowfish.MODE.ECB, Blowfish.PADDING.NULL);
  }

  encode(row: number): string {
    const digits = String(row);
    const length = (Math.floor(digits.length / BLOCK_BYTES) + 1) * BLOCK_BYTES;
    return Buffer.from(this.blowfish.encode(Buffer.from(digits.padStart(length, '!')))).toString('hex');
  }

  /** Returns undefined for text that is not an id under this secret. */
  decode(galaxyId: string): number | undefined {
    if (!ENCODED_ID.test(galaxyId)) return undefined;
    const text = this.blowfish.decode(Buffer.from(galaxyId, 'hex'), Blowfish.TYPE.STRING);
    const digits = /^!+(\d{1,15})$/.exec(text)?.[1];
    return digits === undefined ? undefined : Number(digits);
  }
}
