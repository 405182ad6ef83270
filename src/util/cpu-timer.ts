/**
 * Calls `onExpired` once `limitMs` has passed in both wall-clock time and process CPU time, so that
 * a CPU shortage is not blamed on a worker thread's job. The timer keeps the process alive.
 * @returns a function that cancels the timer
 */
export function startCpuTimer(
  limitMs: number,
  onExpired: () => void,
): () => void {
  const limitAtCpuMs = processCpuMs() + limitMs;
  const check = (): void => {
    const remainingMs = limitAtCpuMs - processCpuMs();
    if (remainingMs > 0) timer = setTimeout(check, remainingMs);
    else onExpired();
  };
  let timer = setTimeout(check, limitMs);
  return () => clearTimeout(timer);
}

function processCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
