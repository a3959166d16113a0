/**
 * The metrics of one node or coordinator, in a registry of their own. This is the only importer of prom-client, and it is
 * loaded only when metrics are turned on.
 *
 * Most metrics are read at the scrape from the part that knows the value (`gauge`, `total`), so that part pays nothing in
 * between. Only what no part remembers is counted as it happens (`counter`, `histogram`).
 */
import { Counter, Gauge, Histogram, Registry } from 'prom-client';
import { describeError } from '../../runtime/errors.js';
import type { Logger } from '../../runtime/logging/logger.js';

export interface Declared {
  name: string;
  type: 'gauge' | 'counter' | 'histogram';
  help: string;
  labels: readonly string[];
}

/** The values of the labels in their order, and a number. Without a number the series is left out. */
export type Sample = readonly [labels: readonly string[], value: number | undefined];

interface Reading {
  name: string;
  clear(): void;
  isReadable(): boolean;
  read(): void;
}

/** What a `Metrics` shares with those that `when` makes of it. */
interface Book {
  registry: Registry;
  declared: Declared[];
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
    private readonly book: Book,
    private readonly isReadable: () => boolean,
  ) {}

  /** The same registry. What is declared through the result is read only while `isReadable` holds. */
  when(isReadable: () => boolean): Metrics {
    return new Metrics(this.book, isReadable);
  }

  declared(): readonly Declared[] {
    return this.book.declared;
  }

  /** For a value that several metrics are made of: it is asked for once in each scrape. */
  once<T>(read: () => T): () => T {
    let known: { scrape: number; value: T } | undefined;
    return () => {
      if (known?.scrape !== this.book.scrapes) known = { scrape: this.book.scrapes, value: read() };
      return known.value;
    };
  }

  /** An undefined value is left out: a 0 would claim something. */
  gauge(name: string, help: string, read: () => number | undefined): void {
    this.gauges(name, help, [], () => [[[], read()]]);
  }

  gauges(name: string, help: string, labels: readonly string[], read: () => Iterable<Sample>): void {
    const gauge = new Gauge(this.declare({ name, type: 'gauge', help, labels }));
    this.readInto(gauge, name, labels, read);
  }

  /** A count since the start that a part keeps itself. */
  total(name: string, help: string, read: () => number | undefined): void {
    this.totals(name, help, [], () => [[[], read()]]);
  }

  totals(name: string, help: string, labels: readonly string[], read: () => Iterable<Sample>): void {
    const counter = new Counter(this.declare({ name, type: 'counter', help, labels }));
    this.readInto(counter, name, labels, read);
  }

  /** The caller bounds the values of the labels. */
  counter(name: string, help: string, labels: readonly string[] = []): Counter {
    return new Counter(this.declare({ name, type: 'counter', help, labels }));
  }

  histogram(name: string, help: string, labels: readonly string[], buckets: readonly number[]): Histogram {
    return new Histogram({ ...this.declare({ name, type: 'histogram', help, labels }), buckets: [...buckets] });
  }

  /** One scrape. A part that cannot be read leaves its metrics out, because the others are needed most just then. */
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
        if (!failing.has(name)) log.warn({ metric: name, reason: describeError(error) }, 'a metric cannot be read');
        failing.add(name);
      }
    }
    return { contentType: registry.contentType, text: await registry.metrics() };
  }

  private declare(declared: Declared) {
    const { name, help, labels } = declared;
    this.book.declared.push(declared);
    return { name, help, labelNames: labels, registers: [this.book.registry] };
  }

  private readInto(
    metric: Gauge | Counter,
    name: string,
    labels: readonly string[],
    read: () => Iterable<Sample>,
  ): void {
    this.book.readings.push({
      name,
      isReadable: this.isReadable,
      clear: () => {
        metric.reset();
        // A reset leaves a 0 in a metric without labels.
        if (labels.length === 0) metric.remove();
      },
      read: () => {
        for (const [values, value] of read()) if (value !== undefined) metric.labels(...values).inc(value);
      },
    });
  }
}
