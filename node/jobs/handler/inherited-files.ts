/**
 * LevelDB opens its files without close-on-exec, so a handler inherits descriptors of the node's store and would pass
 * them on to tools. An open descriptor works inside any sandbox, whatever is mounted there.
 */
import { closeSync, existsSync, readdirSync, readFileSync } from 'node:fs';

const DESCRIPTORS = '/proc/self/fdinfo';
/** File descriptor of the handler's IPC channel, the first after the three standard streams. */
const CHANNEL = 3;
const O_CLOEXEC = 0o2000000;

/**
 * Closes the file descriptors that a child would inherit, except the standard streams and the IPC channel. Node.js
 * marks its own as close-on-exec.
 */
export function closeInheritedFiles(): void {
  if (!existsSync(DESCRIPTORS)) return;
  for (const descriptor of readdirSync(DESCRIPTORS).map(Number)) {
    if (descriptor > CHANNEL && isInheritable(descriptor)) closeSync(descriptor);
  }
}

function isInheritable(descriptor: number): boolean {
  try {
    const flags = /^flags:\s*(\d+)/m.exec(readFileSync(`${DESCRIPTORS}/${descriptor}`, 'utf8'))?.[1];
    return flags !== undefined && (Number.parseInt(flags, 8) & O_CLOEXEC) === 0;
  } catch (error) {
    // The descriptor that was used to list the folder is already closed.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
}
