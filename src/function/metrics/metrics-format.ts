/** The exposition formats: OpenMetrics 1.0 or classic Prometheus text 0.0.4. */
export type MetricsFormat = "openmetrics" | "text";

/**
 * Negotiates the format from an Accept header. Chooses classic text if it has a higher q value, or
 * the same q value and a more specific media range, or if only the full wildcard matches. Otherwise
 * chooses OpenMetrics, even if neither format is acceptable, because any response is more useful
 * than a 406. Parameters other than q, including `version`, are ignored.
 * @see https://www.rfc-editor.org/rfc/rfc9110#section-12.5.1
 */
export function chooseMetricsFormat(accept: string | undefined): MetricsFormat {
  const weights = readWeights(accept ?? "");
  const text = preferenceFor("text/plain", weights);
  const openMetrics = preferenceFor("application/openmetrics-text", weights);
  const lead =
    text.weight - openMetrics.weight ||
    text.specificity - openMetrics.specificity;
  // curl accepts anything, and `promtool check metrics` reads only classic text.
  if (lead === 0 && text.specificity === 1 && text.weight > 0) return "text";
  return lead > 0 ? "text" : "openmetrics";
}

interface Preference {
  /** The q value; 0 = not listed. */
  readonly weight: number;
  /** 3 = exact media type, 2 = subtype wildcard, 1 = full wildcard, 0 = not listed. */
  readonly specificity: number;
}

/**
 * The weight for `q=0`, which excludes a media type. An excluded type ranks below an unlisted one.
 */
const excluded = -1;

/**
 * Returns the client's preference for a media type, from the most specific matching media range.
 */
function preferenceFor(
  mediaType: string,
  weights: ReadonlyMap<string, number>,
): Preference {
  const type = mediaType.slice(0, mediaType.indexOf("/"));
  const ranges = [mediaType, `${type}/*`, "*/*"];
  const index = ranges.findIndex((range) => weights.has(range));
  const weight = weights.get(ranges[index] ?? "");
  if (weight === undefined) return { weight: 0, specificity: 0 };
  return { weight, specificity: ranges.length - index };
}

/** Maps each media range, lower-cased and without parameters, to its highest weight. */
function readWeights(accept: string): ReadonlyMap<string, number> {
  const weights = new Map<string, number>();
  for (const element of accept.toLowerCase().split(",")) {
    const [range = "", ...parameters] = element
      .split(";")
      .map((part) => part.trim());
    const weight = readWeight(parameters);
    if (weight === null) continue;
    weights.set(range, Math.max(weight, weights.get(range) ?? excluded));
  }
  return weights;
}

/** Returns `null` if q is not a number from 0 to 1. The range is then ignored. */
function readWeight(parameters: readonly string[]): number | null {
  const q = parameters
    .find((parameter) => parameter.startsWith("q="))
    ?.slice(2);
  if (q === undefined) return 1;
  if (!/^[01](\.\d*)?$/.test(q)) return null;
  const weight = Number(q);
  if (weight > 1) return null;
  return weight === 0 ? excluded : weight;
}

/**
 * Converts prom-client's classic text to OpenMetrics 1.0: removes `_total` from counter metadata,
 * removes empty lines and appends `# EOF`.
 *
 * prom-client can write OpenMetrics, but it permanently strips `_total` from its counters' names,
 * so each format would need its own counters.
 * @see https://prometheus.io/docs/specs/om/open_metrics_spec/
 */
export function openMetricsFrom(text: string): string {
  const described = text.replace(
    /^# HELP (\S+)_total (.*)\n# TYPE \1_total counter$/gm,
    "# HELP $1 $2\n# TYPE $1 counter",
  );
  return `${described.replaceAll("\n\n", "\n")}# EOF\n`;
}
