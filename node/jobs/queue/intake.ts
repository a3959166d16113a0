/** Which jobs start on this node. Three say so, each for itself: the node's opening, a drain, an administrator. */
type Which = 'all' | 'uploads' | 'none';

export class Intake {
  private leftByDrain: Which = 'all';
  private locked = false;

  constructor(
    private isClosed: boolean,
    private readonly onChange: () => void,
  ) {}

  get takes(): Which {
    if (this.isClosed) return 'none';
    return this.locked && this.leftByDrain === 'all' ? 'uploads' : this.leftByDrain;
  }

  get isLocked(): boolean {
    return this.locked;
  }

  /** An administrator's word. */
  lock(active: boolean): void {
    this.locked = active;
    this.onChange();
  }

  /** A drain that goes on after a restart still takes nothing when the node has opened. */
  open(): void {
    this.isClosed = false;
    this.onChange();
  }

  /** A drain begins. With `keepUploads` uploads still start: their bytes are on this node and nowhere else. */
  stop({ keepUploads = false }: { keepUploads?: boolean } = {}): void {
    this.leftByDrain = keepUploads ? 'uploads' : 'none';
    this.onChange();
  }

  /** The drain was called off. */
  resume(): void {
    this.leftByDrain = 'all';
    this.onChange();
  }
}
