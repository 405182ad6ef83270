/** The variables that change how Node.js itself behaves. A module's engine ignores them. */

const UTC = /^:?(?:(?:Etc\/)?(?:(?:UTC|GMT)(?:[+-]?0)?|UCT|Universal|Zulu))?$/;
const ENGLISH = /^(?:(?:C|POSIX|en(?:[_-][A-Z]{2})?)(?:\.[\w-]+)?)?$/;
/** Options for the heap, diagnostics and connections, which do not change a response. A number is an option's value. */
const HARMLESS_OPTION =
  /^(?:\d*$|--(?:max-(?:old|semi)-space-size|max-http-header-size|enable-source-maps|stack-trace-limit|no-warnings|no-deprecation|disable-warning|trace-|inspect|report-|heapsnapshot-|dns-result-order|use-\w+-ca|use-env-proxy|unhandled-rejections=(?:strict|throw)))/;

/**
 * @param {string} name
 * @param {string} value it may be a secret, so the result does not include it
 * @returns {string | undefined} undefined if the variable has the same effect as in a container
 */
export function whyNotApplied(name, value) {
  switch (name) {
    case "TZ":
      if (UTC.test(value)) return undefined;
      return "a module cannot apply TZ, because its time zone is always UTC: remove the variable, or set it to UTC";
    case "LANG":
    case "LC_ALL":
    case "LC_MESSAGES":
      if (ENGLISH.test(value)) return undefined;
      return `a module cannot apply ${name}, because it always compares strings as in English: remove the variable`;
    case "NODE_OPTIONS":
      if (hasOnlyHarmlessOptions(value)) return undefined;
      return "a module cannot apply NODE_OPTIONS, because it does not run in Node.js: remove the variable";
    case "NODE_TLS_REJECT_UNAUTHORIZED":
      if (value !== "0") return undefined;
      return `a module cannot apply ${name}, because the runtime always verifies certificates: remove the variable`;
    default:
      return undefined;
  }
}

/**
 * @param {string} options
 * @returns {boolean}
 */
function hasOnlyHarmlessOptions(options) {
  return options
    .replaceAll("_", "-")
    .split(/\s+/)
    .every((option) => HARMLESS_OPTION.test(option));
}
