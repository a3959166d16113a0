/**
 * SIGHUP can mean either "reload the configuration" or "the terminal has closed". This module checks the terminal to
 * tell them apart.
 */
import { closeSync, constants, openSync } from 'node:fs';
import { isatty } from 'node:tty';

const INPUT = 0;
const OUTPUTS = [1, 2];

/**
 * Call at startup. Returns a function that reports whether the process's output terminal has since closed. It is always
 * false for a service or under nohup.
 */
export function createTerminalClosedCheck(): () => boolean {
  const terminals = OUTPUTS.filter((descriptor) => isatty(descriptor));
  const restored = isatty(INPUT) ? [INPUT, ...terminals] : terminals;
  // On exit, Node restores the settings of each open terminal, and crashes if one has been disconnected.
  process.once('exit', () => {
    for (const descriptor of restored) if (!isatty(descriptor)) closeSync(descriptor);
  });
  const wasControlled = terminals.length > 0 && hasControllingTerminal();
  // Closing the window invalidates the descriptors, whereas exiting the shell only removes the controlling terminal.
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
