# The values of packaging/kubernetes/pgtorii.yaml. It is applied over running installations, so it must need no further
# Secret, and accept the same clients.
cluster:
  discovery: false
  tls: {mode: require}
auth:
  hba: {enabled: false}
parameters:
  # SCRAM with channel binding cannot be passed through.
  allow_clear_text_frontend_auth: true
  clear_text_requires_ssl: true
  pool_mode: session
  num_init_children: 15
  max_pool: 2
