// Package yamlfile reads the YAML files that users write, such as policy.yaml, scenario files, broker.yaml, host.yaml
// and page.yaml. It limits size and nesting, refuses a second document, and reports each problem as file:line:column,
// with the nearest valid key or the pasted character that probably caused it.
//
// Decode fills a struct from a settings file, which may use anchors, merge keys, tags and block text. Reader.Parse is
// for files that are reviewed and signed, and also refuses the features that a reviewer could misread. The package does
// not import the policy packages, so pim-hostd can link it. It never opens a file.
//
// Read node.go first, then reader.go and settings.go. limits.go explains each limit.
package yamlfile
