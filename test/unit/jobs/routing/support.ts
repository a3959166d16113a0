/** Routing from files that a test writes, and jobs to ask it about. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { onTestFinished } from 'vitest';
import type { Destination, Failure } from '../../../../node/jobs/destination.js';
import { loadRouting } from '../../../../node/jobs/routing/load.js';
import type { Ended, JobFacts, Route, Routing } from '../../../../node/jobs/routing/routing.js';

export const DEFAULTS = { cores: 1, memoryMb: null, walltimeMs: null };
export const GB = 2 ** 30;
export const HOUR = 3_600_000;
export const ADA = { id: 'u1', email: 'ada@example.org', name: 'ada', roles: [], groups: [] };

export function folderWith(files: Record<string, string>): string {
  const folder = mkdtempSync(join(tmpdir(), 'routing-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return folder;
}

export function fromConf(text: string, beside: Record<string, string> = {}): Promise<Routing> {
  const folder = folderWith({ 'config/job_conf.yml': text, ...beside });
  return loadRouting({ jobConf: join(folder, 'config/job_conf.yml'), tpv: [] }, DEFAULTS);
}

export function fromTpv(...texts: string[]): Promise<Routing> {
  const files = Object.fromEntries(texts.map((text, index) => [`tpv${index}.yml`, text]));
  const folder = folderWith(files);
  return loadRouting({ jobConf: null, tpv: Object.keys(files).map((name) => join(folder, name)) }, DEFAULTS);
}

export function job(tool: string, more: Partial<JobFacts> = {}): JobFacts {
  return { job: 'j1', tool: { id: tool, version: '1.0' }, user: ADA, inputBytes: GB, params: {}, ...more };
}

export function ended(failure: Failure): Ended {
  return { failure, secondsRunning: 30, secondsSinceQueued: 40 };
}

export function placed(route: Route): Destination {
  if (route.is !== 'placed') throw new Error(route.steps.join('\n'));
  return route.destination;
}

export function said(route: Route): string {
  return route.is === 'placed' ? `placed in ${route.destination.environment}` : `${route.is}: ${route.reason}`;
}

export function levels(routing: Routing): string[] {
  return routing.problems.map(({ level, entity }) => `${level} ${entity}`);
}
