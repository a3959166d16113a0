/** Decides which member's bundles are offered in place of building a genome. */
import type { ListedToolOrDataBundle } from '../../network/bundles/bundles.js';
import { bundleCliNameFormatters } from '../../network/bundles/names.js';
import type { GenomeStep } from './plan.js';

export interface GenomeOffer {
  institution: string;
  /** The names of the steps that the bundles replace. */
  steps: string[];
  bytes: number;
  /** The institution's bundles of the genome, by table. They include its sequence, even if this node has one. */
  bundles: Record<string, string>;
}

/** Chooses the institution that saves the most steps. One is chosen, because two may mean different genomes by a key. */
export function chooseGenomeOffer(
  key: string,
  steps: readonly GenomeStep[],
  listed: readonly ListedToolOrDataBundle[],
  { hasOwnSource }: { hasOwnSource: boolean },
): GenomeOffer | undefined {
  const usable = listed.filter(({ holders, isCode }) => holders > 0 && !isCode);
  const offers = [...new Set(usable.flatMap(({ publishers }) => publishers))].map((institution): GenomeOffer => {
    const find = (table: string) =>
      usable.find(
        ({ name, publishers }) => name === bundleCliNameFormatters.data(table, key) && publishers.includes(institution),
      );
    const saved = steps
      .slice(hasOwnSource ? 1 : 0)
      .filter(({ missingTables }) => missingTables.length > 0 && missingTables.every(find));
    const tables = steps.flatMap(({ manager }) => manager.tables);
    return {
      institution,
      steps: saved.map(({ manager }) => manager.name),
      bytes: saved.flatMap((step) => step.missingTables).reduce((sum, table) => sum + (find(table)?.bytes ?? 0), 0),
      bundles: Object.fromEntries(tables.flatMap((table) => (find(table) ? [[table, find(table)?.id ?? '']] : []))),
    };
  });
  return offers.filter(({ steps: saved }) => saved.length > 0).sort((a, b) => b.steps.length - a.steps.length)[0];
}
