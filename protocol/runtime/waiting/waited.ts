/** A promise together with the function that resolves it. */
export interface Waited {
  ended: Promise<void>;
  end: () => void;
}

export function waited(): Waited {
  let end: () => void = () => {};
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  return { ended, end };
}
