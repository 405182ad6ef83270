abi: 2
name: recipe
requires:
  credentials: [cmdb]
  egress:
    http:
      - { host: 127.0.0.1, scheme: http, port: 8080, methods: [GET] }
