/**
 * Tracks the bulk changes whose remaining slices are in the store, after a crash or a failed write. A later change of the
 * same history has them finished first, because those slices would otherwise undo it.
 */

interface InterruptedChange {
  histories: readonly string[];
  /** The attempt to finish the change that is under way. */
  attempt?: Promise<void> | undefined;
}

export class InterruptedChanges {
  /** By the change's key, `account/id`, in the order in which they began. */
  private readonly changes = new Map<string, InterruptedChange>();

  constructor(private readonly deps: { writeRemainder(change: string): Promise<void> }) {}

  add(change: string, histories: readonly string[]): void {
    this.changes.set(change, { histories });
  }

  listAll(): string[] {
    return [...this.changes.keys()];
  }

  /** Returns the keys of the changes that concern any of these histories. */
  listOf(account: string, histories: readonly string[]): string[] {
    if (this.changes.size === 0) return [];
    const wanted = new Set(histories);
    return [...this.changes].flatMap(([change, { histories: own }]) =>
      change.startsWith(`${account}/`) && own.some((history) => wanted.has(history)) ? [change] : [],
    );
  }

  /** Makes one attempt to finish a change, or joins the one that is under way. */
  async finish(change: string): Promise<void> {
    const interrupted = this.changes.get(change);
    if (interrupted === undefined) return;
    interrupted.attempt ??= this.deps
      .writeRemainder(change)
      .then(() => void this.changes.delete(change))
      .finally(() => {
        interrupted.attempt = undefined;
      });
    await interrupted.attempt;
  }
}
