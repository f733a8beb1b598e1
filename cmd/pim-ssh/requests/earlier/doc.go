// Package earlier puts into words what the person of a request did under its role before, for terminals and pages.
// Whatever no signature proves stands behind "brokers say".
package earlier
