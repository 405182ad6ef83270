/** A library that runs on several platforms. Tests copy it into node_modules. */
/* global document, exports, WebAssembly */
exports.detectPlatform = async () => {
  const probes = [
    () => typeof Intl === "object" && new Intl.Collator(),
    () => "normalize" in String.prototype && "a".normalize(),
    () => process.versions.node,
    () => new WebAssembly.Memory({ initial: 0 }),
    () => process.env.KUBERNETES_SERVICE_HOST,
  ];
  return [probes.map(attempt), await import("node:os").catch(() => null)];
};

exports.isTimeZone = (timeZone) =>
  attempt(() => new Intl.DateTimeFormat("en", { timeZone })) !== null;

exports.workingDirectory = () => process.cwd();

exports.loadTemplate = () => process.versions?.node ?? document.baseURI;

function attempt(probe) {
  try {
    return probe();
  } catch {
    return null;
  }
}
