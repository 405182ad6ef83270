#!/usr/bin/env bash
# Signs greeter.yaml with an external signer. Replace `openssl pkeyutl` with your KMS client.
set -euo pipefail

function-wasm manifest canonical greeter.yaml > payload
type=application/vnd.codefly.module-manifest+json
{ printf 'DSSEv1 %d %s %d ' ${#type} $type "$(($(wc -c < payload)))"; cat payload; } > to-sign
openssl pkeyutl -sign -rawin -inkey release.pem -in to-sign -out signature
printf '{"document":%s,"envelope":{"payloadType":"%s","payload":"%s","signatures":[{"keyid":"%s","sig":"%s"}]}}\n' \
  "$(cat payload)" $type "$(openssl base64 -A -in payload)" release "$(openssl base64 -A -in signature)" > greeter.signed.codefly.yaml
