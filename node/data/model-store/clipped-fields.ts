/** Fits the fields of an imported item into its record, and words what did not fit. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX } from '../../../protocol/wire/limits.js';
import { IMPORT_NOTE_START } from '../datasets/item-info.js';
import { clipText, clipTextToBytes, getJsonByteLength } from '../datasets/outcome-size.js';

const NOTE_BYTES_MAX = 1024;

export class ClippedFields {
  private readonly names = new Set<string>();

  get hasAny(): boolean {
    return this.names.size > 0;
  }

  add(name: string): void {
    this.names.add(name);
  }

  text(name: string, text: string, charsMax: number): string {
    if (text.length > charsMax) this.add(name);
    return clipText(text, charsMax);
  }

  /** Cuts the text of a field to the space that `payload`, with its roles, leaves in its log entry. */
  fitBeside(name: string, text: string, payload: JsonObject): string {
    const isFitting = getJsonByteLength({ ...payload, [name]: text }) <= ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX;
    if (isFitting && !this.hasAny) return text;
    const room = ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX - getJsonByteLength(payload) - NOTE_BYTES_MAX;
    return this.text(name, text, clipTextToBytes(text, Math.max(0, room)).length);
  }

  list<T>(name: string, items: readonly T[], max: number): T[] {
    if (items.length > max) this.add(name);
    return items.slice(0, max);
  }

  /** Returns the text of the field that carries the note, such as Info. Call it after all other fields are fitted. */
  withNote(name: string, text: string | null | undefined, charsMax: number): string {
    const own = this.text(name, text ?? '', charsMax);
    if (!this.hasAny) return own;
    if (this.note.length + own.length >= charsMax) this.add(name);
    return clipText(own ? `${this.note}\n${own}` : this.note, charsMax);
  }

  private get note(): string {
    return `${IMPORT_NOTE_START} ${[...this.names].join(', ')}.`;
  }
}

/** Drops the largest values until the rest fits, because tools need the small ones most. */
export function dropLargestValues(given: JsonObject, bytesMax: number): { kept: JsonObject; dropped: string[] } {
  const kept = { ...given };
  const dropped: string[] = [];
  let bytes = getJsonByteLength(kept);
  if (bytes <= bytesMax) return { kept, dropped };
  const sizes = Object.entries(given).map(([name, value]) => ({
    name,
    size: getJsonByteLength({ [name]: value }) - 1,
  }));
  for (const { name, size } of sizes.sort((a, b) => b.size - a.size)) {
    if (bytes <= bytesMax) break;
    delete kept[name];
    dropped.push(name);
    bytes -= size;
  }
  return { kept, dropped };
}
