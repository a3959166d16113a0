/** Checks the prerequisites for running an interactive tool on this node. No I/O. */
import type { ContainerEngine } from './requirement-engine.js';

/** The program used to enter a container's network namespace (node/jobs/interactive/connector.ts). */
export const NSENTER_PROGRAM = 'nsenter';

export interface InteractiveToolPrerequisites {
  isOn: boolean;
  isConfined: boolean;
  /** The container engine that the administrator has configured. */
  engine: ContainerEngine | undefined;
  isInContainer: boolean;
  canEnter: boolean;
}

/** Returns a clause that explains why an interactive tool cannot run, or undefined if it can. */
export function checkInteractivePrerequisites(info: InteractiveToolPrerequisites): string | undefined {
  if (info.isConfined) return 'user-defined tools cannot be interactive';
  if (!info.isOn) return 'interactive tools are disabled (interactive.enabled)';
  if (info.engine !== 'podman') return 'interactive tools need podman as the engine of tools.container';
  if (!info.isInContainer) return 'interactive tools run in a container, and there is no image for this one';
  return info.canEnter ? undefined : `${NSENTER_PROGRAM} (of util-linux) is not installed`;
}
