/** Mounts small file systems, for tests of a full disk. */
import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';

export class SmallDisks {
  private readonly mounted = new Set<string>();

  /** Mounts a tmpfs at `folder`. Returns false if the current user may not mount file systems. */
  mount(folder: string, megabytes: number): boolean {
    mkdirSync(folder, { recursive: true });
    const result = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${megabytes}m`, 'tmpfs', folder]);
    if (result.status === 0) this.mounted.add(folder);
    return result.status === 0;
  }

  canMount(folder: string): boolean {
    const able = this.mount(folder, 1);
    if (able) this.unmount(folder);
    return able;
  }

  unmount(folder: string): void {
    spawnSync('umount', [folder]);
    this.mounted.delete(folder);
  }

  unmountAll(): void {
    for (const folder of [...this.mounted]) this.unmount(folder);
  }
}
