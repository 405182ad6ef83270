import { describe, expect, it } from "vitest";

import {
  isClearlySecret,
  looksSecret,
} from "../../../src/cli/common/likely-secrets.js";
import { appendPair } from "../../../src/cli/common/options.js";

function classify(text: string) {
  const [variable] = appendPair(text);
  return {
    isClear: isClearlySecret(variable),
    isLikely: looksSecret(variable),
  };
}

describe("cli/common/likely-secrets", () => {
  it.each([
    ...[
      "TOKEN",
      "GITHUB_TOKEN",
      "API_TOKEN_2",
      "clientSecret",
      "PGPASSWORD",
      "DB_PASSWD",
      "DB_PASS",
      "MYSQL_PWD",
      "PASSWORD_B64",
      "GPG_PASSPHRASE",
      "GITHUB_PAT",
      "apikey",
      "AWS_SECRET_ACCESS_KEY",
      "SECRET_KEY",
      "SECRET_KEY_BASE",
      "signing-key",
      "DB_PASSWORD_PROD",
      "GITHUB_TOKEN_RO",
      "apiKeyProd",
    ].map((name) => `${name}=hunter2`),
    "DATABASE_URL=postgres://app:hunter2@db/shop",
    "A=Bearer hunter2",
    'A={"clientSecret": "hunter2"}',
    "A=[default]\naws_secret_access_key = hunter2",
    "A=db:\n  password: hunter2",
    "A=https://ghp_hunter2@example.org/a",
    "A=postgres://app:hunter2/a@db",
    "A=https://hooks.slack.com/services/T/B/hunter2",
    "A=sk-hunter2hunter2hunter2",
    "SECRET_KEY=/Hunter2/A",
    'PULL_SECRET={"auths":"hunter2"}',
    "A=redis://:hunter2@cache:6379",
    "A=postgres://app@server:hunter2@db",
    "A=nats://a:4222,nats://app:hunter2@b:4222",
    "A=--proxy http://app:hunter2@proxy",
    "A=app:hunter2@tcp(db:3306)/shop",
    "A=host=db password=hunter2",
    "A=Server=db;Pwd=hunter2;",
    "A=AccountName=a;AccountKey=hunter2",
    "A=jdbc:postgresql://db/shop?user=app&password=hunter2",
    "A=https://example.org/hook?token=hunter2",
    "A=-----BEGIN EC PRIVATE KEY-----hunter2",
  ])("%s is clearly a secret", (text) => {
    expect(classify(text)).toEqual({ isClear: true, isLikely: true });
  });

  it.each([
    "TOKEN_ENDPOINT=sso",
    "SECRET_STORE=vault",
    "CACHE_KEY=a",
    "PASSWORD_POLICY=strict",
    "IMAGE_PULL_SECRET=regcred",
    "TLS_SECRET=shop-tls",
    "TLS_KEY=/tls/tls.key",
    "SENTRY_DSN=https://a@example.org/1",
    "GOOGLE_APPLICATION_CREDENTIALS=/a.json",
  ])("%s is doubtful", (text) => {
    expect(classify(text)).toEqual({ isClear: false, isLikely: true });
  });

  it.each([
    "API_TOKEN=",
    "REQUIRE_TOKEN=true",
    "TOKEN_URL=https://sso:8443/token",
    "SECRET_NAME=db",
    "API_KEY_HEADER=X-Key",
    "PASSWORD_LENGTH=32",
    "PASSWORD_MIN_LENGTH=12",
    "PASSWORD_FILE=/run/password",
    'A={"requirePassword":false,"password":""}',
    "A=Bearer {token}",
    "A=sk-SK",
    "MAX_TOKENS=4096",
    "KEYCLOAK_REALM=a",
    "BYPASS=cache",
    "COMPAT=v1",
    "PWD=/work",
    "A=ssh://git@example.org:22/a.git",
    "A=https://example.org:8443?owner=a@example.org",
    "A=docker://nginx:1.27@sha256:00",
    "A=postgres://%s:%s@db",
    "A=postgres://app:${PASSWORD}@db",
    "A=password={{ .password }}",
    "A=--require-password=false",
  ])("%s is no secret", (text) => {
    expect(classify(text)).toEqual({ isClear: false, isLikely: false });
  });
});
