/** The subset of protobuf that a blob `get` needs: varints and length-delimited fields. */
import assert from 'node:assert/strict';
import { reader } from 'protons-runtime';
import { encodeLeb128, prefixWithLength } from './frames.js';

const VARINT = 0;
const WITH_LENGTH = 2;

/** Encodes fields by their numbers; a zero is left out, as proto3 does. */
export function encodeProtobufFields(fields: Record<number, number | Buffer>): Buffer {
  const parts = Object.entries(fields).flatMap(([field, value]) => {
    const tag = Number(field) * 8;
    if (typeof value !== 'number') return [encodeLeb128(tag + WITH_LENGTH), prefixWithLength(value)];
    return value === 0 ? [] : [encodeLeb128(tag + VARINT), encodeLeb128(value)];
  });
  return Buffer.concat(parts);
}

/** A decoded protobuf message, with access to its fields by number. */
export class ProtobufFields {
  readonly #values = new Map<number, number | Buffer>();

  constructor(message: Buffer) {
    const input = reader(message);
    while (input.pos < input.len) {
      const tag = input.uint32();
      if (tag % 8 === VARINT) this.#values.set(tag >>> 3, Number(input.uint64()));
      else if (tag % 8 === WITH_LENGTH) this.#values.set(tag >>> 3, Buffer.from(input.bytes()));
      else input.skipType(tag % 8);
    }
  }

  number(field: number): number {
    const value = this.#values.get(field) ?? 0;
    assert(typeof value === 'number', `Field ${field} is not a number.`);
    return value;
  }

  bytes(field: number): Buffer | undefined {
    const value = this.#values.get(field);
    assert(typeof value !== 'number', `Field ${field} is a number.`);
    return value;
  }
}
