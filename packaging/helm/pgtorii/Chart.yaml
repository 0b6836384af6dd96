apiVersion: v2
name: pgtorii
description: Connection pooler and read/write router for a CloudNativePG or Patroni cluster
type: application
version: 0.3.0
appVersion: 0.3.0
keywords: [postgresql, pgpool, cloudnativepg, patroni]
