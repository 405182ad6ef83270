import { ConfigError } from "../../config/config.js";
import { softLimit } from "../../util/resource-limits.js";

const GIB = 2 ** 30;
/**
 * V8 reserves up to 10 GiB for each WebAssembly instance: the HTTP client's parser, and Cedar in each
 * policy worker. A run outside the memory pool reserves another 4 GiB.
 */
const REQUIRED_GIB = 48;
/** Two linear memories with their guard regions. */
const POOL_GIB_PER_SLOT = 8.0625;

/**
 * Refuses an address space limit under which the server would be ready, but fail every call.
 * @throws ConfigError flag-invalid
 */
export function requireAddressSpace(poolSlots: number): void {
  let bytes: number;
  try {
    bytes = softLimit("address space");
  } catch {
    // Only Linux reports and enforces the limit.
    return;
  }
  // The engine reserves its pool whenever that fits.
  const poolGib = POOL_GIB_PER_SLOT * poolSlots;
  const withPoolGib = Math.ceil(REQUIRED_GIB + poolGib);
  const hasPool = Math.max(bytes / GIB, REQUIRED_GIB) > poolGib;
  const requiredGib = hasPool ? withPoolGib : REQUIRED_GIB;
  if (bytes >= requiredGib * GIB) return;
  throw new ConfigError(
    "flag-invalid",
    `the address space limit (ulimit -v) is too small: expected unlimited or at least ${requiredGib} GiB, got ${Math.floor(bytes / GIB)} GiB; limit memory with --memory-budget instead`,
  );
}
