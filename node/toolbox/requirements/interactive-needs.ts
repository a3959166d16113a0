/** Whether this node can run an interactive tool at all. Pure. */
import type { Engine } from './requirement-engine.js';

/** It enters the network of a container: see node/jobs/interactive/connector.ts. */
export const ENTER_PROGRAM = 'nsenter';

export interface InteractiveFacts {
  isOn: boolean;
  isConfined: boolean;
  /** The one that the administrator has configured. */
  engine: Engine | undefined;
  isInContainer: boolean;
  canEnter: boolean;
}

/** As a clause; undefined when it can. */
export function whyNotInteractive(facts: InteractiveFacts): string | undefined {
  if (facts.isConfined) return "users' own tools are never interactive";
  if (!facts.isOn) return 'interactive tools are switched off (interactive.enabled)';
  if (facts.engine !== 'podman') return 'interactive tools need podman as the engine of tools.container';
  if (!facts.isInContainer) return 'interactive tools run in a container, and there is no image for this one';
  return facts.canEnter ? undefined : `${ENTER_PROGRAM} (of util-linux) is not installed`;
}
