#!/bin/sh
# Prints this EC2 instance's identity token. Set your region, and install it as /usr/local/sbin/cloud-token.
# The instance's role needs sts:GetWebIdentityToken, and the endpoint must be a regional one.
exec aws sts get-web-identity-token --region eu-north-1 --audience "$PIM_SSH_AUDIENCE" \
  --signing-algorithm RS256 --query WebIdentityToken --output text
