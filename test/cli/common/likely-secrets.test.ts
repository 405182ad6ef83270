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
    ].map((name) => `${name}=hunter2`),
    "DATABASE_URL=postgres://app:hunter2@db/shop",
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
    "PASSWORD_LENGTH=32",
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
