#!/bin/sh
# Prints this Google Compute Engine instance's identity token. Install it as /usr/local/sbin/cloud-token.
# Without format=full, or on Cloud Run, the token has no instance ID and is refused.
exec curl -fsS -H 'Metadata-Flavor: Google' \
  "http://metadata/computeMetadata/v1/instance/service-accounts/default/identity?format=full&audience=$PIM_SSH_AUDIENCE"
