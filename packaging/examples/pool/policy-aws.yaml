# Add this to policy.yaml for a pool on AWS. `aws iam enable-outbound-web-identity-federation` prints your account's
# issuer URL. Take `keys` from that issuer's /.well-known/openid-configuration.
issuers:
  aws: {url: "https://ISSUER", keys: "https://ISSUER/JWKS-PATH"}
machines:
  web-vm: {issuer: aws, claims: {sub: "arn:aws:iam::123456789012:role/web"}}
pools:
  web:
    by: web-vm
    instance: "https://sts.amazonaws.com/.ec2_source_instance_arn"
    names: "web-*"   # such as web-i-0abc123def456
    labels: {tier: web}
    networks: [10.1.0.0/16]
    most: 500
