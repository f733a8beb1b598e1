// Package policyfile converts between a policy and the text that users read and write: policy.yaml, scenario files, the
// list of changes between two revisions, and the explanation of a role's rules.
//
// The reader refuses unknown and duplicate keys, values of the wrong type, and YAML features that a reviewer could
// misread: anchors, aliases, tags, merge keys, directives, multiple documents and multi-line text (except for an identity
// provider's ca). It reports each problem as file:line:column with the nearest valid word, and also applies the policy's
// own rules (policy.Document.Check). It never signs, numbers or dates a revision, and hosts do not link it.
//
// Read rolefields.go first: read*.go, write*.go, difference*.go and explain.go all follow that table. The editor*.go
// files change a policy.yaml in place.
package policyfile
