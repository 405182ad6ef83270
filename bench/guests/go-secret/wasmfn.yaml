abi: 1
name: greeter
requires:
  env:
    - name: SECRET
      fromCredential: { name: api, key: token }
