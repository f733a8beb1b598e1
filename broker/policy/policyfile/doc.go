// Package policyfile turns a policy into what people read and write, and back: policy.yaml, the changes between two
// revisions, and the rules of a role in words.
//
// Its reader refuses unknown and repeated keys, values of the wrong kind, and YAML that people may misread: anchors,
// aliases, tags, merges, directives, several documents and text over several lines (but for an issuer's ca). It reports every problem as
// file:line:column, with the nearest valid word, and also runs the policy's own rules (policy.Document.Check). It reads
// scenario files the same way. It never signs, numbers or dates a revision, and hosts do not link it.
//
// Read rolefields.go first: read*.go, write*.go, difference*.go and explain.go all follow that table. scan.go has the
// refused YAML, and editor*.go change a file in place.
package policyfile
