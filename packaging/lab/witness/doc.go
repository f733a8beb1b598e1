// Package witness checks the audit's answers against what sshd and sudo say really happened.
//
// Run drives a lab through random work and random faults, and then asks the CLI random questions. A verified answer must
// contain each matching use, under a grant that allowed it. A period without a fault must be verified.
//
// The package must not share the product's idea of what happened, so it imports none of the product's code, and dates
// everything by its own clock. Only tests import it. Read run.go first, then uses.go and answers.go.
package witness
