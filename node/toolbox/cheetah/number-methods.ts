/** The few methods that numbers have. */
import { type PyMethod, type PyMethodTable, unpackArguments } from './functions.js';
import { PyFloat, type PyValue } from './values.js';

const table = new Map<string, PyMethod<number | bigint | PyFloat>>([
  [
    'is_integer',
    (self, args) => {
      unpackArguments('is_integer', args, [], 0);
      return !(self instanceof PyFloat) || Number.isInteger(self.value);
    },
  ],
  [
    'bit_length',
    (self, args) => {
      unpackArguments('bit_length', args, [], 0);
      if (self instanceof PyFloat || self === 0) return 0;
      const size = BigInt(self < 0 ? -self : self);
      return size.toString(2).length;
    },
  ],
  ['conjugate', (self): PyValue => self],
]);

export const PYTHON_NUMBER_METHODS = table as unknown as PyMethodTable<never>;
