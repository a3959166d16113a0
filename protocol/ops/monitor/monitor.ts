/**
 * This folder provides health checks and Prometheus metrics for both programs (docs/operate/monitoring.md). This file
 * serves /healthz, /readyz and /metrics, which the main HTTP server and the `metrics.listen` server pass to `answer`.
 *
 * The phases are starting, running and stopping. The monitor starts before all other services and stops after them,
 * while its `running` service starts last and stops first. With metrics disabled, no library is loaded, no timer runs
 * while idle, and no request is counted.
 */
import type { IncomingMessage } from 'node:http';
import { isLoopbackHost } from '../../runtime/addresses.js';
import type { Cancel, Clock } from '../../runtime/clock.js';
import { describeError } from '../../runtime/errors.js';
import type { EventLoopCpuTimeProbeFactory } from '../../runtime/event-loop.js';
import { BackgroundTasks, type LifecycleService } from '../../runtime/lifecycle.js';
import type { Logger } from '../../runtime/logging/logger.js';
import { splitHostPort } from '../../runtime/p2p/listen.js';
import { getMetricsDenialReason, type MetricsOrMainHttpPort } from './access.js';
import { healthAndMetricsEndpointErrors } from './errors.js';
import { type HttpRequestMetricsRecorder, registerHttpMetrics } from './http-metrics.js';
import { EventLoopBlockerReporter } from './loop-watch.js';
import type { Metrics } from './metrics.js';
import { MetricsHttpServer, type MetricsServerHttpResponse } from './monitor-port.js';
import type { EventLoopMonitorOptions, MetricsOptions } from './options.js';
import { registerProcessMetrics } from './process-metrics.js';
import {
  decideReadiness,
  type NodeReadinessInputs,
  SERVER_NOT_READY_MESSAGES,
  type ServerLifecyclePhase,
  type ServerReadiness,
} from './readiness.js';
import { DatabaseWriteHealthMonitor, type WriteMonitoredDatabase } from './store-watch.js';

export const MONITOR_PATHS: readonly string[] = ['/healthz', '/readyz', '/metrics'];

export interface HealthAndMetricsDeps {
  program: 'node' | 'coordinator';
  isStandby?: boolean;
  clock: Clock;
  log: Logger;
  /** Opens the event loop instrumentation. If omitted, the event loop is not monitored. */
  eventLoop?: EventLoopCpuTimeProbeFactory | undefined;
}

/** The part of `HealthAndMetricsService` that an HTTP server uses. */
export type HealthAndMetricsHttpHooks = Pick<HealthAndMetricsService, 'answer' | 'countRequest' | 'loop'>;

