/** The few methods that numbers have. */
import { type Method, type PyMethodTable, unpackArguments } from './functions.js';
import { Float, type PyValue } from './values.js';

const table = new Map<string, Method<number | bigint | Float>>([
  [
    'is_integer',
    (self, args) => {
      unpackArguments('is_integer', args, [], 0);
      return !(self instanceof Float) || Number.isInteger(self.value);
    },
  ],
  [
    'bit_length',
    (self, args) => {
      unpackArguments('bit_length', args, [], 0);
      if (self instanceof Float || self === 0) return 0;
      const size = BigInt(self < 0 ? -self : self);
      return size.toString(2).length;
    },
  ],
  ['conjugate', (self): PyValue => self],
]);

export const NUMBER_METHODS = table as unknown as PyMethodTable<never>;
