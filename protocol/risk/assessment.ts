/**
 * This folder says what data is at risk or lost, and where it is. Nodes and the coordinator pass what they know to
 * `assessRisk`, and every page and command shows its findings. Pure.
 */
import { addAmounts, type DataAmount, hasData, NO_DATA, subtractAmounts } from './amount.js';
import type { DataPlace, Holding } from './holding.js';
import { describeHolding, describePlace, type RiskAudience, suggestRemedy } from './wording.js';

/** The worst comes first. All but `lost` count as at risk. */
const RISK_STATES = ['lost', 'unavailable', 'only-copy', 'few-copies'] as const;
export type RiskState = (typeof RISK_STATES)[number];

const STATE_BY_PLACE: Record<DataPlace['is'], RiskState> = {
  several: 'few-copies',
  up: 'only-copy',
  down: 'unavailable',
  unfetchable: 'unavailable',
  unfound: 'unavailable',
  revoked: 'lost',
  nowhere: 'lost',
};

export interface RiskFinding {
  state: RiskState;
  /** The node that has the only copy. Null if there are several copies, or none is known. */
  node: string | null;
  amount: DataAmount;
  /** What the data is and where, as one sentence. */
  text: string;
  /** What the reader can do, in whole sentences. */
  remedy: string;
}

export interface RiskAssessment {
  /** The worst first. Empty if everything is safe. */
  findings: RiskFinding[];
  atRisk: DataAmount;
  lost: DataAmount;
}

export function assessRisk(holdings: readonly Holding[], audience: RiskAudience): RiskAssessment {
  const assessment: RiskAssessment = { findings: [], atRisk: NO_DATA, lost: NO_DATA };
  for (const holding of holdings.filter(({ amount }) => hasData(amount))) {
    const { place, amount, countedElsewhere = NO_DATA } = holding;
    const state = STATE_BY_PLACE[place.is];
    const total = state === 'lost' ? 'lost' : 'atRisk';
    assessment[total] = addAmounts(assessment[total], subtractAmounts(amount, countedElsewhere));
    assessment.findings.push({
      state,
      node: 'node' in place && place.is !== 'unfound' ? place.node : null,
      amount: addAmounts(amount),
      text: describeHolding(holding),
      remedy: suggestRemedy(place, audience),
    });
  }
  assessment.findings.sort((a, b) => RISK_STATES.indexOf(a.state) - RISK_STATES.indexOf(b.state));
  return assessment;
}

/** Whether the data cannot be read at the moment. */
export function isMissing({ state }: Pick<RiskFinding, 'state'>): boolean {
  return state === 'lost' || state === 'unavailable';
}

export function formatFinding({ text, remedy }: RiskFinding): string {
  return `${text} ${remedy}`;
}

/** Tells the owner of a dataset that one of its files is missing. */
export function describeMissingFile(place: DataPlace): string {
  // The text is shown at the dataset, so it need not say what is missing.
  return `${describePlace(place)}${place.is === 'up' ? ' it' : ''}. ${suggestRemedy(place, 'user')}`;
}
