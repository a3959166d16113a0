/** What a program knows about data that is not safe: the input of `assessRisk`. */
import type { DataAmount } from './amount.js';

/** Where data that is not safe is stored. `node` is a name as it stands in a sentence. */
export type DataPlace =
  /** On several machines, but too few. */
  | { is: 'several' }
  /** Only on this one node, which is running, is not responding, or has been revoked. */
  | { is: 'up' | 'down' | 'revoked'; node: string }
  /** Only on a node that is running, and from which it cannot be fetched. */
  | { is: 'unfetchable'; node: string }
  /** On no holder that responds. `node` names the others, none of which is known to have it. */
  | { is: 'unfound'; node: string }
  | { is: 'nowhere' };

/** An amount of data in one place. The holdings of one assessment must not overlap. */
export interface Holding {
  place: DataPlace;
  amount: Partial<DataAmount>;
  /** The part that another figure counts, such as another node's. It is named, but left out of the totals. */
  countedElsewhere?: Partial<DataAmount> | undefined;
  /** Names the data better than its counts do, for example "2 datasets and 1 history". */
  what?: string | undefined;
  /** Set if the amount is from a node's last report, and may have changed since. */
  isOutdated?: boolean | undefined;
}
