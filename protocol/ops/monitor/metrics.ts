/**
 * The metrics registry of one node or coordinator. This is the only importer of prom-client, and it is loaded only if
 * metrics are enabled.
 *
 * Most metrics (`gauge`, `total`) are read from their service at scrape time, so they cost nothing in between. Values
 * that no service tracks are recorded as they occur (`counter`, `histogram`).
 */
import { Counter, Gauge, Histogram, Registry } from 'prom-client';
import { describeError } from '../../runtime/errors.js';
import type { Logger } from '../../runtime/logging/logger.js';

export interface MetricDefinition {
  name: string;
  type: 'gauge' | 'counter' | 'histogram';
  help: string;
  labels: readonly string[];
}

/** One series of a metric: its label values in order, and its value. An undefined value omits the series. */
export type MetricSample = readonly [labels: readonly string[], value: number | undefined];

interface Reading {
  name: string;
  clear(): void;
  isReadable(): boolean;
  read(): void;
}

/** State shared between a `Metrics` and the views that `when` creates from it. */
interface SharedState {
  registry: Registry;
  declared: MetricDefinition[];
  readings: Reading[];
  /** The metrics whose last reading failed. */
  failing: Set<string>;
  scrapes: number;
  log: Logger;
}

export class Metrics {
  static create(log: Logger): Metrics {
    const book = { registry: new Registry(), declared: [], readings: [], failing: new Set<string>(), scrapes: 0, log };
    return new Metrics(book, () => true);
  }

  private constructor(
    private readonly book: SharedState,
    private readonly isReadable: () => boolean,
  ) {}

  /** Returns a view of the same registry whose metrics are read only while `isReadable` returns true. */
  when(isReadable: () => boolean): Metrics {
    return new Metrics(this.book, isReadable);
  }

  declared(): readonly MetricDefinition[] {
    return this.book.declared;
  }

  /** Memoises `read` for the duration of a scrape, for a value that several metrics use. */
  once<T>(read: () => T): () => T {
    let known: { scrape: number; value: T } | undefined;
    return () => {
      if (known?.scrape !== this.book.scrapes) known = { scrape: this.book.scrapes, value: read() };
      return known.value;
    };
  }

  /** Registers a gauge that is read at scrape time. An undefined value is omitted rather than reported as 0. */
  gauge(name: string, help: string, read: () => number | undefined): void {
    this.gauges(name, help, [], () => [[[], read()]]);
  }

  gauges(name: string, help: string, labels: readonly string[], read: () => Iterable<MetricSample>): void {
    const gauge = new Gauge(this.declare({ name, type: 'gauge', help, labels }));
    this.readInto(gauge, name, labels, read);
  }

  /** Registers a counter whose running total is read from its service at scrape time. */
  total(name: string, help: string, read: () => number | undefined): void {
    this.totals(name, help, [], () => [[[], read()]]);
  }

  totals(name: string, help: string, labels: readonly string[], read: () => Iterable<MetricSample>): void {
    const counter = new Counter(this.declare({ name, type: 'counter', help, labels }));
    this.readInto(counter, name, labels, read);
  }

  /** Registers a counter for the caller to increment. The caller must limit the number of label values. */
  counter(name: string, help: string, labels: readonly string[] = []): Counter {
    return new Counter(this.declare({ name, type: 'counter', help, labels }));
  }

  histogram(name: string, help: string, labels: readonly string[], buckets: readonly number[]): Histogram {
    return new Histogram({ ...this.declare({ name, type: 'histogram', help, labels }), buckets: [...buckets] });
  }

  /** Collects all metrics. One that cannot be read is omitted, because the others matter most during a failure. */
  async scrape(): Promise<{ contentType: string; text: string }> {
    const { readings, failing, registry, log } = this.book;
    this.book.scrapes += 1;
    for (const { name, clear, isReadable, read } of readings) {
      clear();
      try {
        if (isReadable()) read();
        failing.delete(name);
      } catch (error) {
        clear();
        if (!failing.has(name)) log.warn({ metric: name, reason: describeError(error) }, 'failed to read a metric');
        failing.add(name);
      }
    }
    return { contentType: registry.contentType, text: await registry.metrics() };
  }

  private declare(declared: MetricDefinition) {
    const { name, help, labels } = declared;
    this.book.declared.push(declared);
    return { name, help, labelNames: labels, registers: [this.book.registry] };
  }

  private readInto(
    metric: Gauge | Counter,
    name: string,
    labels: readonly string[],
    read: () => Iterable<MetricSample>,
  ): void {
    this.book.readings.push({
      name,
      isReadable: this.isReadable,
      clear: () => {
        metric.reset();
        // Remove the series explicitly, because `reset` leaves a 0 in a metric without labels.
        if (labels.length === 0) metric.remove();
      },
      read: () => {
        for (const [values, value] of read()) if (value !== undefined) metric.labels(...values).inc(value);
      },
    });
  }
}
