import { readdirSync } from "node:fs";
import { monitorEventLoopDelay } from "node:perf_hooks";
import { getHeapStatistics } from "node:v8";

import { Counter, Gauge, type Registry } from "prom-client";

import { softLimit } from "../../util/resource-limits.js";

const nanosPerSecond = 1e9;
const microsPerSecond = 1e6;
/**
 * Sampling interval of the event loop monitor. Each sample wakes an idle process, and a shorter
 * stall can fall between two samples.
 */
const resolutionMs = 500;

/**
 * Adds process metrics, read at scrape time. They use the names of the official Prometheus clients,
 * so common dashboards work. prom-client's default metrics are not used, because they differ
 * between Node versions and enumerate every handle.
 */
export function addProcessMetrics(registry: Registry): void {
  const registers = [registry];
  new Counter({
    name: "process_cpu_seconds_total",
    help: "CPU time of the process, including guests and excluding compiles.",
    registers,
    collect() {
      const { user, system } = process.cpuUsage();
      this.reset();
      this.inc((user + system) / microsPerSecond);
    },
  });
  for (const { name, help, read } of [
    {
      name: "process_start_time_seconds",
      help: "Start time of the process, in seconds since the Unix epoch.",
      read: () => performance.timeOrigin / 1000,
    },
    {
      name: "process_resident_memory_bytes",
      help: "Resident memory of the process.",
      read: () => process.memoryUsage.rss(),
    },
    {
      name: "process_open_fds",
      help: "Open file descriptors.",
      read: openFileDescriptors,
    },
    {
      name: "process_max_fds",
      help: "Maximum number of open file descriptors.",
      read: () => softLimit("open files"),
    },
    {
      name: "nodejs_heap_size_used_bytes",
      help: "JavaScript heap in use, excluding guests and compiled modules.",
      // process.memoryUsage() also reads the RSS, which can fail.
      read: () => getHeapStatistics().used_heap_size,
    },
  ]) {
    new Gauge({
      name,
      help,
      registers,
      collect() {
        try {
          this.set(read());
        } catch {
          // The value is unavailable on this system, or no file descriptor is free to read it.
          this.remove();
        }
      },
    });
  }
  addEventLoopLag(registry);
}

/** Adds event loop lag, measured since the last scrape. */
function addEventLoopLag(registry: Registry): void {
  const delays = monitorEventLoopDelay({ resolution: resolutionMs });
  delays.enable();
  const quantile = (percent: number) => ({
    name: `nodejs_eventloop_lag_p${String(percent)}_seconds`,
    help: `Event loop lag, ${String(percent)}th percentile since the last scrape.`,
    read: () => delays.percentile(percent),
  });
  const readings = [
    quantile(50),
    quantile(90),
    quantile(99),
    {
      name: "nodejs_eventloop_lag_max_seconds",
      help: "Maximum event loop lag since the last scrape.",
      read: () => {
        const { max } = delays;
        // This gauge is collected last, so it resets the histogram.
        delays.reset();
        return max;
      },
    },
  ];
  for (const { name, help, read } of readings) {
    new Gauge({
      name,
      help,
      registers: [registry],
      collect() {
        // The monitor measures the time between samples, so subtract the sampling interval.
        const lagNanos = read() - resolutionMs * 1e6;
        this.set(Math.max(0, lagNanos) / nanosPerSecond);
      },
    });
  }
}

function openFileDescriptors(): number {
  // Exclude the descriptor that reads this directory.
  return readdirSync("/proc/self/fd").length - 1;
}
