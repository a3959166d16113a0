/** Wait and assertion helpers for the demo. Every wait has a timeout whose error names the condition. */

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

export async function eventually(what: string, withinMs: number, condition: () => Promise<boolean>): Promise<void> {
  const until = performance.now() + withinMs;
  let last: unknown;
  while (performance.now() < until) {
    try {
      if (await condition()) return;
    } catch (error) {
      last = error;
    }
    await pause(200);
  }
  throw new Error(
    `timed out after ${withinMs / 1000} s waiting until ${what}${last instanceof Error ? ` (${last.message})` : ''}`,
  );
}

export function assertEqual(found: unknown, expected: unknown, what: string): void {
  if (found !== expected) throw new Error(`${what}: found ${String(found)}, expected ${String(expected)}`);
}

export async function rejectAfterTimeout<T>(work: Promise<T>, ms: number, what: string): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => reject(new Error(`${what} within ${ms / 1000} s`)), ms);
  });
  try {
    return await Promise.race([work, late]);
  } finally {
    clearTimeout(timer);
  }
}
