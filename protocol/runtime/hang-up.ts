/**
 * SIGHUP has two meanings: "read your configuration again", and "your terminal has closed". The signal does not say which,
 * so the terminal is asked.
 */
import { closeSync, constants, openSync } from 'node:fs';
import { isatty } from 'node:tty';

const INPUT = 0;
const OUTPUTS = [1, 2];

/**
 * Call it at the start. What it returns tells whether the terminal that this process wrote to has gone since. That never
 * holds for a service, or under nohup: they write elsewhere.
 */
export function watchTerminal(): () => boolean {
  const terminals = OUTPUTS.filter((descriptor) => isatty(descriptor));
  const restored = isatty(INPUT) ? [INPUT, ...terminals] : terminals;
  // At its exit Node restores the settings of each terminal that is still open, and crashes on one that has gone.
  process.once('exit', () => {
    for (const descriptor of restored) if (!isatty(descriptor)) closeSync(descriptor);
  });
  const wasControlled = terminals.length > 0 && hasControllingTerminal();
  // A closed window makes the descriptors useless; the end of the shell only takes the controlling terminal away.
  return () => terminals.some((descriptor) => !isatty(descriptor)) || (wasControlled && !hasControllingTerminal());
}

function hasControllingTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', constants.O_RDONLY | constants.O_NONBLOCK));
    return true;
  } catch {
    return false;
  }
}
