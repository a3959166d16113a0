/** What must hold of whoever reads foreign bytes, whatever they are. */
import { DomainError } from '../../../protocol/runtime/errors.js';

/** Turns of the event loop in which a reader that has everything must come to its end. */
const TURNS_MAX = 2000;
/** So much larger than the message may be what was made of it; small ones get an allowance. */
const GROWTH_MAX = 16;
const ALLOWANCE = 64 * 1024;
/** Time of the processor, which a busy machine does not add to. Readers need a small part of it; a quadratic one needs more. */
const CPU_MS_MAX = 3000;

/** `taken`, or `refused` by a typed error or with nothing. Throws what is neither. */
export async function verdictOf(
  sent: number,
  read: () => unknown,
  cpuMsMax = CPU_MS_MAX,
): Promise<'taken' | 'refused'> {
  const before = process.cpuUsage();
  const verdict = await outcomeOf(sent, read);
  const { user, system } = process.cpuUsage(before);
  const cpuMs = (user + system) / 1000;
  if (cpuMs > cpuMsMax) throw new Error(`${sent} bytes took ${Math.round(cpuMs)} ms of the processor`);
  return verdict;
}

async function outcomeOf(sent: number, read: () => unknown): Promise<'taken' | 'refused'> {
  let result: unknown;
  try {
    result = await inTurns(Promise.resolve().then(read));
  } catch (error) {
    if (error instanceof DomainError) return 'refused';
    throw error;
  }
  const made = weightOf(result);
  if (made > sent * GROWTH_MAX + ALLOWANCE) throw new Error(`${sent} bytes became ${made}`);
  return result === undefined ? 'refused' : 'taken';
}

/** Waits for what needs no clock, disk or network: it is there after so many turns, or never. */
export async function inTurns<T>(work: Promise<T>): Promise<T> {
  let isOver = false;
  const settled = work.finally(() => {
    isOver = true;
  });
  settled.catch(() => {});
  for (let turn = 0; turn < TURNS_MAX && !isOver; turn++) await new Promise((resolve) => setImmediate(resolve));
  if (!isOver) throw new Error('it waits for something that never comes');
  return settled;
}

/** Bytes, characters and values that it consists of. */
function weightOf(value: unknown): number {
  let weight = 0;
  const left = [value];
  while (left.length > 0) {
    const next = left.pop();
    weight += 1;
    if (typeof next === 'string') weight += next.length;
    else if (next instanceof Uint8Array) weight += next.byteLength;
    else if (Array.isArray(next)) for (const inner of next) left.push(inner);
    else if (typeof next === 'object' && next !== null) {
      for (const [name, inner] of Object.entries(next)) {
        weight += name.length;
        left.push(inner);
      }
    }
  }
  return weight;
}
