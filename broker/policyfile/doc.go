// Package policyfile converts between a policy and the text that users read and write: policy.yaml, scenario files, the
// list of changes between two revisions, and the explanation of a role's rules.
//
// The parser is strict. It refuses unknown and duplicate keys, and values of the wrong type. It also refuses YAML
// features that a reviewer could misread: anchors, aliases, tags, merge keys, directives, multiple documents and
// multi-line text. (An identity provider's "ca" may have several lines.) It then runs policy.Document.Check. Each
// problem is reported as file:line:column, with a suggestion if a word is misspelled.
//
// The package does not sign revisions. pim-hostd does not link it, because hosts receive policies as signed JSON
// instead of YAML.
//
// Read the table of role settings in rolefields.go first. It drives read*.go, write*.go, difference*.go and explain.go.
// The editor*.go files change a policy.yaml in place.
package policyfile
