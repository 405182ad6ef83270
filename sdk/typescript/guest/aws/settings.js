/**
 * Gives the AWS SDK's clients the step's variables; see plugin.js. A client may be created in top-level code, so each
 * setting is a provider: a function that the SDK calls when it sends a request.
 */
import { denialError } from "../denials.js";

/**
 * @typedef {object} Selector the SDK's description of a setting
 * @property {(env: NodeJS.ProcessEnv, client: Config) => unknown} environmentVariableSelector
 * @property {unknown} default a value or a provider
 */
/** @typedef {Record<string, any>} Config a client's options */
/** @typedef {() => Promise<unknown>} Provider */
/** @typedef {(config?: Config) => Provider} ProviderFactory */

const PROFILE_VARIABLES = [
  "AWS_PROFILE",
  "AWS_CONFIG_FILE",
  "AWS_SHARED_CREDENTIALS_FILE",
];
/** The SDK tries these sources if the key variables are not set. */
const ROLE_VARIABLES = [
  "AWS_WEB_IDENTITY_TOKEN_FILE",
  "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
  "AWS_CONTAINER_CREDENTIALS_FULL_URI",
];
const METADATA = "EC2 instance metadata";

/**
 * @param {(config: Config) => Config} getBrowserConfig adds the browser's defaults to a client's options
 * @param {object} node what the client has on Node.js
 * @param {Record<string, Selector>} node.selectors by option
 * @param {ProviderFactory} [node.defaultProvider] the default credentials
 * @param {boolean} node.hasToken whether the service accepts a bearer token
 * @param {string} [node.signingName] the suffix of that token's variable
 * @returns {(config?: Config) => Config}
 */
export function withVariables(getBrowserConfig, node) {
  const { selectors, defaultProvider, hasToken, signingName } = node;
  return (explicit = {}) => {
    const config = getBrowserConfig(explicit);
    for (const [option, selector] of Object.entries(selectors)) {
      const fallback =
        option === "region"
          ? () => defaultRegion(selector, explicit)
          : (config[option] ?? selector.default);
      config[option] =
        explicit[option] ??
        loadConfig({ ...selector, default: fallback }, { signingName });
    }
    if (defaultProvider && !explicit["credentialDefaultProvider"])
      config["credentialDefaultProvider"] = defaultProvider;
    if (hasToken) config["token"] ??= async () => bearerToken(signingName);
    return config;
  };
}

/**
 * Replaces the SDK's function, which also reads profiles and caches the result.
 *
 * @param {Selector} selector
 * @param {Config} client
 * @returns {Provider}
 */
export function loadConfig(selector, client = {}) {
  return async () => {
    try {
      const value = selector.environmentVariableSelector(process.env, client);
      if (value !== undefined) return value;
    } catch {
      // On Node.js, the SDK also ignores an invalid value.
    }
    return defaultOf(selector);
  };
}

/**
 * @param {ProviderFactory} fromEnv the SDK's provider for the key variables
 * @returns {ProviderFactory} the default credential chain
 */
export function credentialChain(fromEnv) {
  return (config = {}) =>
    async () => {
      refuseProfiles(config);
      return fromEnv(config)().catch((error) => {
        refuseVariables(ROLE_VARIABLES);
        const disabled = process.env["AWS_EC2_METADATA_DISABLED"];
        if (!disabled || disabled === "false") throw unavailable(METADATA);
        throw Object.assign(error, {
          message: "Could not load credentials from any providers",
          tryNextLink: false,
        });
      });
    };
}

/**
 * Replaces the SDK's last source of a region.
 *
 * @returns {Promise<void>}
 */
export async function getInstanceMetadataRegion() {
  if (!process.env["AWS_EC2_METADATA_DISABLED"]) throw unavailable(METADATA);
}

/**
 * A chain may never reach a provider, so only calling it is a denial.
 *
 * @param {string} source
 * @returns {Provider}
 */
export function deniedProvider(source) {
  return () => Promise.reject(unavailable(source));
}

/**
 * @param {Selector} selector
 * @returns {unknown}
 */
function defaultOf({ default: value }) {
  return typeof value === "function" ? value() : value;
}

/**
 * @param {Selector} selector
 * @param {Config} config
 * @returns {unknown}
 */
function defaultRegion(selector, config) {
  refuseProfiles(config);
  return defaultOf(selector);
}

/**
 * @param {string | undefined} signingName
 * @returns {{ token: string }}
 */
function bearerToken(signingName) {
  const suffix = signingName?.toUpperCase().replaceAll(/\W/g, "_");
  const token = suffix && process.env[`AWS_BEARER_TOKEN_${suffix}`];
  if (token !== undefined) return { token };
  throw unavailable("an SSO token", "set the client's token option");
}

/**
 * @param {Config} config
 * @returns {void}
 */
function refuseProfiles({ profile }) {
  if (profile) throw unavailable("the profile option");
  refuseVariables(PROFILE_VARIABLES);
}

/**
 * @param {string[]} names
 * @returns {void}
 */
function refuseVariables(names) {
  const name = names.find((each) => process.env[each]);
  if (name !== undefined) throw unavailable(name);
}

/**
 * @param {string} source
 * @param {string} remedy
 * @returns {Error}
 */
function unavailable(
  source,
  remedy = "set AWS_REGION, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY instead (see docs/migration-recipes.md)",
) {
  return denialError(
    "env",
    `the AWS SDK cannot use ${source} in a module: ${remedy}`,
  );
}
