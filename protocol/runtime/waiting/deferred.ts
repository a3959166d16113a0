/** A promise together with the function that resolves it. */
export interface Deferred {
  ended: Promise<void>;
  end: () => void;
}

export function createDeferred(): Deferred {
  let end: () => void = () => {};
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  return { ended, end };
}
