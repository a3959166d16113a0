/** The resolver of a node's options with the stock that it asks: the same for a running node and for `galaxy-node tool`. */
import { ProgramStock, type StockDeps } from './program-stock.js';
import { engineEnvironment } from './requirement-engine.js';
import { type ContainerChoice, RequirementResolver } from './requirements.js';

export interface ProgramOptions {
  'tools.environment': string | null;
  'tools.container': ContainerChoice | null;
  'tools.conda'?: string | null;
  'interactive.enabled'?: boolean;
}

/** `path`: of jobs. The stock has to be started, or asked to look, before the resolver finds anything in it. */
export function createPrograms(
  deps: StockDeps,
  options: ProgramOptions,
  { path, environment }: { path: string; environment: Readonly<Record<string, string | undefined>> },
): { programs: RequirementResolver; stock: ProgramStock } {
  const settings = {
    path,
    environment: options['tools.environment'],
    container: options['tools.container'],
    conda: options['tools.conda'] ?? null,
    interactive: options['interactive.enabled'] ?? false,
    engineEnvironment: engineEnvironment(environment),
  };
  const stock = new ProgramStock(deps, settings);
  return { programs: new RequirementResolver({ clock: deps.clock, stock }, settings), stock };
}
