// Package grants finds the user's requests and grants at the brokers, and fetches a grant's certificate. Packages
// requestflow and openssh both build on it. Package keys stores the certificates.
package grants
