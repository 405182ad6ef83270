import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import {
  chooseMetricsFormat,
  openMetricsFrom,
} from "../../../src/function/metrics/metrics-format.js";

const prometheusDefault =
  "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8;q=0.6,application/openmetrics-text;version=0.0.1;q=0.5,text/plain;version=1.0.0;escaping=allow-utf-8;q=0.4,text/plain;version=0.0.4;q=0.3,*/*;q=0.2";
const prometheusTextFirst =
  "text/plain;version=0.0.4;q=0.6,application/openmetrics-text;version=1.0.0;q=0.5,*/*;q=0.2";

describe("function/metrics/metrics-format", () => {
  it.each([
    { name: "no header", accept: undefined, want: "openmetrics" },
    { name: "an empty header", accept: "", want: "openmetrics" },
    { name: "only spaces and commas", accept: " , ,", want: "openmetrics" },
    { name: "*/*", accept: "*/*", want: "text" },
    { name: "Prometheus", accept: prometheusDefault, want: "openmetrics" },
    {
      name: "Prometheus configured to prefer text",
      accept: prometheusTextFirst,
      want: "text",
    },
    {
      name: "a browser",
      accept: "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8",
      want: "text",
    },
    { name: "text only", accept: "text/plain", want: "text" },
    {
      name: "text with a version",
      accept: "text/plain; version=0.0.4; charset=utf-8",
      want: "text",
    },
    { name: "text in mixed case", accept: "Text/PLAIN;Q=0.5", want: "text" },
    {
      name: "text surrounded by whitespace",
      accept: " \ttext/plain\t; q=0.5 ",
      want: "text",
    },
    { name: "text and */*", accept: "text/plain, */*", want: "text" },
    {
      name: "text with a higher q than */*",
      accept: "*/*;q=0.1, text/plain;q=0.9",
      want: "text",
    },
    {
      name: "*/* with a higher q than text",
      accept: "*/*;q=0.9, text/plain;q=0.1",
      want: "openmetrics",
    },
    { name: "text/*", accept: "text/*", want: "text" },
    { name: "text/* and */*", accept: "*/*, text/*", want: "text" },
    {
      name: "text/* and application/*",
      accept: "text/*, application/*",
      want: "openmetrics",
    },
    {
      name: "application/*",
      accept: "application/*",
      want: "openmetrics",
    },
    {
      name: "OpenMetrics only",
      accept: "application/openmetrics-text",
      want: "openmetrics",
    },
    {
      name: "text and OpenMetrics with equal q",
      accept: "text/plain, application/openmetrics-text",
      want: "openmetrics",
    },
    {
      name: "OpenMetrics preferred to text",
      accept: "text/plain;q=0.4, application/openmetrics-text;q=0.5",
      want: "openmetrics",
    },
    {
      name: "text preferred to OpenMetrics",
      accept: "application/openmetrics-text;q=0.4, text/plain;q=0.5",
      want: "text",
    },
    {
      name: "two OpenMetrics versions, one preferred to text",
      accept:
        "application/openmetrics-text;version=1.0.0;q=0.7, application/openmetrics-text;version=0.0.1;q=0.1, text/plain;q=0.5",
      want: "openmetrics",
    },
    {
      name: "one OpenMetrics version excluded",
      accept:
        "application/openmetrics-text;version=2.0.0;q=0, application/openmetrics-text, text/plain;q=0.5",
      want: "openmetrics",
    },
    { name: "text excluded", accept: "text/plain;q=0", want: "openmetrics" },
    {
      name: "text excluded with q=0.000",
      accept: "text/plain;q=0.000",
      want: "openmetrics",
    },
    {
      name: "text/* with text/plain excluded",
      accept: "text/*, text/plain;q=0",
      want: "openmetrics",
    },
    {
      name: "*/* with text excluded",
      accept: "text/plain;q=0, */*;q=0.1",
      want: "openmetrics",
    },
    {
      name: "OpenMetrics excluded",
      accept: "application/openmetrics-text;q=0",
      want: "text",
    },
    {
      name: "OpenMetrics excluded, text with a small q",
      accept: "application/openmetrics-text;q=0.0, text/plain;q=0.001",
      want: "text",
    },
    {
      name: "*/* with OpenMetrics excluded",
      accept: "*/*;q=0.1, application/openmetrics-text;q=0",
      want: "text",
    },
    {
      name: "application/* excluded",
      accept: "application/*;q=0, */*",
      want: "text",
    },
    { name: "everything excluded", accept: "*/*;q=0", want: "openmetrics" },
    {
      name: "everything but text excluded",
      accept: "*/*;q=0, text/plain;q=0.1",
      want: "text",
    },
    {
      name: "text and OpenMetrics both excluded by name",
      accept: "text/plain;q=0, application/openmetrics-text;q=0",
      want: "openmetrics",
    },
    {
      name: "unsupported types only",
      accept: "application/json, application/vnd.google.protobuf",
      want: "openmetrics",
    },
    {
      name: "a type that only starts with text/plain",
      accept: "text/plain2",
      want: "openmetrics",
    },
    {
      name: "text as a parameter",
      accept: "a/b;c=text/plain",
      want: "openmetrics",
    },
    {
      name: "a parameter whose name ends in q",
      accept: "text/plain;seq=0",
      want: "text",
    },
    { name: "q of 1", accept: "text/plain;q=1.000, */*", want: "text" },
    {
      name: "two q parameters, of which the first applies",
      accept: "text/plain;q=1;q=0",
      want: "text",
    },
    ...["", "-1", "1.1", "2", "0x1", "1e0", ".5", "nan", '"1"', "0 1"].map(
      (q) => ({
        name: `the invalid q value ${q}`,
        accept: `text/plain;q=${q}`,
        want: "openmetrics",
      }),
    ),
  ])("chooses the $want format for $name", ({ accept, want }) => {
    expect(chooseMetricsFormat(accept)).toBe(want);
  });

  it("ignores the order of the media ranges", async () => {
    const range = fc
      .tuple(
        fc.constantFrom(
          "text/plain",
          "text/*",
          "application/openmetrics-text",
          "application/*",
          "*/*",
          "image/png",
        ),
        fc.constantFrom("", ";q=0", ";q=0.5", ";q=1", ";q=x"),
      )
      .map((parts) => parts.join(""));

    await fc.assert(
      fc.property(fc.array(range, { maxLength: 8 }), (ranges) => {
        expect(chooseMetricsFormat(ranges.toReversed().join(","))).toBe(
          chooseMetricsFormat(ranges.join(",")),
        );
      }),
    );
  });

  it("chooses a format for any header value", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "binary" }), (accept) => {
        expect(["openmetrics", "text"]).toContain(chooseMetricsFormat(accept));
      }),
    );
  });
});

describe("function/metrics/metrics-format openMetricsFrom", () => {
  it("removes _total only from the metadata of counters", () => {
    const text = `# HELP a_total As a_total counts, so does # HELP b_total.
# TYPE a_total counter
a_total{of="x_total"} 1
a_total 2

# HELP handles_total A gauge that is called like a counter.
# TYPE handles_total gauge
handles_total 3

# HELP seconds How long.
# TYPE seconds histogram
seconds_bucket{le="+Inf"} 4
seconds_sum 0.5
seconds_count 4

# HELP last_total The last one.
# TYPE last_total counter
last_total 5
`;

    expect(openMetricsFrom(text))
      .toBe(`# HELP a As a_total counts, so does # HELP b_total.
# TYPE a counter
a_total{of="x_total"} 1
a_total 2
# HELP handles_total A gauge that is called like a counter.
# TYPE handles_total gauge
handles_total 3
# HELP seconds How long.
# TYPE seconds histogram
seconds_bucket{le="+Inf"} 4
seconds_sum 0.5
seconds_count 4
# HELP last The last one.
# TYPE last counter
last_total 5
# EOF
`);
  });
});
