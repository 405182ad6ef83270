import {
  Counter,
  Gauge,
  type Histogram,
  type MetricValueWithName,
  type Registry,
} from "prom-client";

/** Prometheus ignores samples that are older than this, so no scrape interval is longer. */
const MAXIMUM_WINDOW_MS = 5 * 60_000;

export interface MetricDefinition<L extends string> {
  readonly name: string;
  readonly help: string;
  /** Label names. To bound cardinality, their values are constants or limited by `seriesByName`. */
  readonly labels: readonly L[];
}

/** The label values that identify one series. */
export type SeriesLabels<L extends string> = Readonly<Record<L, string>>;

/** Collects a function for each series that removes it from its metric. */
export type Removals = (() => void)[];

/**
 * Returns factories for a registry's metrics. A factory registers a metric and returns a series
 * constructor. That constructor exposes one series and returns its update function.
 *
 * All series are plain numbers that the registry collects at scrape time. prom-client
 * builds a key and validates every label on each update, which is too slow for the request path.
 */
export function metricFactories(registry: Registry) {
  const registers = [registry];
  return {
    counter<L extends string>({ name, help, labels }: MetricDefinition<L>) {
      const series = new Set<Series<L>>();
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
      return (
        labels: SeriesLabels<L>,
        removals?: Removals,
      ): ((count?: number) => void) => {
        const one = addSeries(series, { labels, value: 0 }, removals);
        return (count = 1) => {
          one.value += count;
        };
      };
    },

    gauge<L extends string>({ name, help, labels }: MetricDefinition<L>) {
      const series = new Set<Series<L>>();
      new Gauge({
        name,
        help,
        labelNames: labels,
        registers,
        collect() {
          this.reset();
          for (const { labels, value } of series) this.set(labels, value);
        },
      });
      return (
        labels: SeriesLabels<L>,
        removals?: Removals,
      ): ((amount: number) => void) => {
        const one = addSeries(series, { labels, value: 0 }, removals);
        return (amount) => {
          one.value = amount;
        };
      };
    },

    /**
     * A gauge of the largest recent value. A value stays for at least {@link MAXIMUM_WINDOW_MS}, and
     * until it has been scraped, so `max_over_time()` is exact with any number of scrapers.
     */
    recentMaximum<L extends string>({
      name,
      help,
      labels,
    }: MetricDefinition<L>) {
      const series = new Set<Series<L> & { previous: number }>();
      let hasWindowEnded = true;
      new Gauge({
        name,
        help,
        labelNames: labels,
        registers,
        collect() {
          if (hasWindowEnded) {
            hasWindowEnded = false;
            setTimeout(
              () => (hasWindowEnded = true),
              MAXIMUM_WINDOW_MS,
            ).unref();
            for (const one of series) {
              one.previous = one.value;
              one.value = 0;
            }
          }
          this.reset();
          for (const { labels, previous, value } of series)
            this.set(labels, Math.max(previous, value));
        },
      });
      return (
        labels: SeriesLabels<L>,
        removals?: Removals,
      ): ((amount: number) => void) => {
        const one = { labels, value: 0, previous: 0 };
        addSeries(series, one, removals);
        return (amount) => {
          one.value = Math.max(one.value, amount);
        };
      };
    },

    /** `bounds` are the buckets' upper bounds, in ascending order. */
    histogram<L extends string>(
      { name, help }: MetricDefinition<L>,
      bounds: readonly number[],
    ) {
      const series = new Set<HistogramSeries>();
      const get = () => ({
        name,
        help,
        type: "histogram",
        values: [...series].flatMap((one) => samplesOf(name, one)),
      });
      // prom-client's Histogram cannot be filled at scrape time. Its registry needs only these members.
      registry.registerMetric({ name, get } as unknown as Histogram);
      return (
        labels: SeriesLabels<L>,
        removals?: Removals,
      ): ((amount: number) => void) => {
        const buckets = bounds.map((bound) => ({ bound, count: 0 }));
        const one = { labels, buckets, sum: 0, count: 0 };
        addSeries(series, one, removals);
        return (amount) => {
          one.sum += amount;
          one.count += 1;
          const bucket = buckets.find(({ bound }) => amount <= bound);
          if (bucket !== undefined) bucket.count += 1;
        };
      };
    },
  };
}

interface HistogramSeries {
  readonly labels: SeriesLabels<string>;
  /** Not cumulative. */
  readonly buckets: readonly { bound: number; count: number }[];
  sum: number;
  count: number;
}

function samplesOf(
  name: string,
  { buckets, count, labels, sum }: HistogramSeries,
): MetricValueWithName<string>[] {
  const metricName = `${name}_bucket`;
  let cumulative = 0;
  return [
    ...buckets.map((bucket) => {
      cumulative += bucket.count;
      return {
        metricName,
        labels: { le: bucket.bound, ...labels },
        value: cumulative,
      };
    }),
    { metricName, labels: { le: "+Inf", ...labels }, value: count },
    { metricName: `${name}_sum`, labels, value: sum },
    { metricName: `${name}_count`, labels, value: count },
  ];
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

interface Series<L extends string> {
  readonly labels: SeriesLabels<L>;
  value: number;
}

function addSeries<S>(series: Set<S>, one: S, removals?: Removals): S {
  series.add(one);
  removals?.push(() => series.delete(one));
  return one;
}
