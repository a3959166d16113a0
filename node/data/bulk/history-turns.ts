/** Orders the bulk changes that an account makes to the same history by their arrival. */

export class HistoryTurns {
  /** The end of the latest change of each history, by `account/history`. */
  private readonly latest = new Map<string, Promise<void>>();

  /** `earlier` resolves when the turn has come, and is undefined if it has already. `end` can also give it up before. */
  take(account: string, histories: readonly string[]): { earlier: Promise<unknown> | undefined; end(): void } {
    const keys = histories.map((history) => `${account}/${history}`);
    const earlier = keys.flatMap((key) => this.latest.get(key) ?? []);
    const { promise, resolve } = Promise.withResolvers<void>();
    for (const key of keys) this.latest.set(key, promise);
    const pass = () => {
      for (const key of keys) if (this.latest.get(key) === promise) this.latest.delete(key);
      resolve();
    };
    if (earlier.length === 0) return { earlier: undefined, end: pass };
    const come = Promise.all(earlier);
    return { earlier: come, end: () => void come.then(pass) };
  }
}
