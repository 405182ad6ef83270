import { residentBytes } from "./engine.js";

/** Samples resident memory. `stop` returns the peak growth in bytes. */
export function watchResident(): { stop(): number } {
  const before = residentBytes();
  let peak = 0;
  const sample = () => {
    peak = Math.max(peak, residentBytes() - before);
  };
  const timer = setInterval(sample, 5);
  return {
    stop() {
      clearInterval(timer);
      sample();
      return peak;
    },
  };
}
