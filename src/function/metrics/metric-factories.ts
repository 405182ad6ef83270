import { Counter, Gauge, Histogram, type Registry } from "prom-client";

export interface MetricDefinition<L extends string> {
  readonly name: string;
  readonly help: string;
  /** Label names. To bound cardinality, their values are constants or pass {@link seriesByName}. */
  readonly labels: readonly L[];
}

/** The label values that identify one series. */
export type SeriesLabels<L extends string> = Readonly<Record<L, string>>;

/**
 * Returns factories for a registry's metrics. A factory registers a metric and returns a series
 * constructor. That constructor exposes one series and returns its update function.
 *
 * Counters and gauges are plain numbers that the registry collects at scrape time. prom-client
 * builds a key and validates every label on each update, which is too slow for the request path.
 */
export function metricFactories(registry: Registry) {
  const registers = [registry];
  return {
    counter<L extends string>({ name, help, labels }: MetricDefinition<L>) {
      const series: Series<L>[] = [];
      new Counter({
        name,
        help,
        labelNames: labels,
        registers,
        collect() {
          this.reset();
          for (const { labels, value } of series) this.inc(labels, value);
        },
      });
      return (labels: SeriesLabels<L>): ((count?: number) => void) => {
        const one = addSeries(series, labels);
        return (count = 1) => {
          one.value += count;
        };
      };
    },

    gauge<L extends string>({ name, help, labels }: MetricDefinition<L>) {
      const series: Series<L>[] = [];
      new Gauge({
        name,
        help,
        labelNames: labels,
        registers,
        collect() {
          for (const { labels, value } of series) this.set(labels, value);
        },
      });
      return (labels: SeriesLabels<L>): ((amount: number) => void) => {
        const one = addSeries(series, labels);
        return (amount) => {
          one.value = amount;
        };
      };
    },

    /** `buckets` are upper bounds in seconds. */
    histogram<L extends string>(
      { name, help, labels }: MetricDefinition<L>,
      buckets: readonly number[],
    ) {
      const histogram = new Histogram<L>({
        name,
        help,
        labelNames: labels,
        buckets: [...buckets],
        registers,
      });
      return (labels: SeriesLabels<L>): ((seconds: number) => void) => {
        histogram.zero(labels);
        const one = histogram.labels(labels);
        return (seconds) => {
          one.observe(seconds);
        };
      };
    },
  };
}

/**
 * Creates a series for each of `values` up front, and returns a function that updates the series
 * for a value.
 */
export function seriesOf<V, A extends unknown[]>(
  values: readonly V[],
  make: (value: V) => (...args: A) => void,
): (value: V, ...args: A) => void {
  const updaters = new Map(values.map((value) => [value, make(value)]));
  return (value, ...args) => {
    updaters.get(value)?.(...args);
  };
}

/** Bounds label cardinality for the life of the process, because tenants can choose any number of names. */
const MAX_NAMES = 100;

/**
 * Like {@link seriesOf}, for names that are not known up front. A name's series appears with its first
 * update. Names beyond {@link MAX_NAMES} share the series `other`.
 */
export function seriesByName(
  make: (name: string) => (amount: number) => void,
): (name: string, amount: number) => void {
  const others = make("other");
  const updaters = new Map<string, (amount: number) => void>();
  return (name, amount) => {
    if (!updaters.has(name) && updaters.size < MAX_NAMES)
      updaters.set(name, make(name));
    (updaters.get(name) ?? others)(amount);
  };
}

interface Series<L extends string> {
  readonly labels: SeriesLabels<L>;
  value: number;
}

function addSeries<L extends string>(
  series: Series<L>[],
  labels: SeriesLabels<L>,
): Series<L> {
  const one = { labels, value: 0 };
  series.push(one);
  return one;
}
