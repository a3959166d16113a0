/** Orders the bulk changes that an account makes to the same history by their arrival. */

export class HistoryTurns {
  /** The end of the latest change of each history, by `account/history`. */
  private readonly latest = new Map<string, Promise<void>>();

  /** `earlier` resolves when the turn has come, and is undefined if it has already. Call `end` only after that. */
  take(account: string, histories: readonly string[]): { earlier: Promise<unknown> | undefined; end(): void } {
    const keys = histories.map((history) => `${account}/${history}`);
    const earlier = keys.flatMap((key) => this.latest.get(key) ?? []);
    const { promise, resolve } = Promise.withResolvers<void>();
    for (const key of keys) this.latest.set(key, promise);
    return {
      earlier: earlier.length > 0 ? Promise.all(earlier) : undefined,
      end: () => {
        for (const key of keys) if (this.latest.get(key) === promise) this.latest.delete(key);
        resolve();
      },
    };
  }
}