const HEADERS = { 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' };

export class HealthAndMetricsService implements LifecycleService {
  /**
   * The metrics registry, or undefined if metrics are disabled. Its metrics are read only while all services are
   * running.
   */
  readonly metrics: Metrics | undefined;
  /** Records an HTTP request in the metrics. Undefined if metrics are disabled. */
  readonly countRequest: HttpRequestMetricsRecorder | undefined;
  /** The event loop monitor. It is inactive during startup and shutdown, when blocking delays no users. */
  readonly loop: EventLoopBlockerReporter;
  /** A service that marks the program as running. The composition root adds it after the services that serve users. */
  readonly running: LifecycleService = {
    start: async () => {
      this.phase = 'running';
      this.loop.start();
    },
    stop: async () => {
      this.phase = 'stopping';
      this.loop.stop();
    },
  };
  private phase: ServerLifecyclePhase = 'starting';
  private getNodeState: (() => NodeReadinessInputs) | undefined;
  private readonly background: BackgroundTasks;
  private readonly store: DatabaseWriteHealthMonitor;
  private readonly port: MetricsHttpServer | undefined;
  private readonly timeLoop: (() => Cancel) | undefined;
  private stopTiming: Cancel | undefined;

  static async create(
    deps: HealthAndMetricsDeps,
    options: MetricsOptions & Partial<EventLoopMonitorOptions>,
  ): Promise<HealthAndMetricsService> {
    const isOn = options['metrics.listen'] !== null || options['metrics.token'] !== null;
    return new HealthAndMetricsService(
      deps,
      options,
      isOn ? (await import('./metrics.js')).Metrics.create(deps.log) : undefined,
    );
  }

  private constructor(
    private readonly deps: HealthAndMetricsDeps,
    private readonly options: MetricsOptions & Partial<EventLoopMonitorOptions>,
    metrics: Metrics | undefined,
  ) {
    const { program, clock, log } = deps;
    const listen = options['metrics.listen'];
    this.background = new BackgroundTasks({ log });
    this.port =
      listen === null ? undefined : new MetricsHttpServer((...request) => this.answer(...request, 'own'), listen);
    if (metrics !== undefined) this.declareReadiness(metrics);
    if (metrics !== undefined) this.declareTasks(metrics);
    this.timeLoop = metrics && registerProcessMetrics(metrics, program, clock);
    this.loop = new EventLoopBlockerReporter({ clock, log, open: deps.eventLoop, metrics }, options);
    this.countRequest = metrics && registerHttpMetrics(metrics, clock);
    this.store = new DatabaseWriteHealthMonitor({ clock, background: this.background, metrics });
    // Read metrics only once running: a service that has not loaded its state would report false zeros.
    this.metrics = metrics?.when(() => this.phase === 'running');
  }

  /** URL of /metrics on the separate port, or undefined if there is no such port. */
  get metricsUrl(): string | undefined {
    return this.port?.url && `${this.port.url}/metrics`;
  }

  /**
   * Starts the separate metrics server, if configured, and the event loop timer.
   * @throws `monitor/cannot-listen`
   */
  async start(): Promise<void> {
    const { 'metrics.listen': listen, 'metrics.token': token } = this.options;
    await this.port?.start();
    this.stopTiming ??= this.timeLoop?.();
    if (listen === null) return;
    const url = this.metricsUrl;
    if (token !== null || isLoopbackHost(splitHostPort(listen).host)) this.deps.log.info({ url }, 'serving metrics');
    else this.deps.log.warn({ url }, 'serving metrics without authentication; set metrics.token to restrict access');
  }

  async stop(): Promise<void> {
    this.stopTiming?.();
    await this.port?.stop();
    await this.background.stop();
  }

  watchStore(store: WriteMonitoredDatabase, folder: string): void {
    this.store.watch(store, folder);
  }

  watchNode(getState: () => NodeReadinessInputs): void {
    this.getNodeState = getState;
  }

  readiness(): ServerReadiness {
    if (this.phase === 'running') this.store.tryAgain();
    return decideReadiness(this.phase, this.store.facts(), this.getNodeState?.(), this.deps.isStandby);
  }

  /** Handles a request for /healthz, /readyz or /metrics. Never rejects. */
  async answer(
    path: string,
    request: Pick<IncomingMessage, 'method' | 'headers'>,
    port: MetricsOrMainHttpPort = 'usual',
  ): Promise<MetricsServerHttpResponse> {
    if (!MONITOR_PATHS.includes(path)) return errorResponse(404, 'no-such-path');
    if (request.method !== 'GET' && request.method !== 'HEAD')
      return errorResponse(405, 'only-get', { allow: 'GET, HEAD' });
    try {
      if (path === '/metrics') return await this.answerMetrics(port, request.headers.authorization);
      const { program } = this.deps;
      if (path === '/healthz') return json(200, { program, alive: true });
      const readiness = this.readiness();
      return json(readiness.ready ? 200 : 503, { program, ...readiness });
    } catch (error) {
      this.deps.log.error({ path, err: error }, 'a request for health or metrics failed');
      return text(500, "The health or metrics request failed. See the server's log.");
    }
  }

  private async answerMetrics(
    port: MetricsOrMainHttpPort,
    authorization: string | undefined,
  ): Promise<MetricsServerHttpResponse> {
    const why = getMetricsDenialReason(this.options, port, authorization);
    if (why === 'bad-token') return errorResponse(401, why, { 'www-authenticate': 'Bearer realm="metrics"' });
    if (why !== undefined || this.metrics === undefined) return errorResponse(404, why ?? 'off');
    const { contentType, text: body } = await this.metrics.scrape();
    return { status: 200, headers: { ...HEADERS, 'content-type': contentType }, body };
  }

  private declareTasks(metrics: Metrics): void {
    const { tasks } = this.deps.log;
    metrics.gauges(
      'galaxy_task_consecutive_failures',
      'Failed attempts in a row of each background task that keeps failing. Other tasks have no series.',
      ['task'],
      () => (tasks?.listFailing() ?? []).map(({ name, failures }) => [[name], failures]),
    );
    metrics.totals('galaxy_task_failures_total', 'Failed attempts of each background task.', ['task'], () =>
      [...(tasks?.failureTotals ?? [])].map(([name, failures]) => [[name], failures]),
    );
  }

  private declareReadiness(metrics: Metrics): void {
    const now = metrics.once(() => this.readiness());
    metrics.gauge('galaxy_ready', '1 while /readyz returns 200.', () => Number(now().ready));
    metrics.gauges('galaxy_not_ready', '1 for each reason that /readyz gives, and 0 for the others.', ['reason'], () =>
      Object.keys(SERVER_NOT_READY_MESSAGES).map((reason) => [
        [reason],
        Number(now().reasons.some(({ code }) => code === reason)),
      ]),
    );
  }
}

function json(status: number, value: object): MetricsServerHttpResponse {
  const headers = { ...HEADERS, 'content-type': 'application/json; charset=utf-8' };
  return { status, headers, body: `${JSON.stringify(value)}\n` };
}

function text(status: number, line: string, more: Record<string, string> = {}): MetricsServerHttpResponse {
  return { status, headers: { ...HEADERS, 'content-type': 'text/plain; charset=utf-8', ...more }, body: `${line}\n` };
}

function errorResponse(
  status: number,
  why: Parameters<typeof healthAndMetricsEndpointErrors>[0],
  more?: Record<string, string>,
): MetricsServerHttpResponse {
  return text(status, describeError(healthAndMetricsEndpointErrors(why)), more);
}
