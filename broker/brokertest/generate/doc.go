// Package generate draws deployments from a seed: policies that use every feature, edits from one revision to the
// next, and requests, approvals and tokens with real signatures. A table of flaws makes an honest request nearly valid.
//
// It never decides whether something is allowed. It records who signed which bytes, and hands that to package model,
// which verifies no signatures. A mistake in this package is a panic, which package seeded reports with the seed.
//
// Read deployment.go first, then plan.go and flaws.go.
package generate
