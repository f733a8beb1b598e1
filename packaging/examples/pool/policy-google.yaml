# Add this to policy.yaml for a pool on Google Compute Engine. Give the instances a service account that nothing else uses.
issuers:
  google: {url: "https://accounts.google.com", keys: "https://www.googleapis.com/oauth2/v3/certs"}
machines:
  web-vm: {issuer: google, claims: {sub: "107517467455664443765"}}   # the service account's unique ID
pools:
  web:
    by: web-vm
    instance: google.compute_engine.instance_id
    names: "web-*"
    labels: {tier: web}
    networks: [10.1.0.0/16]
    most: 500
